"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.resultPath = resultPath;
exports.getResult = getResult;
exports.call = call;
const check_js_1 = require("../check.js");
const errors_js_1 = require("../errors.js");
const connection_js_1 = require("../net/connection.js");
const bytes_js_1 = require("../wire/bytes.js");
const packet_js_1 = require("../wire/packet.js");
const reader_js_1 = require("../wire/reader.js");
const result_js_1 = require("./result.js");
/** The longest wait of one request. Longer waits are split, so that the client notices a node that has died silently. */
const MAX_WAIT_MS = 20_000;
/** Returns the URL path of a packet's result or output. `packet` is the packet's sequence (a number) or its id (a string). */
function resultPath(repo, packet, group, suffix = "") {
    (0, packet_js_1.checkRepo)(repo);
    if (typeof packet === "number")
        (0, check_js_1.checkInteger)("packet", packet, 1);
    else if ((0, check_js_1.checkText)("packet", packet, 256) === "")
        throw (0, errors_js_1.invalid)("packet", "is empty: pass a sequence or an id");
    const by = typeof packet === "number" ? "sequence" : "id";
    return (0, connection_js_1.route) `/v1/repos/${repo}/results/${packet}` + suffix + (0, connection_js_1.route) `?group=${group}&by=${by}`;
}
/** Sends one long-polling request. The request waits until the deadline, but for no longer than MAX_WAIT_MS. */
function wait(connection, path, body, deadline, options) {
    return connection.retry({ ...options, repeatable: true }, (address, leftMs) => {
        // A request with a body waits at least 1 ms, because 0 would select the node's default wait.
        const waitMs = Math.ceil(Math.max(Math.min(deadline - performance.now(), MAX_WAIT_MS), body ? 1 : 0));
        const silenceMs = waitMs + Math.min(connection_js_1.SILENCE_MS, Math.max(leftMs - waitMs, 1000));
        // `empty=true` is needed because a node of version 0.6.0 otherwise answers "not found" if a packet is done but has no result.
        const query = `&wait_ms=${waitMs}${body ? "" : "&empty=true"}`;
        return connection.jsonAt(address, { method: body ? "POST" : "GET", path: path + query, body, signal: options.signal, silenceMs });
    });
}
async function getResult(connection, repo, packet, options) {
    const deadline = performance.now() + options.waitMs;
    const timeoutMs = options.timeoutMs ?? Math.max(connection.timeoutMs, options.waitMs);
    const start = () => wait(connection, resultPath(repo, packet, options.group), undefined, deadline, { ...options, timeoutMs });
    return (0, result_js_1.resultOf)(await whilePending(connection, start, deadline, options));
}
/** Publishes an encoded packet, and waits for its result. The packet must have an id. */
async function call(connection, encoded, deadline, options) {
    const { repo, body } = packetJson(encoded, options);
    connection.discover();
    const start = () => wait(connection, (0, connection_js_1.route) `/v1/repos/${repo}/call?group=${options.group}`, body, deadline, { ...options, timeoutMs: deadline - performance.now() });
    const result = (0, result_js_1.resultOf)(await whilePending(connection, start, deadline, options));
    if (result.state !== "done")
        throw new result_js_1.NoResultError(result);
    return result;
}
/** Sends the first request, and then waits. It starts again if the cluster or the namespace is replaced, because the sequence may then name another packet. */
async function whilePending(connection, start, deadline, options) {
    const first = await start();
    let answer = first;
    // Ask by sequence, not by packet id, because the node may forget the id once the packet is settled.
    const path = resultPath(answer.repo_id, Number(answer.sequence), answer.group);
    while (answer.state === "pending" && performance.now() < deadline) {
        try {
            answer = await wait(connection, path, undefined, deadline, { ...options, timeoutMs: deadline - performance.now() });
        }
        catch (error) {
            if (error instanceof errors_js_1.WaystationError && error.retriable)
                break; // on a timeout, return the last answer, which says "pending"
            throw error;
        }
        if (first.numbering && answer.numbering && answer.numbering !== first.numbering)
            return whilePending(connection, start, deadline, options);
    }
    return { ...first, ...answer };
}
function packetJson(encoded, options) {
    const p = (0, packet_js_1.readPacket)(new reader_js_1.Reader(encoded));
    const body = {
        content: (0, bytes_js_1.toBase64)(p.content), content_encoding: p.contentEncoding, content_crc32c: p.crc32c, metadata: p.metadata,
        packet_id: p.id || undefined, priority: p.priority, kind: p.kind, traceparent: p.traceparent, cost: p.cost,
        time_to_live: p.timeToLiveMs ? `${p.timeToLiveMs}ms` : undefined,
        deliver_after: p.deliverAfterMs ? `${p.deliverAfterMs}ms` : undefined,
        created_at: p.createdAtMs ? new Date(p.createdAtMs) : undefined,
        unordered: p.unordered, id_by_content: Boolean(options.idByContent),
        id_window: options.idWindowMs ? `${Math.ceil(options.idWindowMs)}ms` : undefined, forget_idle: options.forgetIdle || undefined,
        first_wins: p.firstWins || undefined,
    };
    return { repo: p.repo, body };
}
