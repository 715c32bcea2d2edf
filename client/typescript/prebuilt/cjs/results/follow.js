"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.follow = follow;
const errors_js_1 = require("../errors.js");
const connection_js_1 = require("../net/connection.js");
const failures_js_1 = require("../net/failures.js");
const timing_js_1 = require("../timing.js");
const bytes_js_1 = require("../wire/bytes.js");
const reader_js_1 = require("../wire/reader.js");
const events_js_1 = require("./events.js");
const result_js_1 = require("./result.js");
/** The timeout for a silent stream. The node sends a heartbeat every 15 s. */
const SILENCE_MS = 25_000;
/** The shortest time that a node gets to begin its answer. */
const MIN_HEAD_MS = 1000;
/** Reads the events at a URL path. After a failure, it connects to any node and resumes after the last event, so each byte arrives once. */
async function* follow(connection, path, options) {
    const { signal } = options;
    let lastId = "";
    let attempt = 0;
    let truncated = false;
    connection.discover();
    for (let failures = 1;; failures++) {
        const headers = lastId ? { "last-event-id": lastId } : {};
        const { address, body, sent } = await connection.retry({ ...options, repeatable: true }, async (address, leftMs) => {
            const headMs = Math.min(Math.max(leftMs, MIN_HEAD_MS), SILENCE_MS);
            return { address, ...(await connection.stream(address, { method: "GET", path, headers, signal, headMs, silenceMs: SILENCE_MS })) };
        });
        let askedMs = 0;
        try {
            for await (const { name, data, id } of (0, events_js_1.serverEvents)(body, lastId)) {
                if (id !== lastId)
                    failures = 1;
                lastId = id;
                if (name === "attempt") {
                    ({ attempt } = (0, connection_js_1.parseJson)(data));
                    truncated = false;
                    yield { type: name, attempt };
                }
                else if (name === "output") {
                    const output = (0, connection_js_1.parseJson)(data);
                    const bytes = output.data ? (0, bytes_js_1.fromBase64)(output.data) : (0, bytes_js_1.toBytes)(output.text ?? "");
                    yield { type: name, attempt, data: bytes, text: output.text ?? (0, reader_js_1.decodeText)(bytes) };
                }
                else if (name === "truncated" && !truncated) {
                    truncated = true; // report this event only once, although the node repeats it after a reconnect
                    yield { type: name, attempt };
                }
                else if (name === "outcome") {
                    yield { type: name, attempt, result: (0, result_js_1.resultOf)((0, connection_js_1.parseJson)(data)) };
                    return;
                }
                else if (name === "interrupted") {
                    throw connection.settings.reconsider((0, failures_js_1.errorFromJson)((0, connection_js_1.parseJson)(data)), sent);
                }
            }
        }
        catch (error) {
            if (!(error instanceof errors_js_1.WaystationError) || !(error.retriable || error.retryAfterMs > 0))
                throw error;
            askedMs = error.retryAfterMs;
        }
        connection.failed(address);
        await (0, timing_js_1.sleep)((0, timing_js_1.backoffMs)(failures, askedMs), signal, connection.closed);
    }
}
