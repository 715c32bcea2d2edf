import { type DispatcherHost, type Runner } from "./dispatcher.js";
import type { WorkContext } from "./options.js";
import { Progress } from "./progress.js";
/**
 * A worker serves one call of `work`. Its method `run` opens one stream after another. The ledger records the leases and packets
 * that arrive. The dispatcher starts handlers, and adds their settlements to the ledger. After every event, `wake` schedules one
 * call of `turn`, which runs after the pending IO. If no request is in flight, `turn` sends all pending messages in one request.
 * So requests grow with the load. No packet has a timer: one tick checks all deadlines.
 *
 * Timeouts for the node are counted in ticks, not read from the clock. The clock would make a healthy node seem silent: after a
 * handler has blocked the event loop, timers fire before the socket is read.
 */
export declare class Worker implements DispatcherHost {
    private readonly context;
    private readonly config;
    private readonly drainStart;
    readonly progress: Progress | undefined;
    private readonly ledger;
    private readonly dispatcher;
    private readonly clock;
    private readonly writer;
    private stream;
    private ready;
    private acceptsRanges;
    private credit;
    private drainSent;
    private lastSentAt;
    private responses;
    /** For how long the worker has had no packets. */
    private emptyMs;
    private drainDeadline;
    private settleWaitMs;
    private turnScheduled;
    /** When the first handler of the current time slice started, or 0 if no handler has started. */
    private sliceStart;
    private flushWaitMs;
    /** The condition that `run` is waiting for. */
    private waiter;
    constructor(context: WorkContext, runner: Runner);
    /** A signal that aborts when the drain begins. */
    get draining(): AbortSignal;
    get everServed(): boolean;
    /** Works until the drain is complete, or the node refuses the worker permanently. */
    run(): Promise<void>;
    /** Stops starting handlers, and lets the running handlers continue for up to `timeoutMs`. */
    drain(timeoutMs?: number): void;
    /** Drains the worker because the process has received a stop signal. */
    onSignal(): void;
    private serveStreams;
    /** Serves one stream, or creates the group if it is missing. */
    private join;
    /** Serves one stream. It returns if the worker has closed the stream, and throws if the stream broke. */
    private serve;
    private openStream;
    private waitToReconnect;
    /** Resolves once the condition is true. Each call of `turn` checks the condition. */
    private until;
    private get allSettled();
    private get finished();
    private get outOfTime();
    private pausedFor;
    /** Records a response: first the answers, then the deliveries. */
    onResponse(payload: Uint8Array): void;
    private onSettled;
    private onRenewed;
    private tick;
    hasTime(now: number): boolean;
    wake(): void;
    private readonly turn;
    /** Sends all pending messages in one request, and reports whether there were any. */
    private send;
    private writeSettlements;
    private writeDrain;
}
