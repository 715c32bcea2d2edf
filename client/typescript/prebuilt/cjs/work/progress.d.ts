import type { LeaseRef } from "./messages.js";
/**
 * Shows the pulse thread which leases the worker has started, and whose handler is on the stack. The pulses report both as a
 * `WorkProgress`, so that the node can free the other packets of a blocked worker.
 *
 * A handler that blocks after an `await` is not identified. That would need async hooks, which slow down every promise of the process.
 */
export declare class Progress {
    readonly cells: Int32Array<SharedArrayBuffer>;
    private readonly free;
    private used;
    /** Lists a lease as started, and returns its cell. A `cell` other than 0 is reused. While a lease does not fit, pulses report nothing. */
    add(lease: LeaseRef, cell: number): number;
    remove(cell: number): void;
    /** Calls a handler, and names the lease in `cell` as the blocker until the handler returns or awaits. */
    run<Input>(cell: number, handler: (input: Input) => unknown, input: Input): unknown;
}
