import type { Delivery } from "./delivery.js";

/** One call of a handler. It covers one packet, or consecutive packets of one repository. */
export class Call {
  /** Why the handler should stop. */
  reason: Error | undefined;
  /** Whether the call's outcome is decided. An abandoned handler may still be running, but can no longer change the outcome. */
  ended = false;
  /** Is called if the worker stops waiting for the handler. */
  onAbandon: (() => void) | undefined;
  /** Created on first use, because creating an AbortController is slower than all other work for a packet. */
  private controller: AbortController | undefined;

  /** @param limitFrom When the time limit starts to count. */
  constructor(
    readonly packets: [Delivery, ...Delivery[]],
    readonly startedAt: number,
    readonly breakerGeneration: number,
    public limitFrom = startedAt,
  ) {}

  get signal(): AbortSignal {
    this.controller ??= new AbortController();
    if (this.reason !== undefined) this.controller.abort(this.reason);
    return this.controller.signal;
  }

  abort(reason: Error): void {
    this.reason ??= reason;
    this.controller?.abort(this.reason);
  }
}
