// Compresses whole messages with gzip while they travel to or from a node. Handlers and the stored packets never see it.
//
// A client cannot know whether a node, or a proxy in front of it, accepts compressed requests. So it tries. A refused
// request has stored nothing, and is sent again uncompressed.
import { messageOf } from "../errors.js";
import { malformed } from "../wire/reader.js";
import { isLoopback } from "./settings.js";
/** A smaller request fits into a few TCP segments anyway. */
const MIN_BYTES = 4 << 10;
/** Further requests are sent uncompressed, so that gzip does not slow a fast network. */
const BYTES_PER_SECOND = 16 << 20;
/** How long an address gets no compressed requests after it has refused one. */
const PAUSE_MS = 60_000;
/** Decides which of a client's messages are compressed. */
export class WireCompression {
    setting;
    codec;
    allowance = BYTES_PER_SECOND;
    updatedAt = performance.now();
    pausedUntil = new Map();
    constructor(setting, codec) {
        this.setting = setting;
        this.codec = codec;
    }
    appliesTo(address) {
        return this.codec !== undefined && (this.setting ?? !isLoopback(address));
    }
    /** Starts to compress the body of a request. Returns undefined if the body should be sent as it is. */
    compress(address, body) {
        if (body.length < MIN_BYTES || !this.appliesTo(address) || looksRandom(body))
            return undefined;
        const now = performance.now();
        this.allowance = Math.min(this.allowance + ((now - this.updatedAt) / 1000) * BYTES_PER_SECOND, BYTES_PER_SECOND);
        this.updatedAt = now;
        if (this.allowance <= 0 || now < (this.pausedUntil.get(address) ?? 0))
            return undefined;
        this.allowance -= body.length;
        return this.codec.compress(body);
    }
    refused(address) {
        const now = performance.now();
        for (const [other, until] of this.pausedUntil)
            if (until <= now)
                this.pausedUntil.delete(other);
        this.pausedUntil.set(address, now + PAUSE_MS);
    }
    /** Decompresses a frame of a work stream. It throws an OutcomeUnknownError if the frame is damaged, or exceeds `maxBytes`. */
    expandFrame(payload, maxBytes) {
        if (this.codec === undefined)
            throw malformed("it has a compressed frame, which this worker did not ask for");
        try {
            return this.codec.decompress(payload, maxBytes);
        }
        catch (error) {
            throw malformed(`a compressed frame is not valid gzip of at most ${maxBytes} bytes: ${messageOf(error)}`);
        }
    }
}
/** Checks a sample of 64 bytes. Random bytes have about 57 different values, while text has about 25. */
function looksRandom(body) {
    const third = Math.floor(body.length / 3);
    return new Set([...body.subarray(third, third + 32), ...body.subarray(2 * third, 2 * third + 32)]).size > 48;
}
