import { Breaker } from "./breaker.js";
import { Call } from "./call.js";
import type { Delivery } from "./delivery.js";
import type { Lane, Ledger } from "./ledger.js";
import { type LeaseRef } from "./messages.js";
import type { WorkConfig } from "./options.js";
import { ReadAhead } from "./readahead.js";
/** Calls the user's handler. The return value is the first packet's result, unless the runner itself marks packets as done. */
export type Runner = (call: Call) => unknown;
/** The worker's methods that the dispatcher calls. */
export interface DispatcherHost {
    /** Reports whether another handler may start now, without first yielding to the event loop. */
    hasTime(now: number): boolean;
    /** Asks the worker to send its pending messages soon. */
    wake(): void;
}
/** Starts handler calls for the repositories that have leased packets, and turns the calls' outcomes into settlements. */
export declare class Dispatcher {
    private readonly config;
    private readonly ledger;
    private readonly runner;
    private readonly host;
    readonly readAhead: ReadAhead;
    readonly breaker: Breaker | undefined;
    /** The number of handler calls whose settlements have not been recorded yet. */
    running: number;
    /** If true, no further handler calls start. */
    draining: boolean;
    /** Whether a signal has stopped the worker. The same signal may have killed the handlers' subprocesses. */
    signalled: boolean;
    /** Whether the node accepts returned leases. */
    canReturn: boolean;
    private runnable;
    private holdSpreadsUntil;
    private pumping;
    /** The latest reading of the clock. */
    private now;
    constructor(config: WorkConfig, ledger: Ledger, runner: Runner, host: DispatcherHost);
    deliver(delivery: Delivery, now: number, ageMs: number): void;
    schedule(lane: Lane, now: number, first?: boolean): void;
    /** Starts as many calls as the limits allow. A handler that returns at once is finished within this loop. */
    pump(now: number): void;
    private mayStart;
    /** Returns the time to compare with a lease's end. If the machine was suspended, the leases are shortened first. */
    private readClocks;
    /** Reports whether to give back a lease's remaining packets: the group is paused, the state is unknown, or an oversized lease is too slow. */
    private mustRelease;
    /** Gives back the unstarted packets with settlements, so that the drain waits for the answers. */
    private releaseIfDraining;
    private release;
    private start;
    /** Decides a call's outcome. `value` is the error if the call has failed. */
    private end;
    private finish;
    /** Reports whether a call failed through no known fault of its packet, as when the worker stops. The attempt then does not count. */
    private isInterrupted;
    private onHold;
    /** Abandons the calls that have reached the time limit, or that do not return although their lease was revoked. */
    enforceTimeLimit(now: number): void;
    /** Aborts a lane's call. The call stops counting against the concurrency, even if the handler never returns. */
    abandon(lane: Lane, reason: Error): void;
    /** Removes and returns the unstarted leases to give back, such as those that waited too long. If `all` is true, none is kept. */
    takeReturns(now: number, all: boolean): LeaseRef[];
}
