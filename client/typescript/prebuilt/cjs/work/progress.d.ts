import type { SharedProgress } from "../net/platform.js";
import type { LeaseRef } from "./messages.js";
/**
 * Shows the pulse thread which leases the worker has started, and whose handler is on the stack. The pulses report both as a
 * `WorkProgress`, so that the node can free the other packets of a blocked worker. The thread also warns if the ticks stop.
 *
 * A handler that blocks after an `await` is not identified. That would need async hooks, which slow down every promise of the process.
 */
export declare class Progress implements SharedProgress {
    readonly group: string;
    readonly timeLimitMs: number;
    readonly cells: Int32Array<SharedArrayBuffer>;
    readonly numbers: Float64Array<SharedArrayBuffer>;
    readonly repo: Uint16Array<SharedArrayBuffer>;
    private lastRepo;
    private readonly free;
    private used;
    constructor(group: string, timeLimitMs: number);
    /** Shows that the event loop runs. */
    tick(): void;
    /** Lists a lease as started, and returns its cell. A `cell` other than 0 is reused. While a lease does not fit, pulses report nothing. */
    add(lease: LeaseRef, cell: number): number;
    remove(cell: number): void;
    /** Calls a handler, and names the packet and its lease in `cell` as the blocker until the handler returns or awaits. */
    run<Input>(cell: number, { repo, sequence }: {
        repo: string;
        sequence: number;
    }, handler: (input: Input) => unknown, input: Input): unknown;
}
