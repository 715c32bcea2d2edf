"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.FrameSplitter = exports.MAX_FRAME_BYTES = exports.WorkRequestWriter = exports.PULSE = exports.Outcome = void 0;
exports.hasEffects = hasEffects;
exports.readWorkResponse = readWorkResponse;
const bytes_js_1 = require("../wire/bytes.js");
const reader_js_1 = require("../wire/reader.js");
const refusal_js_1 = require("../wire/refusal.js");
const writer_js_1 = require("../wire/writer.js");
const delivery_js_1 = require("./delivery.js");
exports.Outcome = { Done: 1, Retry: 2, Dead: 3, Release: 4 };
/** Reports whether a settlement does more than to finish its own packet. */
function hasEffects(s) {
    return s.next !== undefined || s.cancelTimers !== undefined || s.state !== undefined || s.withFollowing;
}
/** All workers of this process share it, because they crash together. Some runtimes allow no random values during an import. */
let processId;
/** An encoded WorkRequest that only tells the node that the worker's process still runs. */
exports.PULSE = new Uint8Array([0x40, 1]);
class WorkRequestWriter {
    writer = new writer_js_1.Writer(4096);
    get length() {
        return this.writer.length;
    }
    open(config, credit, heartbeatMs) {
        const w = this.writer;
        const start = w.begin(1);
        w.string(1, config.group).string(2, config.worker).uint(3, config.leaseMs ?? 0).uint(4, config.maxBatch).uint(5, credit);
        w.string(6, config.version ?? "").uint(7, config.weight ?? 0).map(8, config.metadata ?? {});
        w.uint(30, heartbeatMs).string(31, config.variant ?? "").string(32, config.name ?? "").bool(33, true).bool(34, true);
        w.bool(35, config.largeLeases).bool(36, config.extraPackets).uint(37, Math.min(config.concurrency * config.callSize, 0xffffffff));
        w.uint(38, config.timeLimitMs).bool(45, config.largeLeases).bool(46, true).bool(47, true).bool(48, true).string(49, (processId ??= (0, bytes_js_1.randomName)())).end(start);
    }
    /** A count above 1 also settles the packets that follow. */
    settle(s, count = 1) {
        const w = this.writer;
        const start = w.begin(2);
        w.string(1, s.repo).uint(2, s.sequence).uint(3, s.token).uint(4, s.outcome).string(5, s.error);
        if (count > 1)
            w.uint(14, count);
        if (s.result !== undefined)
            w.bytes(6, s.result);
        w.uint(7, s.retryAfterMs).bool(8, s.uncharged).bool(10, s.holdGroup).bool(13, s.holdTenant);
        if (s.started !== undefined)
            w.presentUint(12, Number(s.started));
        if (s.cost !== undefined)
            w.presentUint(9, s.cost);
        if (s.next !== undefined)
            for (const packet of s.next)
                w.header(11, packet.length).raw(packet); // `header` writes the field even for an empty packet
        if (s.state !== undefined)
            w.header(15, s.state.length).raw(s.state);
        if (s.cancelTimers !== undefined)
            for (const name of s.cancelTimers)
                w.string(16, name);
        w.bool(17, s.withFollowing);
        w.end(start);
    }
    renew(lease) {
        this.lease(3, lease);
    }
    giveBack(lease) {
        this.lease(6, lease);
    }
    credit(packets) {
        this.writer.uint(4, packets);
    }
    drain(breakerOpenMs) {
        this.writer.bool(5, true).uint(7, breakerOpenMs);
    }
    /** Returns the request, and begins the next one. */
    take() {
        const request = this.writer.finish().slice();
        this.writer.length = 0;
        return request;
    }
    lease(field, { repo, token }) {
        const start = this.writer.begin(field);
        this.writer.string(1, repo).uint(2, token).end(start);
    }
}
exports.WorkRequestWriter = WorkRequestWriter;
/** Decodes a WorkResponse. The content of each delivery is a view of `payload`, not a copy. */
function readWorkResponse(payload, context) {
    const r = {
        deliveries: [], settlements: [], renewals: [], ready: false, draining: false, returnable: false, ranges: false,
    };
    const reader = new reader_js_1.Reader(payload);
    let repo = ""; // the previous delivery's repository, which the next delivery usually shares
    for (let field; (field = reader.next());) {
        if (field === 1) {
            const delivery = new delivery_js_1.Delivery(reader, repo, context);
            r.deliveries.push(delivery);
            repo = delivery.repo;
        }
        else if (field === 2) {
            const result = readSettlementResult(reader, repo);
            r.settlements.push(result);
            repo = result.repo;
        }
        else if (field === 3)
            r.renewals.push(readRenewResult(reader.message()));
        else if (field === 4)
            r.ready = reader.bool();
        else if (field === 5)
            r.draining = reader.bool();
        else if (field === 6)
            r.returnable = reader.bool();
        else if (field === 8)
            r.ranges = reader.bool();
        else
            reader.skip();
    }
    return r;
}
function readSettlementResult(reader, repoGuess) {
    const result = { repo: "", sequence: 0, count: 1, error: undefined, dead: false };
    const outerEnd = reader.enter();
    for (let field; (field = reader.next());) {
        if (field === 1)
            result.repo = reader.string(repoGuess);
        else if (field === 2)
            result.sequence = reader.uint();
        else if (field === 3)
            result.error = (0, refusal_js_1.readError)(reader.message());
        else if (field === 4)
            result.dead = reader.bool();
        else if (field === 5)
            result.count = reader.uint() || 1;
        else
            reader.skip();
    }
    reader.leave(outerEnd);
    return result;
}
function readRenewResult(reader) {
    const result = { repo: "", token: 0, expiresAt: 0, error: undefined };
    for (let field; (field = reader.next());) {
        if (field === 1)
            result.repo = reader.string();
        else if (field === 2)
            result.token = reader.uint();
        else if (field === 3)
            result.expiresAt = reader.time();
        else if (field === 4)
            result.error = (0, refusal_js_1.readError)(reader.message());
        else
            reader.skip();
    }
    return result;
}
const HEADER_BYTES = 5;
exports.MAX_FRAME_BYTES = 32 << 20;
/** Splits a stream's body into frames. Each frame has a one-byte type, a four-byte big-endian length, and the payload. */
class FrameSplitter {
    onFrame;
    header = new Uint8Array(HEADER_BYTES);
    /** The buffer being filled: either the header, or a payload that spans several chunks. */
    part = this.header;
    filled = 0;
    constructor(onFrame) {
        this.onFrame = onFrame;
    }
    /** Parses the next chunk. A payload that lies entirely within the chunk is passed on without a copy. */
    push(chunk) {
        for (let at = 0; at < chunk.length;) {
            const taken = chunk.subarray(at, at + this.part.length - this.filled);
            this.part.set(taken, this.filled);
            at += taken.length;
            if ((this.filled += taken.length) < this.part.length)
                return;
            let payload = this.part;
            this.filled = 0;
            if (payload === this.header) {
                const size = this.header.subarray(1).reduce((sum, byte) => sum * 256 + byte, 0);
                if (size > exports.MAX_FRAME_BYTES)
                    throw (0, reader_js_1.malformed)(`a frame has ${size} bytes`);
                if (size > chunk.length - at) {
                    this.part = new Uint8Array(size);
                    continue;
                }
                payload = chunk.subarray(at, (at += size));
            }
            this.part = this.header;
            this.onFrame(this.header[0], payload);
        }
    }
}
exports.FrameSplitter = FrameSplitter;
