"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.parseTraceparent = parseTraceparent;
exports.formatTraceparent = formatTraceparent;
exports.contextOf = contextOf;
/** Version 00 has exactly these fields, and later versions may add some. Neither id may be zero. */
const TRACEPARENT = /^(?!ff)([0-9a-f]{2})-(?!0{32})([0-9a-f]{32})-(?!0{16})([0-9a-f]{16})-([0-9a-f]{2})(-.*)?$/;
/** Returns the span that a traceparent names, or undefined if it is invalid. */
function parseTraceparent(text) {
    const [, version, traceId = "", spanId = "", flags = "", more] = TRACEPARENT.exec(text) ?? [];
    if (version === undefined || (version === "00" && more !== undefined))
        return undefined;
    return { traceId, spanId, traceFlags: parseInt(flags, 16), isRemote: true };
}
/** Formats a span as a traceparent. Returns undefined if the span is missing or invalid, as it is when no SDK is installed. */
function formatTraceparent(span) {
    const text = span && `00-${span.traceId}-${span.spanId}-${(span.traceFlags & 0xff).toString(16).padStart(2, "0")}`;
    return text !== undefined && TRACEPARENT.test(text) ? text : undefined;
}
/** Returns a context that contains only the given span. If `span` is undefined, the context is empty. */
function contextOf(api, span) {
    return span === undefined ? api.ROOT_CONTEXT : api.trace.setSpanContext(api.ROOT_CONTEXT, span);
}
