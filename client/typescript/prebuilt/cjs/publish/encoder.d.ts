import { type Compression } from "../compression.js";
import type { Send, Tracing } from "../tracing/tracing.js";
import { type Content, type PacketOptions } from "../wire/packet.js";
export interface Encoded {
    repo: string;
    /** The encoded packet. It is a promise only if the runtime's codec is asynchronous. */
    bytes: Uint8Array | Promise<Uint8Array>;
    size: number;
    unordered: boolean;
    timer: boolean;
    /** The packet's tracing span. It must be ended when the packet is stored or fails. */
    send: Send | undefined;
}
/** Checks, compresses and encodes packets. The result shares no memory with the arguments, so callers may reuse their buffers. */
export declare class Encoder {
    private readonly compression;
    private readonly tracing?;
    private slab;
    constructor(compression: Compression, tracing?: Tracing | undefined);
    encode(repo: string, content: Content, options: PacketOptions): Encoded;
    private compressAndWrite;
    private write;
}
