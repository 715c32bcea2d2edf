import { type WaystationError } from "../errors.js";
export declare function decodeText(bytes: Uint8Array): string;
/** Parses JSON as people save it, which may begin with a byte order mark. */
export declare function parseJson(text: string): unknown;
export declare function malformed(what: string): WaystationError;
/**
 * Reads one protobuf message. For each field, call `next` to get its number. Then either read its value with one method, or call `skip`.
 * Malformed input throws an OutcomeUnknownError.
 */
export declare class Reader {
    readonly buffer: Uint8Array;
    position: number;
    end: number;
    private wireType;
    constructor(buffer: Uint8Array, position?: number, end?: number);
    /** Returns the number of the next field, or 0 at the end of the message. */
    next(): number;
    uint(): number;
    bool(): boolean;
    fixed32(): number;
    fixed64(): bigint;
    /** Returns a view of the buffer, not a copy. */
    bytes(): Uint8Array;
    /** Reads a string. If it is ASCII and equals `guess`, `guess` is returned to avoid an allocation. */
    string(guess?: string): string;
    message(): Reader;
    /** Restricts this reader to a nested message, which is cheaper than `message`. Read all its fields, and then pass the result to `leave`. */
    enter(): number;
    leave(outerEnd: number): void;
    /** Reads one entry of a `map<string, string>` into `pairs`. */
    pair(pairs: Record<string, string>): void;
    /** Reads a Duration or a Timestamp, in milliseconds. */
    time(): number;
    skip(): void;
    /** Reads a signed int64. The sign is needed for timestamps before 1970. */
    private signed;
    /** Reads numbers below 2^28 with integer arithmetic, which is several times faster than `longVarint`. */
    private varint;
    private longVarint;
    /** Skips a length-delimited field, and returns the offset at which its value starts. */
    delimited(): number;
    private advance;
    private expect;
    private littleEndian;
}
