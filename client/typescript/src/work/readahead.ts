import type { Delivery } from "./delivery.js";
import { LeaderDistance } from "./distance.js";
import type { Ledger } from "./ledger.js";
import type { WorkConfig } from "./options.js";

/** A worker prefetches only as many packets as it can start within this time. */
const READ_AHEAD_MS = 500;

/**
 * Decides how many packets the worker asks for. A packet that waits in this worker is unavailable to other workers. It also loses
 * an attempt if this process is killed. So the worker holds only as many packets as it can start within half a second. The worker
 * does not prefetch before its first packet.
 */
export class ReadAhead {
  /** True if leases were returned to the node, and no handler has finished since then. */
  stalled = false;
  readonly distance = new LeaderDistance();
  /** The moving average of the handler's time; undefined until a handler has returned. */
  private msPerPacket: number | undefined;
  /** The packet limit while the worker ramps up from one packet. A limit of N doubles once N more packets have succeeded. */
  private ramp = Infinity;
  private rampSuccesses = 0;
  /** How many packets the worker held when it began to ramp up. They do not count against that limit. */
  private heldBeforeRamp = 0;

  constructor(
    private readonly config: WorkConfig,
    private readonly ledger: Ledger,
  ) {
    if (config.slowStart === true) this.startSlowly();
  }

  startSlowly(): void {
    this.ramp = 1;
    this.rampSuccesses = this.heldBeforeRamp = 0;
    for (const lane of this.ledger.lanes.values()) this.heldBeforeRamp += lane.queue.length + (lane.call?.packets.length ?? 0);
  }

  /** How many handler calls may run at once. */
  get handlerLimit(): number {
    return Math.min(this.config.concurrency, this.ramp + this.heldBeforeRamp);
  }

  record(msPerPacket: number, succeeded: boolean): void {
    this.msPerPacket ??= msPerPacket;
    this.msPerPacket += (msPerPacket - this.msPerPacket) / 4;
    this.stalled = false;
    if (!succeeded || this.ramp === Infinity || ++this.rampSuccesses < this.ramp) return;
    this.ramp = 2 * this.ramp < this.config.credit ? 2 * this.ramp : Infinity;
    this.rampSuccesses = 0;
  }

  /**
   * Returns how many packets to hold. It adds up the packets of running repositories, one call's packets for each free
   * handler, and a prefetch.
   */
  credit(): number {
    let free = this.handlerLimit;
    let ahead = 0;
    if (this.msPerPacket !== undefined && !this.stalled) {
      ahead = Math.floor((free * READ_AHEAD_MS) / Math.max(this.msPerPacket, 1e-6));
    }
    let held = 0;
    for (const lane of this.ledger.lanes.values()) {
      if (lane.call === undefined) continue;
      free--;
      if (!lane.lost) held += creditUsed(lane.call.packets) + creditUsed(lane.queue);
    }
    const useful = held + Math.max(free, 0) * this.config.callSize + ahead;
    const { credit, creditGrows } = this.config;
    return Math.max(1, Math.min(useful, creditGrows ? this.distance.scale(credit) : credit, this.ramp + this.heldBeforeRamp));
  }
}

/** Counts the deliveries that use credit. The extra packets of a large lease use none. */
function creditUsed(deliveries: Delivery[]): number {
  let used = 0;
  for (const { extra } of deliveries) if (!extra) used++;
  return used;
}

/**
 * Estimates how long a delivery was in transit. The lease's start time comes from the node's clock, so the offset between the two
 * clocks is needed. The offset starts at 0, and each renewal provides a new estimate, which is never above the true offset. An
 * offset that is too small is safe: the delivery then seems older than it is, which only causes an early renewal.
 */
export class NodeClock {
  private behindMs = 0;

  ageMs(delivery: Delivery, wallClock: number): number {
    const { leaseExpiresAt, leaseMs } = delivery;
    if (leaseExpiresAt === 0) return 0;
    const apart = wallClock - (leaseExpiresAt - leaseMs);
    this.behindMs = Math.min(this.behindMs, apart);
    return apart - this.behindMs;
  }

  calibrate(sentAt: number, handledAt: number): void {
    this.behindMs = sentAt - handledAt;
  }
}
