import { errorOf } from "../errors.js";
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
export function decodeText(bytes) {
    return decoder.decode(bytes);
}
/** Parses JSON as people save it, which may begin with a byte order mark. */
export function parseJson(text) {
    return JSON.parse(text.trimStart());
}
export function malformed(what) {
    return errorOf("UNKNOWN", `the node's answer is malformed: ${what}`);
}
/**
 * Reads one protobuf message. For each field, call `next` to get its number. Then either read its value with one method, or call `skip`.
 * Malformed input throws an OutcomeUnknownError.
 */
export class Reader {
    buffer;
    position;
    end;
    wireType = 0;
    constructor(buffer, position = 0, end = buffer.length) {
        this.buffer = buffer;
        this.position = position;
        this.end = end;
    }
    /** Returns the number of the next field, or 0 at the end of the message. */
    next() {
        if (this.position >= this.end)
            return 0;
        const tag = this.varint();
        if (tag < 8 || tag > 0xffffffff)
            throw malformed("a field has no valid number");
        this.wireType = tag & 7;
        return tag >>> 3;
    }
    uint() {
        this.expect(0);
        const value = this.varint();
        if (value > Number.MAX_SAFE_INTEGER)
            throw malformed("a number is above 2^53");
        return value;
    }
    bool() {
        return this.uint() !== 0;
    }
    fixed32() {
        this.expect(5);
        return this.littleEndian(this.advance(4));
    }
    fixed64() {
        this.expect(1);
        const at = this.advance(8);
        return (BigInt(this.littleEndian(at + 4)) << 32n) | BigInt(this.littleEndian(at));
    }
    /** Returns a view of the buffer, not a copy. */
    bytes() {
        const start = this.delimited();
        return new Uint8Array(this.buffer.buffer, this.buffer.byteOffset + start, this.position - start);
    }
    /** Reads a string. If it is ASCII and equals `guess`, `guess` is returned to avoid an allocation. */
    string(guess = "") {
        const start = this.delimited();
        const size = this.position - start;
        if (size === guess.length) {
            let i = 0;
            while (i < size && this.buffer[start + i] === guess.charCodeAt(i) && guess.charCodeAt(i) < 0x80)
                i++;
            if (i === size)
                return guess;
        }
        return decoder.decode(new Uint8Array(this.buffer.buffer, this.buffer.byteOffset + start, size));
    }
    message() {
        const start = this.delimited();
        return new Reader(this.buffer, start, this.position);
    }
    /** Restricts this reader to a nested message, which is cheaper than `message`. Read all its fields, and then pass the result to `leave`. */
    enter() {
        const outerEnd = this.end;
        const start = this.delimited();
        this.end = this.position;
        this.position = start;
        return outerEnd;
    }
    leave(outerEnd) {
        this.end = outerEnd;
    }
    /** Reads one entry of a `map<string, string>` into `pairs`. */
    pair(pairs) {
        const entry = this.message();
        let key = "";
        let value = "";
        for (let field; (field = entry.next());) {
            if (field === 1)
                key = entry.string();
            else if (field === 2)
                value = entry.string();
            else
                entry.skip();
        }
        if (key === "__proto__")
            Object.defineProperty(pairs, key, { value, enumerable: true, writable: true, configurable: true });
        else
            pairs[key] = value;
    }
    /** Reads a Duration or a Timestamp, in milliseconds. */
    time() {
        const time = this.message();
        let ms = 0;
        for (let field; (field = time.next());) {
            if (field === 1)
                ms += time.signed() * 1000;
            else if (field === 2)
                ms += Math.floor(time.signed() / 1e6);
            else
                time.skip();
        }
        return ms;
    }
    skip() {
        if (this.wireType === 0)
            this.varint();
        else if (this.wireType === 1)
            this.advance(8);
        else if (this.wireType === 5)
            this.advance(4);
        else
            this.delimited();
    }
    /** Reads a signed int64. The sign is needed for timestamps before 1970. */
    signed() {
        this.expect(0);
        const start = this.position;
        const value = this.varint();
        if (value <= Number.MAX_SAFE_INTEGER)
            return value;
        const bits = this.buffer.subarray(start, this.position).reduceRight((sum, byte) => (sum << 7n) | BigInt(byte & 0x7f), 0n);
        return Number(BigInt.asIntN(64, bits));
    }
    /** Reads numbers below 2^28 with integer arithmetic, which is several times faster than `longVarint`. */
    varint() {
        const { buffer, end } = this;
        let value = 0;
        for (let at = this.position, shift = 0; at < end && shift < 28; shift += 7) {
            const byte = buffer[at++];
            value |= (byte & 0x7f) << shift;
            if (byte < 0x80) {
                this.position = at;
                return value;
            }
        }
        return this.longVarint();
    }
    longVarint() {
        let value = 0;
        for (let scale = 1; this.position < this.end && scale <= 2 ** 63; scale *= 0x80) {
            const byte = this.buffer[this.position++];
            value += (byte & 0x7f) * scale;
            if (byte < 0x80)
                return value;
        }
        throw malformed("a number has no end");
    }
    /** Skips a length-delimited field, and returns the offset at which its value starts. */
    delimited() {
        this.expect(2);
        return this.advance(this.varint());
    }
    advance(size) {
        if (size > this.end - this.position)
            throw malformed("a field is longer than its message");
        this.position += size;
        return this.position - size;
    }
    expect(wireType) {
        if (this.wireType !== wireType)
            throw malformed("a field has the wrong type");
    }
    littleEndian(at) {
        const b = this.buffer;
        return (b[at] | (b[at + 1] << 8) | (b[at + 2] << 16) | (b[at + 3] << 24)) >>> 0;
    }
}
