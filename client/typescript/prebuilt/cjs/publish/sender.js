"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Sender = void 0;
const errors_js_1 = require("../errors.js");
const connection_js_1 = require("../net/connection.js");
const bytes_js_1 = require("../wire/bytes.js");
const publish_js_1 = require("../wire/publish.js");
const writer_js_1 = require("../wire/writer.js");
const lane_js_1 = require("./lane.js");
const router_js_1 = require("./router.js");
/** How long to wait for a silent node if there are other nodes. It can be short, because even an overloaded node answers at once. */
const FAILOVER_MS = 2000;
const ANSWER_MS = 30_000;
const MAX_SPARE_WRITERS = 4;
const MAX_SPARE_BYTES = 3 << 20;
/** Sends publish requests (frames), and converts each answer or failure into one result for each packet. */
class Sender {
    connection;
    producer;
    router;
    /** The maximum number of packets in a frame. It shrinks if a node or a proxy refuses a frame because of its size. */
    maxPackets = lane_js_1.MAX_IN_FLIGHT;
    /** The number of timeouts since the last answer. Each one doubles the next timeout, because the network may just be slow. */
    unanswered = 0;
    /** Writers are reused, because a new buffer for each frame would cause page faults and garbage collections. */
    spareWriters = [];
    constructor(connection, producer) {
        this.connection = connection;
        this.producer = producer;
        this.router = new router_js_1.Router(connection);
    }
    /** Sends a frame. Failures are returned as refusals, so the promise never rejects. */
    async send(address, frame, signal) {
        const writer = this.spareWriters.pop() ?? new writer_js_1.Writer(0);
        const body = (0, publish_js_1.writeFrame)(writer, frame, this.producer);
        const patienceMs = this.connection.addresses.length > 1 ? Math.min(FAILOVER_MS * 2 ** this.unanswered, ANSWER_MS) : ANSWER_MS;
        const silenceMs = patienceMs + body.length / 1000 + this.connection.transitMs(address, body.length);
        const startedAt = performance.now();
        try {
            const headers = this.router.stale ? router_js_1.ASK_FOR_ROUTES : {};
            const answer = await this.post(address, { method: "POST", path: "/v1/packets", body, headers, signal, silenceMs });
            const { results, routes } = (0, publish_js_1.readAnswer)(await (0, bytes_js_1.readAll)(answer.body, connection_js_1.MAX_ANSWER), frame);
            this.recycle(writer);
            this.unanswered = 0;
            this.maxPackets = Math.min(this.maxPackets + 1, lane_js_1.MAX_IN_FLIGHT);
            if (routes)
                this.router.learn(address, routes);
            if (results.some((result) => "code" in result && (result.code === "UNAVAILABLE" || result.code === "UNKNOWN")))
                this.router.doubt(address);
            return results.map((result) => ("code" in result ? this.connection.settings.reconsider(result, answer.sent) : result));
        }
        catch (failure) {
            if (performance.now() - startedAt >= silenceMs)
                this.unanswered++;
            const error = failure instanceof errors_js_1.WaystationError ? failure : (0, errors_js_1.errorOf)("UNKNOWN", (0, errors_js_1.messageOf)(failure));
            const refusal = this.refusalOfFrame(address, error, frame.length);
            // The node may refuse the whole request, for example for a revoked key. An earlier try may still have stored a packet.
            const unknown = (0, errors_js_1.errorOf)("UNKNOWN", error.message);
            return frame.map((entry) => (entry.maybeAccepted && refusal === error && !error.retriable ? unknown : refusal));
        }
    }
    async post(address, request) {
        const { connection } = this;
        const compressing = connection.compression.compress(address, request.body);
        const body = compressing && (await compressing);
        if (body && body.length < request.body.length) {
            try {
                return await connection.stream(address, { ...request, body, headers: { ...request.headers, "content-encoding": "gzip" } });
            }
            catch (error) {
                // A proxy may refuse the encoding.
                const refused = error instanceof errors_js_1.InvalidArgumentError || error instanceof errors_js_1.PermissionDeniedError;
                // UNKNOWN is a proxy's status from 500 on, after which the usual retry follows.
                if (refused || (error instanceof errors_js_1.WaystationError && error.code === "UNKNOWN"))
                    connection.compression.refused(address);
                if (!refused)
                    throw error;
            }
        }
        return connection.stream(address, request);
    }
    /** Keeps a writer for reuse. Call it only after an answer, because until then the transport may still read the buffer. */
    recycle(writer) {
        writer.length = 0;
        if (this.spareWriters.length < MAX_SPARE_WRITERS && writer.buffer.length <= MAX_SPARE_BYTES)
            this.spareWriters.push(writer);
    }
    refusalOfFrame(address, error, packets) {
        const { field, detail, retryAfterMs } = error;
        const again = { code: "UNAVAILABLE", field, detail, retryAfterMs, expectedSequence: 0 };
        if (error.code === "RESOURCE_EXHAUSTED")
            return error;
        if (error.code === "INVALID_ARGUMENT" && error.cause === undefined && packets > 1) {
            this.maxPackets = packets >> 1;
            return again;
        }
        this.router.failed(address);
        // Always retry after an error from a discovered address. That node may have a certificate for another name, and
        // other nodes may still work.
        return error.retriable || this.connection.settings.addresses.includes(address) ? error : again;
    }
}
exports.Sender = Sender;
