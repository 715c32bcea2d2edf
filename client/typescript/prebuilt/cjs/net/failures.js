"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.errorFromJson = errorFromJson;
exports.errorFromResponse = errorFromResponse;
exports.errorFromNetwork = errorFromNetwork;
// Turns HTTP statuses and network failures into errors with a cause and a remedy.
const errors_js_1 = require("../errors.js");
const reader_js_1 = require("../wire/reader.js");
function errorFromJson(error) {
    return (0, errors_js_1.errorOf)(error.code ?? "INTERNAL", error.message ?? "", {
        field: error.field ?? "",
        retryAfterMs: Number(error.retry_after_ms ?? 0),
        expectedSequence: Number(error.expected_sequence ?? 0),
    });
}
/** Maps HTTP statuses to error codes, for responses that come from a proxy or another server instead of a node. */
const CODE_OF_STATUS = new Map([
    [401, "UNAUTHENTICATED"], [403, "PERMISSION_DENIED"], [404, "NOT_FOUND"], [408, "UNAVAILABLE"], [429, "RESOURCE_EXHAUSTED"],
]);
function errorFromResponse(address, response, body) {
    const text = (0, reader_js_1.decodeText)(body);
    try {
        const { error } = JSON.parse(text);
        if (typeof error.code === "string")
            return errorFromJson(response.status === 408 ? { ...error, code: "UNAVAILABLE" } : error);
    }
    catch {
        // The body is not a node's error.
    }
    const code = CODE_OF_STATUS.get(response.status) ?? (response.status >= 500 ? "UNKNOWN" : "INVALID_ARGUMENT");
    const message = `${address} answered ${response.status} ${JSON.stringify(text.trim().slice(0, 200))}: check that it is a node's HTTP port`;
    return (0, errors_js_1.errorOf)(code, message, { retryAfterMs: Number(response.header("retry-after")) * 1000 || 0 });
}
/** Configuration errors, which a retry cannot fix. Each pattern matches error codes of Node.js. */
const MISCONFIGURATIONS = [
    [/ALTNAME/, "UNAUTHENTICATED", "tls", "use a name that the node's certificate has"],
    [/ALERT_(CERTIFICATE_|BAD_CERTIFICATE|UNKNOWN_CA)/, "UNAUTHENTICATED", "tls", "set tls.certFile and tls.keyFile to a client certificate that the node trusts"],
    [/CERT|UNABLE_TO_VERIFY/, "UNAUTHENTICATED", "tls", "set tls.caFile or WAYSTATION_TLS_CA to the CA of the node's certificate"],
    [/^EPROTO$|WRONG_VERSION_NUMBER/, "UNAUTHENTICATED", "tls", "check that the node serves TLS on this port, or set tls to false"],
    [/^HPE_INVALID_CONSTANT$/, "INVALID_ARGUMENT", "address", "it does not speak HTTP/1.1: use the node's HTTP port (7401), not its gRPC port (7400)"],
];
function errorFromNetwork(address, failure, mayHaveArrived) {
    const cause = failure?.cause ?? failure; // fetch wraps the cause
    const code = String(cause?.code ?? "");
    const text = (0, errors_js_1.messageOf)(cause).trim() || code;
    for (const [pattern, ourCode, field, remedy] of MISCONFIGURATIONS) {
        if (pattern.test(code))
            return (0, errors_js_1.errorOf)(ourCode, `${address}: ${text}: ${remedy}`, { field, cause });
    }
    if (mayHaveArrived)
        return (0, errors_js_1.errorOf)("UNKNOWN", `the connection to ${address} failed: ${text}`, { cause });
    return (0, errors_js_1.errorOf)("UNAVAILABLE", `${address} cannot be reached: ${text}: check that a node runs there, and that this is its HTTP port`, { cause });
}
