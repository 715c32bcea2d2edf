import { type Connection } from "../net/connection.js";
import { type Receipt } from "../wire/publish.js";
import type { Refusal } from "../wire/refusal.js";
import { type Entry } from "./lane.js";
import { Router } from "./router.js";
/** Sends publish requests (frames), and converts each answer or failure into one result for each packet. */
export declare class Sender {
    private readonly connection;
    private readonly producer;
    readonly router: Router;
    /** The maximum number of packets in a frame. It shrinks if a node or a proxy refuses a frame because of its size. */
    maxPackets: number;
    /** The number of timeouts since the last answer. Each one doubles the next timeout, because the network may just be slow. */
    private unanswered;
    /** Writers are reused, because a new buffer for each frame would cause page faults and garbage collections. */
    private readonly spareWriters;
    constructor(connection: Connection, producer: Uint8Array);
    /** Sends a frame. Failures are returned as refusals, so the promise never rejects. */
    send(address: string, frame: readonly Entry[], signal: AbortSignal): Promise<(Receipt | Refusal)[]>;
    private post;
    /** Keeps a writer for reuse. Call it only after an answer, because until then the transport may still read the buffer. */
    private recycle;
    private refusalOfFrame;
}
