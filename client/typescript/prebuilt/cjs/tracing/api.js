"use strict";
// The part of "@opentelemetry/api" that the client uses. The application passes that module in. So this package does
// not depend on the module, and a bundler does not look for it.
Object.defineProperty(exports, "__esModule", { value: true });
exports.ERROR = exports.CONSUMER = exports.PRODUCER = exports.CLIENT = void 0;
exports.isOpenTelemetry = isOpenTelemetry;
/** The values of the API's enums `SpanKind` and `SpanStatusCode`. */
exports.CLIENT = 2;
exports.PRODUCER = 3;
exports.CONSUMER = 4;
exports.ERROR = 2;
function isOpenTelemetry(value) {
    const { ROOT_CONTEXT, context, trace } = Object(value);
    return ROOT_CONTEXT !== undefined && typeof context?.with === "function" && typeof trace?.setSpanContext === "function";
}
