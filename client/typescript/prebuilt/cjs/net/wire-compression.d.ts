import type { WireCodec } from "./platform.js";
/** Decides which of a client's messages are compressed. */
export declare class WireCompression {
    private readonly setting;
    private readonly codec;
    private allowance;
    private updatedAt;
    private readonly pausedUntil;
    constructor(setting: boolean | undefined, codec: WireCodec | undefined);
    appliesTo(address: string): boolean;
    /** Starts to compress the body of a request. Returns undefined if the body should be sent as it is. */
    compress(address: string, body: Uint8Array): Promise<Uint8Array> | undefined;
    refused(address: string): void;
    /** Decompresses a frame of a work stream. It throws an OutcomeUnknownError if the frame is damaged, or exceeds `maxBytes`. */
    expandFrame(payload: Uint8Array, maxBytes: number): Uint8Array;
}
