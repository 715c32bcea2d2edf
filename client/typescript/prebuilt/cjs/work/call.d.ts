import type { Delivery } from "./delivery.js";
/** One call of a handler. It covers one packet, or consecutive packets of one repository. */
export declare class Call {
    readonly packets: [Delivery, ...Delivery[]];
    readonly startedAt: number;
    readonly breakerGeneration: number;
    limitFrom: number;
    /** Why the handler should stop. */
    reason: Error | undefined;
    /** Whether the call's outcome is decided. An abandoned handler may still be running, but can no longer change the outcome. */
    ended: boolean;
    /** Is called if the worker stops waiting for the handler. */
    onAbandon: (() => void) | undefined;
    /** Created on first use, because creating an AbortController is slower than all other work for a packet. */
    private controller;
    /** @param limitFrom When the time limit starts to count. */
    constructor(packets: [Delivery, ...Delivery[]], startedAt: number, breakerGeneration: number, limitFrom?: number);
    get signal(): AbortSignal;
    abort(reason: Error): void;
}
