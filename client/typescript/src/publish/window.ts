import { errorOf } from "../errors.js";
import { onAbort } from "../timing.js";

/**
 * Hard limits on the queue. `publish` cannot block, so it queues packets even beyond the configured limit. Without
 * these limits, a caller that never awaits `room` could exhaust the memory.
 */
const MAX_PACKETS = 1 << 20;
const MAX_BYTES = 1 << 30;

/** Counts the packets that wait for their receipts. */
export class Window {
  packets = 0;
  private bytes = 0;
  private serial = 0;
  private readonly roomWaiters = new Set<() => void>();
  private readonly flushes = new Set<{ lastSerial: number; left: number; done: () => void }>();

  constructor(private readonly maxPackets: number, private readonly maxBytes: number) {}

  get full(): boolean {
    return this.packets >= this.maxPackets || this.bytes >= this.maxBytes;
  }

  /** Throws if the additional packets and bytes would exceed the hard limits. */
  check(packets: number, bytes: number): void {
    if (this.packets + packets <= Math.max(MAX_PACKETS, this.maxPackets) && this.bytes + bytes <= Math.max(MAX_BYTES, this.maxBytes + bytes)) return;
    throw errorOf("RESOURCE_EXHAUSTED", `${this.packets} packets with ${this.bytes} bytes wait for their receipts: await room() before each publish`);
  }

  /** Counts a packet as unconfirmed, and returns its serial number. */
  add(bytes: number): number {
    this.packets++;
    this.bytes += bytes;
    return ++this.serial;
  }

  remove(serial: number, bytes: number): void {
    this.packets--;
    this.bytes -= bytes;
    if (this.roomWaiters.size > 0 && !this.full) for (const wake of this.roomWaiters) wake();
    if (this.flushes.size === 0) return;
    for (const flush of this.flushes) if (serial <= flush.lastSerial && --flush.left === 0) flush.done();
  }

  async room(signal?: AbortSignal): Promise<void> {
    // Check again after each wait, because another caller may have used the free room.
    while (this.full) await wait(this.roomWaiters, (done) => done, signal);
  }

  /** Resolves when each packet that is unconfirmed now is stored or has failed. */
  async flush(signal?: AbortSignal): Promise<void> {
    if (this.packets > 0) await wait(this.flushes, (done) => ({ lastSerial: this.serial, left: this.packets, done }), signal);
  }
}

/** Adds a waiter to the set, and removes it when its `done` callback is called or a signal aborts. */
export function wait<W>(waiters: Set<W>, make: (done: () => void) => W, ...signals: (AbortSignal | undefined)[]): Promise<void> {
  return new Promise((resolve, reject) => {
    const waiter = make(() => {
      waiters.delete(waiter);
      unlisten();
      resolve();
    });
    waiters.add(waiter);
    const unlisten = onAbort(signals, (reason) => {
      waiters.delete(waiter);
      reject(reason);
    });
  });
}
