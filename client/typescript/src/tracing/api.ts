// The part of "@opentelemetry/api" that the client uses. The application passes that module in. So this package does
// not depend on the module, and a bundler does not look for it.

export type Attributes = Record<string, string | number | boolean>;

export interface Context {
  getValue(key: symbol): unknown;
  setValue(key: symbol, value: unknown): Context;
  deleteValue(key: symbol): Context;
}

export interface SpanContext {
  traceId: string;
  spanId: string;
  traceFlags: number;
  isRemote?: boolean;
}

export interface Link {
  context: SpanContext;
  attributes?: Attributes;
}

export interface Span {
  spanContext(): SpanContext;
  setAttributes(attributes: Attributes): unknown;
  setStatus(status: { code: number; message?: string }): unknown;
  end(): void;
}

export interface Tracer {
  startSpan(name: string, options: { kind?: number; attributes?: Attributes; links?: Link[] }, context: Context): Span;
}

/** An OpenTelemetry `TracerProvider`. */
export interface TracerProvider {
  getTracer(name: string): Tracer;
}

/** The type of `otel` after `import * as otel from "@opentelemetry/api"`. */
export interface OpenTelemetry {
  ROOT_CONTEXT: Context;
  context: {
    active(): Context;
    with<T>(context: Context, run: () => T): T;
  };
  trace: TracerProvider & {
    getSpanContext(context: Context): SpanContext | undefined;
    setSpanContext(context: Context, span: SpanContext): Context;
    setSpan(context: Context, span: Span): Context;
  };
}

/** The values of the API's enums `SpanKind` and `SpanStatusCode`. */
export const CLIENT = 2;
export const PRODUCER = 3;
export const CONSUMER = 4;
export const ERROR = 2;

export function isOpenTelemetry(value: unknown): value is OpenTelemetry {
  const { ROOT_CONTEXT, context, trace } = Object(value) as Partial<OpenTelemetry>;
  return ROOT_CONTEXT !== undefined && typeof context?.with === "function" && typeof trace?.setSpanContext === "function";
}
