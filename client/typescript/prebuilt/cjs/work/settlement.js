"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.doneSettlement = doneSettlement;
exports.failedSettlement = failedSettlement;
exports.releaseSettlement = releaseSettlement;
exports.rangeLength = rangeLength;
exports.encodeResult = encodeResult;
exports.refuseGenerator = refuseGenerator;
exports.excerpt = excerpt;
const messages_js_1 = require("./messages.js");
const outcomes_js_1 = require("./outcomes.js");
const MAX_RESULT_BYTES = 1 << 20;
const MAX_ERROR_BYTES = 4 << 10;
const MAX_RETRY_AFTER_MS = 86_400_000;
const encoder = new TextEncoder();
function newSettlement(packet, outcome) {
    return {
        repo: packet.repo,
        sequence: packet.sequence,
        token: packet.leaseToken,
        outcome,
        error: "",
        result: undefined,
        retryAfterMs: 0,
        uncharged: false,
        holdGroup: false,
        holdTenant: false,
        started: undefined,
        cost: packet.reportedCost,
        next: undefined,
        cancelTimers: undefined,
        state: undefined,
        withFollowing: false,
        sent: false,
        sentAt: 0,
    };
}
/** Settles a packet as done. If the result cannot be stored, the packet becomes a dead letter, because a retry would fail the same way. */
function doneSettlement(packet) {
    const settlement = newSettlement(packet, messages_js_1.Outcome.Done);
    const { effects } = packet;
    try {
        settlement.result = encodeResult(packet.result);
        // Limit chains of follow-up packets. The node limits them too, but its refusal would arrive after the lease's next packet has started.
        if (effects?.deepens && packet.maxDepth > 0 && packet.depth >= packet.maxDepth) {
            const remedy = "check that the chain does not feed itself, or raise the limit with `group set --max-depth`";
            throw new outcomes_js_1.Dead(`a packet of depth ${packet.depth} cannot have next packets: ${remedy}`);
        }
        if (effects?.unsupported)
            throw effects.unsupported;
    }
    catch (error) {
        return failedSettlement(packet, error);
    }
    settlement.next = effects?.next.map(({ encoded }) => encoded);
    settlement.cancelTimers = effects?.cancelledTimers;
    return settlement;
}
/** If `holdTenantMs` is positive, a retry also holds the packet's tenant for that time. */
function failedSettlement(packet, error, holdTenantMs = 0) {
    const settlement = newSettlement(packet, (0, outcomes_js_1.isDead)(error) ? messages_js_1.Outcome.Dead : messages_js_1.Outcome.Retry);
    settlement.error = excerpt((0, outcomes_js_1.describe)(error));
    if ((0, outcomes_js_1.isRetry)(error)) {
        settlement.retryAfterMs = Math.ceil(Math.min(Math.max(error.afterMs, 0), MAX_RETRY_AFTER_MS));
        settlement.uncharged = error.uncharged;
        settlement.holdGroup = (0, outcomes_js_1.isHold)(error);
        settlement.holdTenant = (0, outcomes_js_1.isTenantHold)(error);
        if (Object.is(error.started, false))
            settlement.started = false; // an older copy of this package has no such field
    }
    if (holdTenantMs > 0 && settlement.outcome === messages_js_1.Outcome.Retry) {
        settlement.holdTenant = true;
        settlement.retryAfterMs = Math.max(settlement.retryAfterMs, Math.ceil(Math.min(holdTenantMs, MAX_RETRY_AFTER_MS)));
    }
    return settlement;
}
/** Builds a settlement that releases this packet and the later packets of its lease, without counting an attempt. */
function releaseSettlement(packet, started) {
    return { ...newSettlement(packet, messages_js_1.Outcome.Release), started: started || undefined };
}
/** Returns how many of the unsent settlements from `at` on can be sent as one range. It is at least 1, and at most `limit`. */
function rangeLength(list, at, limit) {
    const first = list[at];
    if (!isPlainDone(first))
        return 1;
    let count = 1;
    for (let s; count < limit && (s = list[at + count]); count++) {
        if (s.sent || s.sequence !== first.sequence + count || s.token !== first.token || !isPlainDone(s))
            break;
    }
    return count;
}
function isPlainDone(s) {
    return s.outcome === messages_js_1.Outcome.Done && s.result === undefined && s.cost === undefined && !(0, messages_js_1.hasEffects)(s);
}
/** Encodes a handler's result. Bytes are copied, because the handler may reuse its buffer before the settlement is answered. */
function encodeResult(value) {
    if (value === undefined || value === null)
        return undefined;
    let bytes;
    if (ArrayBuffer.isView(value))
        bytes = new Uint8Array(value.buffer, value.byteOffset, value.byteLength).slice();
    else if (value instanceof ArrayBuffer)
        bytes = new Uint8Array(value).slice();
    else
        bytes = encoder.encode(typeof value === "string" ? value : toJSON(value));
    if (bytes.length <= MAX_RESULT_BYTES)
        return bytes;
    throw new outcomes_js_1.Dead(`the result is too large: ${bytes.length} bytes, at most ${MAX_RESULT_BYTES}: store it elsewhere, and return a reference`);
}
/** Throws if a handler has returned a generator. */
function refuseGenerator(value) {
    if (Object.prototype.toString.call(value).endsWith("Generator]"))
        throw new outcomes_js_1.Dead("the handler is a generator, so its code has not run: use a plain or async function");
}
function toJSON(value) {
    refuseGenerator(value);
    try {
        return JSON.stringify(value);
    }
    catch (error) {
        throw new outcomes_js_1.Dead("the result is not text, bytes or JSON: return one of them, or nothing", { cause: error });
    }
}
/** Truncates an error's text to the node's limit, without splitting a character. */
function excerpt(text) {
    if (text.length * 3 <= MAX_ERROR_BYTES)
        return text;
    return text.slice(0, encoder.encodeInto(text, new Uint8Array(MAX_ERROR_BYTES)).read);
}
