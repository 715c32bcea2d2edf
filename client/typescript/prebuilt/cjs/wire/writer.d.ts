/** Writes protobuf fields into a buffer that grows. As in proto3, a scalar with its zero value is left out. */
export declare class Writer {
    buffer: Uint8Array;
    /** The number of bytes written. Reduce it to discard the last fields. */
    length: number;
    constructor(capacity?: number);
    /** Writes a whole number from 0 to 2^53. */
    uint(field: number, value: number): this;
    /** Writes a number for an `optional` field. Unlike `uint`, it also writes the value 0. */
    presentUint(field: number, value: number): this;
    bool(field: number, value: boolean | undefined): this;
    fixed32(field: number, value: number): this;
    bytes(field: number, value: Uint8Array): this;
    string(field: number, value: string): this;
    /** Writes a `map<string, string>`. */
    map(field: number, pairs: Readonly<Record<string, string>>): this;
    /** Writes a Duration or a Timestamp. `ms` must be a whole number, and a Timestamp must not be earlier than 1970. */
    time(field: number, ms: number): this;
    /** Begins a nested message. `guess` is its estimated size; a good estimate avoids a copy. Pass the result and the same `guess` to `end`. */
    begin(field: number, guess?: number): number;
    end(start: number, guess?: number): this;
    /** Writes a field's tag and size. The caller must append the field's bytes next. */
    header(field: number, size: number): this;
    /** Appends bytes that are already encoded. */
    raw(bytes: Uint8Array): this;
    /** Returns a view of the written bytes, not a copy. */
    finish(): Uint8Array;
    /** Grows the buffer, if necessary, to fit the given number of additional bytes. */
    reserve(bytes: number): void;
    private varint;
    /** Appends text if it is ASCII. For short text, this loop is faster than a call of the encoder. */
    private ascii;
    private utf8;
}
export declare function varintSize(value: number): number;
