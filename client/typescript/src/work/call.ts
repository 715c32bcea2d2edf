import { sleep } from "../timing.js";
import type { Delivery } from "./delivery.js";
import type { Progress } from "./progress.js";
import type { State } from "./state.js";

const RECHECK_MS = 10;

/** Starts a handler that was delayed, as soon as no lease is in doubt. `start` must skip the calls that were aborted meanwhile. */
export async function afterRenewals<T>(inDoubt: () => boolean, start: () => T): Promise<Awaited<T>> {
  while (inDoubt()) await sleep(RECHECK_MS);
  return await start();
}

/** One call of a handler. It covers one packet, or consecutive packets of one repository. */
export class Call {
  /** Why the handler should stop. */
  reason: Error | undefined;
  /** Whether the call's outcome is decided. An abandoned handler may still be running, but can no longer change the outcome. */
  ended = false;
  /** When the node revoked the call's lease. */
  revokedAt = Infinity;
  /** Whether the handler has taken the packet's signal. */
  watched = false;
  /** Whether packets of other repositories share the time limit, so that reaching it does not show a fault of this packet. */
  sharesLimit = false;
  /** The repository's state, in a stateful group. */
  state: State | undefined;
  /** Is called if the worker stops waiting for the handler. */
  onAbandon: (() => void) | undefined;
  /** What the worker's pulses report, and the lease's place in it. */
  progress: Progress | undefined;
  cell = 0;
  /** Created on first use, because creating an AbortController is slower than all other work for a packet. */
  private controller: AbortController | undefined;

  /** @param limitFrom When the time limit starts to count. */
  constructor(
    readonly packets: [Delivery, ...Delivery[]],
    private readonly leaseIsValid: () => boolean,
    readonly startedAt: number,
    readonly breakerGeneration: number,
    public limitFrom = startedAt,
  ) {}

  get signal(): AbortSignal {
    this.controller ??= new AbortController();
    if (this.reason !== undefined) this.controller.abort(this.reason);
    return this.controller.signal;
  }

  /** Whether the handler may know of an abort, so that its return does not show that it has finished. */
  get heeded(): boolean {
    return this.watched && this.reason !== undefined;
  }

  /** Whether the handler must not start yet, because the lease may have expired. The answer to a renewal ends this, or an abort. */
  get awaitsRenewal(): boolean {
    return this.reason === undefined && !this.leaseIsValid();
  }

  /** Calls a handler that works only for this call's lease. */
  run<Input>(handler: (input: Input) => unknown, input: Input): unknown {
    return this.progress === undefined ? handler(input) : this.progress.run(this.cell, this.packets[0], handler, input);
  }

  abort(reason: Error): void {
    this.reason ??= reason;
    this.controller?.abort(this.reason);
  }
}
