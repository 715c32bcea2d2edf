import { afterRenewals, type Call } from "./call.js";
import type { Delivery } from "./delivery.js";
import { nameOf } from "./name.js";
import type { WorkConfig } from "./options.js";
import { isHold, isRetry, TimeLimitExceeded } from "./outcomes.js";
import type { AcrossHandler } from "./packet.js";

const MAX_SINGLED_OUT = 1 << 16;

interface Member {
  call: Call;
  packet: Delivery;
  arrivedAt: number;
  resolve: (result: unknown) => void;
  reject: (error: unknown) => void;
}

/**
 * Combines concurrent calls for single packets into one call of the user's batch handler. The worker sees only ordinary
 * calls for single packets, so its code for order, leases, time limits and stopping needs no special case for batches.
 */
export class Batcher {
  private waiting: Member[] = [];
  /** The keys of the packets whose batch has hung. Each now runs alone, because halving would cost a whole time limit for each step. */
  private readonly singledOut = new Set<string>();
  private running = 0;
  private timer: ReturnType<typeof setTimeout> | undefined;
  private stopped: Error | undefined;

  constructor(
    private readonly handler: AcrossHandler<Delivery>,
    private readonly size: number,
    private readonly waitMs: number,
    private readonly concurrency: number,
    private readonly onWarning: WorkConfig["onWarning"],
  ) {}

  /** The worker's handler for single packets. It adds the packet to the next batch, and resolves with that packet's result. */
  readonly join = async (call: Call): Promise<unknown> => {
    const [packet] = call.packets;
    call.limitFrom = Infinity;
    const decoding = packet.prepare();
    if (decoding !== undefined) await decoding;
    if (this.stopped !== undefined) throw this.stopped;
    return new Promise((resolve, reject) => {
      this.waiting.push({ call, packet, arrivedAt: call.startedAt, resolve, reject });
      this.advance(false);
    });
  };

  /** Rejects the packets that wait for a batch. It uses an `AbortError`, so that the draining worker does not count an attempt. */
  stop(): void {
    clearTimeout(this.timer);
    this.stopped = new DOMException("the worker is stopping", "AbortError");
    for (const member of this.waiting.splice(0)) member.reject(this.stopped);
  }

  /** Starts the batches that are full or due. Only a timer starts a partial batch, so packets that arrived together stay together. */
  private advance(due: boolean): void {
    while (this.running < this.concurrency && (due || this.waiting.length >= this.size)) {
      clearTimeout(this.timer);
      this.timer = undefined;
      due = false;
      void this.run(this.waiting.splice(0, this.nextSize()));
    }
    const [first] = this.waiting;
    if (first === undefined || this.timer !== undefined || this.running >= this.concurrency) return;
    this.timer = setTimeout(() => {
      this.timer = undefined;
      this.advance(this.waiting.length > 0);
    }, Math.max(first.arrivedAt + this.waitMs - performance.now(), 0));
  }

  private nextSize(): number {
    if (this.singledOut.size === 0) return this.size;
    const at = this.waiting.slice(0, this.size).findIndex(({ packet }) => this.singledOut.has(packet.key));
    return at < 0 ? this.size : Math.max(at, 1);
  }

  private async run(members: Member[]): Promise<void> {
    this.running++;
    const now = performance.now();
    await new Promise<void>((resolve) => {
      for (const { call, packet } of members) {
        call.limitFrom = now;
        call.sharesLimit = members.length > 1;
        call.onAbandon = () => {
          if (call.sharesLimit && call.reason instanceof TimeLimitExceeded) this.singleOut(packet, call.reason);
          if (members.every((other) => other.call === call || other.call.ended)) resolve();
        };
      }
      void this.call(members).then(resolve);
    });
    this.running--;
    this.advance(false);
  }

  private singleOut(packet: Delivery, reason: Error): void {
    if (this.singledOut.size >= MAX_SINGLED_OUT) this.singledOut.clear();
    this.singledOut.add(packet.key);
    this.onWarning(`packet ${nameOf(packet)} runs again alone`, reason);
  }

  private call(members: Member[]): Promise<void> {
    return afterRenewals(() => members.some(({ call }) => call.awaitsRenewal), () => this.callNow(members));
  }

  /** Calls the handler. If a single packet may have caused an error, the batch is split and each half is tried again. */
  private async callNow(all: Member[]): Promise<void> {
    for (const { call, reject } of all) if (call.reason !== undefined) reject(call.reason);
    const members = all.filter(({ call }) => call.reason === undefined);
    if (members.length === 0) return;
    let results: readonly unknown[] | undefined;
    try {
      for (const { packet } of members) packet.discardReply();
      results = checkResults(await this.handler(members.map(({ packet }) => packet)), members.length);
    } catch (error) {
      if (members.length === 1 || isRetry(error)) {
        for (const member of members) this.fail(member, error);
      } else {
        await this.call(members.slice(0, members.length >> 1));
        await this.call(members.slice(members.length >> 1));
      }
      return;
    }
    const heeded = members.some(({ call }) => call.heeded); // the handler may have checked only one of the aborted packets
    members.forEach((member, i) => {
      const result = (heeded ? member.call.reason : undefined) ?? results?.[i];
      if (result instanceof Error) this.fail(member, result);
      else member.resolve(result);
    });
  }

  private fail(member: Member, error: unknown): void {
    member.reject(error);
    if (isHold(error)) for (const other of this.waiting.splice(0)) other.reject(error);
  }
}

function checkResults(results: unknown, count: number): readonly unknown[] | undefined {
  if (results === undefined) return undefined;
  if (Array.isArray(results) && results.length === count) return results as unknown[];
  throw new TypeError(`the handler got ${count} packets: return an array with one result for each, or nothing`);
}
