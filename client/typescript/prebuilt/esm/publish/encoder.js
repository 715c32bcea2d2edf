import { MAX_DECODED } from "../compression.js";
import { invalid } from "../errors.js";
import { randomName, toBytes } from "../wire/bytes.js";
import { checkContent, checkRepo, isTimer, writePacket } from "../wire/packet.js";
import { Writer } from "../wire/writer.js";
/** Small packets share a buffer of this size, because allocating a buffer is slower than encoding a packet. */
const SLAB = 64 << 10;
const MIN_COMPRESSED = 1024;
const NOT_ASCII = /[^ -~]/;
/** Checks, compresses and encodes packets. The result shares no memory with the arguments, so callers may reuse their buffers. */
export class Encoder {
    compression;
    tracing;
    slab = new Writer(0);
    constructor(compression, tracing) {
        this.compression = compression;
        this.tracing = tracing;
    }
    encode(repo, content, options) {
        checkRepo(repo, options.unordered);
        checkContent(content);
        // The node recognizes a resent packet by its number. An unordered packet is not numbered, so it needs an id instead.
        if (options.unordered && !options.id && !options.idByContent)
            options = { ...options, id: randomName() };
        const send = this.tracing?.send(repo, content, options);
        // Normalize the name. The node stores all Unicode spellings of a name in one repository, but it tracks packet
        // numbers for each spelling.
        if (NOT_ASCII.test(repo))
            repo = repo.normalize("NFC");
        try {
            const bytes = this.compressAndWrite(repo, content, send?.options ?? options);
            const size = bytes instanceof Promise ? content.length : bytes.length;
            return { repo, bytes, size, unordered: Boolean(options.unordered), timer: isTimer(options), send };
        }
        catch (error) {
            send?.failed(error);
            throw error;
        }
    }
    compressAndWrite(repo, content, options) {
        const { encoding } = this.compression;
        // If `idByContent` is set, the content is not compressed, so that the id does not depend on the sender's compression setting.
        if (!encoding || content.length < MIN_COMPRESSED || options.idByContent || (options.contentEncoding ?? "identity") !== "identity") {
            return this.write(repo, content, options);
        }
        this.write(repo, "", options); // a trial write, so that an invalid option throws now and not after asynchronous compression
        const plain = typeof content === "string" ? toBytes(content) : new Uint8Array(content);
        if (plain.length > MAX_DECODED)
            throw invalid("content", `${plain.length} bytes, but workers decompress at most ${MAX_DECODED}`);
        const kept = { ...options, metadata: { ...options.metadata } };
        const choose = (packed) => packed.length > (plain.length / 8) * 7 ? this.write(repo, plain, kept) : this.write(repo, packed, { ...kept, contentEncoding: encoding });
        const packed = this.compression.compress(plain);
        return "then" in packed ? Promise.resolve(packed).then(choose) : choose(packed);
    }
    write(repo, content, options) {
        const guess = content.length + repo.length + 256;
        if (guess <= SLAB / 4 && guess > this.slab.buffer.length - this.slab.length)
            this.slab = new Writer(SLAB);
        const writer = guess <= SLAB / 4 ? this.slab : new Writer(guess);
        const { buffer, length: start } = writer;
        try {
            writePacket(writer, repo, content, options);
            return writer.buffer.subarray(start, writer.length);
        }
        finally {
            if (writer === this.slab && writer.buffer !== buffer)
                this.slab = new Writer(0); // drop a shared buffer that has grown, to limit its size
        }
    }
}
