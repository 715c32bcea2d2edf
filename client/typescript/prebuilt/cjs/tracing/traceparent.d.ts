import type { Context, OpenTelemetry, SpanContext } from "./api.js";
/** Returns the span that a traceparent names, or undefined if it is invalid. */
export declare function parseTraceparent(text: string): SpanContext | undefined;
/** Formats a span as a traceparent. Returns undefined if the span is missing or invalid, as it is when no SDK is installed. */
export declare function formatTraceparent(span: SpanContext | undefined): string | undefined;
/** Returns a context that contains only the given span. If `span` is undefined, the context is empty. */
export declare function contextOf(api: OpenTelemetry, span: SpanContext | undefined): Context;
