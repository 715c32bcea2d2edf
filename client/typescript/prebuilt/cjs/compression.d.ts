import type { Codec, Platform } from "./net/platform.js";
import type { ContentEncoding } from "./wire/packet.js";
export interface CompressionOptions {
    /** The format in which content of 1 KiB or more is compressed. The clients for all languages can read gzip. Default: no compression. */
    compression?: "gzip" | "zstd" | undefined;
    /** An implementation of zstd. It is needed only if the runtime lacks zstd, as Node.js does before version 22.15. */
    zstd?: Codec | undefined;
}
/** Without a limit, a few KiB of compressed zeros could exhaust a worker's memory. */
export declare const MAX_DECODED: number;
export declare class Compression {
    private readonly codecs;
    readonly encoding: "gzip" | "zstd" | undefined;
    constructor(options: CompressionOptions, platform: Platform);
    /** Compresses the content. Call this only if `this.encoding` is set. */
    compress(content: Uint8Array): Uint8Array | Promise<Uint8Array>;
    /** Returns the decoded content. The result is a promise only if the runtime's codec is asynchronous. */
    decompress(content: Uint8Array, encoding: ContentEncoding): Uint8Array | Promise<Uint8Array>;
}
