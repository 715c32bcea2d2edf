import type { WaystationError } from "../errors.js";
import { Delivery, type DeliveryContext } from "./delivery.js";
import type { WorkConfig } from "./options.js";
export declare const Outcome: {
    readonly Done: 1;
    readonly Retry: 2;
    readonly Dead: 3;
    readonly Release: 4;
};
export type Outcome = (typeof Outcome)[keyof typeof Outcome];
export interface LeaseRef {
    repo: string;
    token: number;
}
export interface Settlement extends LeaseRef {
    sequence: number;
    outcome: Outcome;
    error: string;
    result: Uint8Array | undefined;
    retryAfterMs: number;
    uncharged: boolean;
    holdGroup: boolean;
    holdTenant: boolean;
    /** Whether work had begun, so that the packet still counts against its group's limits. The default is true for a retry, and false for a release. */
    started: boolean | undefined;
    cost: number | undefined;
    /** The encoded packets that this settlement publishes. */
    next: Uint8Array[] | undefined;
    cancelTimers: string[] | undefined;
    /** The repository's new state. An empty one deletes the state, and undefined keeps it. */
    state: Uint8Array | undefined;
    /** Whether the settlement takes effect only together with that of the lease's following packet. */
    withFollowing: boolean;
    /** Whether the settlement was sent on the current stream. */
    sent: boolean;
    sentAt: number;
}
/** Reports whether a settlement does more than to finish its own packet. */
export declare function hasEffects(s: Settlement): boolean;
export interface SettlementResult {
    repo: string;
    sequence: number;
    /** How many packets the result stands for, from `sequence` on. */
    count: number;
    error: WaystationError | undefined;
    dead: boolean;
}
export interface RenewResult extends LeaseRef {
    /** When the lease expires, according to the node's clock. */
    expiresAt: number;
    error: WaystationError | undefined;
}
export interface WorkResponse {
    deliveries: Delivery[];
    settlements: SettlementResult[];
    renewals: RenewResult[];
    ready: boolean;
    draining: boolean;
    returnable: boolean;
    ranges: boolean;
}
/** An encoded WorkRequest that only tells the node that the worker's process still runs. */
export declare const PULSE: Uint8Array<ArrayBuffer>;
export declare class WorkRequestWriter {
    private writer;
    get length(): number;
    open(config: WorkConfig, credit: number, heartbeatMs: number): void;
    /** A count above 1 also settles the packets that follow. */
    settle(s: Settlement, count?: number): void;
    renew(lease: LeaseRef): void;
    giveBack(lease: LeaseRef): void;
    credit(packets: number): void;
    drain(breakerOpenMs: number): void;
    /** Returns the request, and begins the next one. */
    take(): Uint8Array;
    private lease;
}
/** Decodes a WorkResponse. The content of each delivery is a view of `payload`, not a copy. */
export declare function readWorkResponse(payload: Uint8Array, context: DeliveryContext): WorkResponse;
export declare const MAX_FRAME_BYTES: number;
/** Splits a stream's body into frames. Each frame has a one-byte type, a four-byte big-endian length, and the payload. */
export declare class FrameSplitter {
    private readonly onFrame;
    private readonly header;
    /** The buffer being filled: either the header, or a payload that spans several chunks. */
    private part;
    private filled;
    constructor(onFrame: (type: number, payload: Uint8Array) => void);
    /** Parses the next chunk. A payload that lies entirely within the chunk is passed on without a copy. */
    push(chunk: Uint8Array): void;
}
