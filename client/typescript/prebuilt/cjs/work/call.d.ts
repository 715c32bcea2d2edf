import type { Delivery } from "./delivery.js";
import type { Progress } from "./progress.js";
import type { State } from "./state.js";
/** Starts a handler that was delayed, as soon as no lease is in doubt. `start` must skip the calls that were aborted meanwhile. */
export declare function afterRenewals<T>(inDoubt: () => boolean, start: () => T): Promise<Awaited<T>>;
/** One call of a handler. It covers one packet, or consecutive packets of one repository. */
export declare class Call {
    readonly packets: [Delivery, ...Delivery[]];
    private readonly leaseIsValid;
    readonly startedAt: number;
    readonly breakerGeneration: number;
    limitFrom: number;
    /** Why the handler should stop. */
    reason: Error | undefined;
    /** Whether the call's outcome is decided. An abandoned handler may still be running, but can no longer change the outcome. */
    ended: boolean;
    /** When the node revoked the call's lease. */
    revokedAt: number;
    /** Whether the handler has taken the packet's signal. */
    watched: boolean;
    /** Whether packets of other repositories share the time limit, so that reaching it does not show a fault of this packet. */
    sharesLimit: boolean;
    /** The repository's state, in a stateful group. */
    state: State | undefined;
    /** Is called if the worker stops waiting for the handler. */
    onAbandon: (() => void) | undefined;
    /** What the worker's pulses report, and the lease's place in it. */
    progress: Progress | undefined;
    cell: number;
    /** Created on first use, because creating an AbortController is slower than all other work for a packet. */
    private controller;
    /** @param limitFrom When the time limit starts to count. */
    constructor(packets: [Delivery, ...Delivery[]], leaseIsValid: () => boolean, startedAt: number, breakerGeneration: number, limitFrom?: number);
    get signal(): AbortSignal;
    /** Whether the handler may know of an abort, so that its return does not show that it has finished. */
    get heeded(): boolean;
    /** Whether the handler must not start yet, because the lease may have expired. The answer to a renewal ends this, or an abort. */
    get awaitsRenewal(): boolean;
    /** Calls a handler that works only for this call's lease. */
    run<Input>(handler: (input: Input) => unknown, input: Input): unknown;
    abort(reason: Error): void;
}
