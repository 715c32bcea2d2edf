"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.NoResultError = void 0;
exports.resultOf = resultOf;
const errors_js_1 = require("../errors.js");
const bytes_js_1 = require("../wire/bytes.js");
const reader_js_1 = require("../wire/reader.js");
function resultOf(json) {
    const content = json.result === undefined ? undefined : (0, bytes_js_1.fromBase64)(json.result);
    const result = {
        repo: json.repo_id,
        sequence: Number(json.sequence),
        group: json.group,
        state: json.state,
        content,
        get text() {
            return content ? (0, reader_js_1.decodeText)(content) : "";
        },
        expiresAt: json.expires_at ? new Date(json.expires_at) : undefined,
        reason: json.reason ?? "",
        attempts: json.attempts ?? 0,
        lastError: json.last_error ?? "",
        supersededBy: Number(json.superseded_by ?? 0),
        id: json.packet_id ?? "",
        contentDiffers: json.content_differs ?? false,
    };
    // The method is not enumerable, so that a result can still be cloned and compared.
    return Object.defineProperty(result, "json", { value: () => (result.text ? (0, reader_js_1.parseJson)(result.text) : undefined) });
}
/** Thrown by `call` if its packet was stored but is not done. The code is the packet's state: `DEAD`, `CANCELLED`, `SUPERSEDED` or `PENDING`. */
class NoResultError extends errors_js_1.WaystationError {
    result;
    name = "NoResultError";
    constructor(result) {
        const { sequence, repo, group, state, id } = result;
        const details = [
            `packet ${sequence} of ${repo} is ${state} in the group ${group}`,
            result.reason,
            result.lastError,
            state === "superseded" ? `ask for the result of packet ${result.supersededBy}` : "",
            state === "pending" ? `check that the group has workers, and repeat the call with the id ${JSON.stringify(id)} or a longer timeoutMs` : "",
        ];
        super(state.toUpperCase(), details.filter(Boolean).join(": "));
        this.result = result;
    }
}
exports.NoResultError = NoResultError;
