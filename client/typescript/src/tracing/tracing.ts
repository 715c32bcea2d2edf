// A client makes the spans `send` and `process`, and the nodes make the spans between these two. The packet's
// traceparent links all the spans. docs/operate/tracing.md lists the names and attributes, which all clients share.
import { typeName, utf8Length } from "../check.js";
import { invalid, WaystationError } from "../errors.js";
import { NoResultError, type Result } from "../results/result.js";
import type { Content, PacketOptions } from "../wire/packet.js";
import type { WorkConfig } from "../work/options.js";
import { describe, isDead, LeaseLost } from "../work/outcomes.js";
import { type Packet, TRACE, type Traced } from "../work/packet.js";
import type { Attributes, Link, OpenTelemetry, Span, SpanContext, Tracer, TracerProvider } from "./api.js";
import { CLIENT, CONSUMER, ERROR, isOpenTelemetry, PRODUCER } from "./api.js";
import { contextOf, formatTraceparent, parseTraceparent } from "./traceparent.js";

const ID = "messaging.message.id";
const SEQUENCE = "messaging.waystation.sequence";

export interface TracingOptions {
  /** To turn tracing on, pass the module "@opentelemetry/api". */
  tracing?: OpenTelemetry | undefined;
  /** The provider to use instead of the global provider. It needs the option `tracing`. */
  tracerProvider?: TracerProvider | undefined;
}

/** Checks the tracing options, and returns the client's Tracing. Returns undefined if tracing is off. */
export function configureTracing({ tracing, tracerProvider }: TracingOptions): Tracing | undefined {
  if (tracing === undefined && tracerProvider === undefined) return undefined;
  if (!isOpenTelemetry(tracing)) throw invalid("tracing", `must be the module from \`import * as otel from "@opentelemetry/api"\`, not ${typeName(tracing)}`);
  const provider = tracerProvider ?? tracing.trace;
  if (typeof provider.getTracer !== "function") throw invalid("tracerProvider", `must be a TracerProvider, not ${typeName(provider)}`);
  return new Tracing(tracing, provider.getTracer("waystation"));
}

export class Tracing {
  constructor(private readonly api: OpenTelemetry, private readonly tracer: Tracer) {}

  /** Starts the span for publishing one packet. The caller must validate the content first. */
  send(repo: string, content: Content, options: PacketOptions): Send {
    const attributes = { ...common("send", repo), ...ofPacket(options.id, options.kind, content) };
    const active = this.api.context.active();
    if (!options.traceparent) {
      const span = this.tracer.startSpan("send", { kind: PRODUCER, attributes }, active);
      return new Send(span, { ...options, traceparent: formatTraceparent(span.spanContext()) });
    }
    // The packet keeps the user's traceparent, and the new span links to it.
    const origin = parseTraceparent(options.traceparent);
    const parent = this.activeSpan() === undefined ? contextOf(this.api, origin) : active;
    return new Send(this.tracer.startSpan("send", { kind: CLIENT, attributes, links: linkTo(origin) }, parent), options);
  }

  /** Wraps `handler` so that each call runs inside a new span. */
  wrap<Input extends Packet | Packet[]>(handler: (input: Input) => unknown, config: WorkConfig): (input: Input) => unknown {
    // Read the active span now, because handler calls later run in the context of an unrelated socket or timer.
    const ambient = this.activeSpan();
    return (input) => {
      const packets: (Packet & Traced)[] = Array.isArray(input) ? input : [input];
      const span = this.startProcess(packets, config, ambient);
      const own = formatTraceparent(span.spanContext());
      for (const packet of packets) packet[TRACE] = { span: own, next: (packets.length === 1 ? own : undefined) ?? packet.traceparent };
      return endWithCall(span, packets, Array.isArray(input), () => this.api.context.with(this.api.trace.setSpan(this.api.ROOT_CONTEXT, span), () => handler(input)));
    };
  }

  private startProcess(packets: Packet[], config: WorkConfig, ambient: SpanContext | undefined): Span {
    const first = packets[0]!;
    const attributes = {
      ...common("process", packets.every(({ repo }) => repo === first.repo) ? first.repo : ""),
      "messaging.consumer.group.name": config.group,
      "messaging.client.id": config.name || config.worker,
    };
    const start = (more: Attributes, links: Link[], parent?: SpanContext): Span =>
      this.tracer.startSpan(`process ${config.group}`, { kind: CONSUMER, attributes: { ...attributes, ...more }, links }, contextOf(this.api, parent));
    if (packets.length > 1) {
      const links = packets.flatMap(({ traceparent, id, sequence }) => linkTo(parseTraceparent(traceparent), present({ [ID]: id, [SEQUENCE]: sequence })));
      return start({ "messaging.batch.message_count": packets.length }, links);
    }
    const parent = parseTraceparent(first.traceparent);
    const own = { ...ofPacket(first.id, first.kind, first.content), [SEQUENCE]: first.sequence, "messaging.waystation.attempt": first.attempt };
    return start(own, [...linkTo(parent), ...linkTo(ambient)], parent);
  }

  private activeSpan(): SpanContext | undefined {
    const span = this.api.trace.getSpanContext(this.api.context.active());
    return formatTraceparent(span) === undefined ? undefined : span;
  }
}

/** The span that covers the publishing of one packet. */
export class Send {
  /** @param options The options with which the packet must be sent. */
  constructor(private readonly span: Span, readonly options: PacketOptions) {}

  stored({ id, sequence, duplicate }: { id: string; sequence: number; duplicate?: boolean }): void {
    this.span.setAttributes(present({ [ID]: id, [SEQUENCE]: sequence, "messaging.waystation.duplicate": duplicate }));
    this.span.end();
  }

  failed(error: unknown): void {
    endFailed(this.span, error instanceof WaystationError ? error.code.toLowerCase() : error instanceof Error ? error.name : "_OTHER", error);
  }

  /** Awaits a call's result and ends the span. A NoResultError counts as success, because the packet was stored. */
  async call<R extends Result>(answer: Promise<R>): Promise<R> {
    try {
      this.stored(await answer);
    } catch (error) {
      if (error instanceof NoResultError) this.stored(error.result);
      else this.failed(error);
    }
    return answer;
  }
}

/** Runs a handler, and ends its span when the handler returns or is abandoned. A synchronous result is not wrapped in a promise. */
function endWithCall(span: Span, packets: Packet[], batch: boolean, run: () => unknown): unknown {
  const signals = new Set(packets.map(({ signal }) => signal));
  let ended = false;
  const end = (failure?: { error: unknown }): void => {
    if (ended) return;
    ended = true;
    for (const signal of signals) signal.removeEventListener("abort", onAbort);
    if (failure) endFailed(span, isDead(failure.error) ? "dead" : "retry", failure.error);
    else span.end();
  };
  const onAbort = (event: Event): void => {
    const error: unknown = (event.target as AbortSignal).reason;
    if (!(error instanceof LeaseLost)) end({ error }); // end the span now, because an abandoned handler may never return
  };
  const returned = (value: unknown): unknown => {
    const error: unknown = (batch && Array.isArray(value) ? value : [value]).find((each) => each instanceof Error);
    end(error === undefined ? undefined : { error });
    return value;
  };
  const threw = (error: unknown): never => {
    end({ error });
    throw error;
  };
  for (const signal of signals) signal.addEventListener("abort", onAbort);
  try {
    const value = run();
    return typeof (value as Partial<PromiseLike<unknown>> | null | undefined)?.then === "function" ? Promise.resolve(value).then(returned, threw) : returned(value);
  } catch (error) {
    return threw(error);
  }
}

function endFailed(span: Span, type: string, error: unknown): void {
  span.setAttributes({ "error.type": type });
  span.setStatus({ code: ERROR, message: describe(error).split("\n", 1)[0]! }); // keep only the first line, to omit any stack trace
  span.end();
}

function common(operation: string, repo: string): Attributes {
  return present({ "messaging.system": "waystation", "messaging.operation.name": operation, "messaging.operation.type": operation, "messaging.destination.name": repo });
}

function ofPacket(id: string | undefined, kind: string | undefined, content: Content): Attributes {
  return present({ [ID]: id, "messaging.waystation.kind": kind, "messaging.message.body.size": typeof content === "string" ? utf8Length(content) : content.length });
}

function present(attributes: Partial<Attributes>): Attributes {
  return Object.fromEntries(Object.entries(attributes).filter(([, value]) => value)) as Attributes;
}

function linkTo(context: SpanContext | undefined, attributes: Attributes = {}): Link[] {
  return context === undefined ? [] : [{ context, attributes }];
}
