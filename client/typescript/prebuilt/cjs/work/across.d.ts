import { type Call } from "./call.js";
import type { Delivery } from "./delivery.js";
import type { WorkConfig } from "./options.js";
import type { AcrossHandler } from "./packet.js";
/**
 * Combines concurrent calls for single packets into one call of the user's batch handler. The worker sees only ordinary
 * calls for single packets, so its code for order, leases, time limits and stopping needs no special case for batches.
 */
export declare class Batcher {
    private readonly handler;
    private readonly size;
    private readonly waitMs;
    private readonly concurrency;
    private readonly onWarning;
    private waiting;
    /** The keys of the packets whose batch has hung. Each now runs alone, because halving would cost a whole time limit for each step. */
    private readonly singledOut;
    private running;
    private timer;
    private stopped;
    constructor(handler: AcrossHandler<Delivery>, size: number, waitMs: number, concurrency: number, onWarning: WorkConfig["onWarning"]);
    /** The worker's handler for single packets. It adds the packet to the next batch, and resolves with that packet's result. */
    readonly join: (call: Call) => Promise<unknown>;
    /** Rejects the packets that wait for a batch. It uses an `AbortError`, so that the draining worker does not count an attempt. */
    stop(): void;
    /** Starts the batches that are full or due. Only a timer starts a partial batch, so packets that arrived together stay together. */
    private advance;
    private nextSize;
    private run;
    private singleOut;
    private call;
    /** Calls the handler. If a single packet may have caused an error, the batch is split and each half is tried again. */
    private callNow;
    private fail;
}
