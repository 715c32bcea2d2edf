import type { Delivery } from "./delivery.js";
import { LeaderDistance } from "./distance.js";
import type { Ledger } from "./ledger.js";
import type { WorkConfig } from "./options.js";
/**
 * Decides how many packets the worker asks for. A packet that waits in this worker is unavailable to other workers. It also loses
 * an attempt if this process is killed. So the worker holds only as many packets as it can start within half a second. The worker
 * does not prefetch before its first packet.
 */
export declare class ReadAhead {
    private readonly config;
    private readonly ledger;
    /** True if leases were returned to the node, and no handler has finished since then. */
    stalled: boolean;
    readonly distance: LeaderDistance;
    /** The moving average of the handler's time; undefined until a handler has returned. */
    private msPerPacket;
    /** The packet limit while the worker ramps up from one packet. A limit of N doubles once N more packets have succeeded. */
    private ramp;
    private rampSuccesses;
    /** How many packets the worker held when it began to ramp up. They do not count against that limit. */
    private heldBeforeRamp;
    constructor(config: WorkConfig, ledger: Ledger);
    startSlowly(): void;
    /** How many handler calls may run at once. */
    get handlerLimit(): number;
    record(msPerPacket: number, succeeded: boolean): void;
    /**
     * Returns how many packets to hold. It adds up the packets of running repositories, one call's packets for each free
     * handler, and a prefetch.
     */
    credit(): number;
}
/**
 * Estimates how long a delivery was in transit. The lease's start time comes from the node's clock, so the offset between the two
 * clocks is needed. The offset starts at 0, and each renewal provides a new estimate, which is never above the true offset. An
 * offset that is too small is safe: the delivery then seems older than it is, which only causes an early renewal.
 */
export declare class NodeClock {
    private behindMs;
    ageMs(delivery: Delivery, wallClock: number): number;
    calibrate(sentAt: number, handledAt: number): void;
}
