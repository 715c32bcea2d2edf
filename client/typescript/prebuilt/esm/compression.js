import { errorOf, invalid, messageOf } from "./errors.js";
/** Without a limit, a few KiB of compressed zeros could exhaust a worker's memory. */
export const MAX_DECODED = 64 << 20;
const NO_ZSTD = "this runtime has no zstd: use Node.js 22.15 or later, pass an implementation in the client's option zstd, or publish with gzip";
export class Compression {
    codecs;
    encoding;
    constructor(options, platform) {
        this.codecs = { gzip: platform.gzip, zstd: options.zstd ?? platform.zstd };
        this.encoding = options.compression;
        if (options.zstd && typeof options.zstd.decompress !== "function")
            throw invalid("zstd", "must be an object with the function decompress");
        if (this.encoding !== undefined && !this.codecs[this.encoding]?.compress) {
            throw invalid("compression", this.encoding === "zstd" ? NO_ZSTD : `${JSON.stringify(this.encoding)} is not valid: use "gzip" or "zstd"`);
        }
    }
    /** Compresses the content. Call this only if `this.encoding` is set. */
    compress(content) {
        return this.codecs[this.encoding].compress(content);
    }
    /** Returns the decoded content. The result is a promise only if the runtime's codec is asynchronous. */
    decompress(content, encoding) {
        if (encoding === "identity")
            return content;
        const codec = this.codecs[encoding];
        if (!codec)
            throw errorOf("UNIMPLEMENTED", encoding === "zstd" ? NO_ZSTD : "the content has an unknown encoding: update this package");
        const fail = (cause) => {
            throw errorOf("INVALID_ARGUMENT", `is not valid ${encoding} of at most 64 MiB: ${messageOf(cause)}`, { field: "content", cause });
        };
        try {
            const decoded = codec.decompress(content, MAX_DECODED);
            return "then" in decoded ? decoded.catch(fail) : decoded;
        }
        catch (error) {
            return fail(error);
        }
    }
}
