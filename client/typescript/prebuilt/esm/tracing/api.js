// The part of "@opentelemetry/api" that the client uses. The application passes that module in. So this package does
// not depend on the module, and a bundler does not look for it.
/** The values of the API's enums `SpanKind` and `SpanStatusCode`. */
export const CLIENT = 2;
export const PRODUCER = 3;
export const CONSUMER = 4;
export const ERROR = 2;
export function isOpenTelemetry(value) {
    const { ROOT_CONTEXT, context, trace } = Object(value);
    return ROOT_CONTEXT !== undefined && typeof context?.with === "function" && typeof trace?.setSpanContext === "function";
}
