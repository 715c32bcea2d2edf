const encoder = new TextEncoder();
/** Writes protobuf fields into a buffer that grows. As in proto3, a scalar with its zero value is left out. */
export class Writer {
    buffer;
    /** The number of bytes written. Reduce it to discard the last fields. */
    length = 0;
    constructor(capacity = 256) {
        this.buffer = new Uint8Array(capacity);
    }
    /** Writes a whole number from 0 to 2^53. */
    uint(field, value) {
        return value === 0 ? this : this.presentUint(field, value);
    }
    /** Writes a number for an `optional` field. Unlike `uint`, it also writes the value 0. */
    presentUint(field, value) {
        this.reserve(13);
        this.varint(field << 3);
        this.varint(value);
        return this;
    }
    bool(field, value) {
        return this.uint(field, value ? 1 : 0);
    }
    fixed32(field, value) {
        this.reserve(9);
        this.varint((field << 3) | 5);
        for (let shift = 0; shift < 32; shift += 8)
            this.buffer[this.length++] = value >>> shift;
        return this;
    }
    bytes(field, value) {
        return value.length === 0 ? this : this.header(field, value.length).raw(value);
    }
    string(field, value) {
        if (value.length === 0)
            return this;
        const start = this.begin(field, value.length);
        if (value.length > 48 || !this.ascii(value))
            this.utf8(value);
        return this.end(start, value.length);
    }
    /** Writes a `map<string, string>`. */
    map(field, pairs) {
        for (const key of Object.keys(pairs)) {
            const start = this.begin(field);
            this.string(1, key).string(2, pairs[key]).end(start);
        }
        return this;
    }
    /** Writes a Duration or a Timestamp. `ms` must be a whole number, and a Timestamp must not be earlier than 1970. */
    time(field, ms) {
        if (ms === 0)
            return this;
        const start = this.begin(field);
        return this.uint(1, Math.floor(ms / 1000)).uint(2, (ms % 1000) * 1e6).end(start);
    }
    /** Begins a nested message. `guess` is its estimated size; a good estimate avoids a copy. Pass the result and the same `guess` to `end`. */
    begin(field, guess = 0) {
        this.header(field, guess);
        return this.length;
    }
    end(start, guess = 0) {
        const size = this.length - start;
        const shift = varintSize(size) - varintSize(guess);
        if (shift !== 0) {
            this.reserve(shift);
            this.buffer.copyWithin(start + shift, start, start + size);
        }
        this.length = start - varintSize(guess);
        this.varint(size);
        this.length += size;
        return this;
    }
    /** Writes a field's tag and size. The caller must append the field's bytes next. */
    header(field, size) {
        this.reserve(10);
        this.varint((field << 3) | 2);
        this.varint(size);
        return this;
    }
    /** Appends bytes that are already encoded. */
    raw(bytes) {
        this.reserve(bytes.length);
        this.buffer.set(bytes, this.length);
        this.length += bytes.length;
        return this;
    }
    /** Returns a view of the written bytes, not a copy. */
    finish() {
        return this.buffer.subarray(0, this.length);
    }
    /** Grows the buffer, if necessary, to fit the given number of additional bytes. */
    reserve(bytes) {
        if (this.length + bytes <= this.buffer.length)
            return;
        const larger = new Uint8Array(Math.max(this.length + bytes + 256, this.buffer.length * 2));
        larger.set(this.finish());
        this.buffer = larger;
    }
    varint(value) {
        for (; value > 0x7f; value = Math.floor(value / 0x80))
            this.buffer[this.length++] = (value & 0x7f) | 0x80;
        this.buffer[this.length++] = value;
    }
    /** Appends text if it is ASCII. For short text, this loop is faster than a call of the encoder. */
    ascii(text) {
        this.reserve(text.length);
        const { buffer, length } = this;
        for (let i = 0; i < text.length; i++) {
            const unit = text.charCodeAt(i);
            if (unit > 0x7f)
                return false;
            buffer[length + i] = unit;
        }
        this.length += text.length;
        return true;
    }
    utf8(text) {
        this.reserve(text.length);
        const { read, written } = encoder.encodeInto(text, this.buffer.subarray(this.length));
        this.length += written;
        if (read < text.length)
            this.raw(encoder.encode(text.slice(read)));
    }
}
export function varintSize(value) {
    let size = 1;
    for (; value > 0x7f; value = Math.floor(value / 0x80))
        size++;
    return size;
}
