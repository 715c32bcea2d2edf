import type { Delivery } from "./delivery.js";
import { LeaderDistance } from "./distance.js";
import type { Lane, Ledger } from "./ledger.js";
import type { WorkConfig } from "./options.js";
/**
 * Decides how many packets the worker asks for. A packet that waits here is withheld from other
 * workers, and is charged an attempt if the process is killed. So the worker holds only as many as it
 * can start within half a second. It does not read ahead before its first packet, or while it handles suspect packets.
 */
export declare class ReadAhead {
    private readonly config;
    private readonly ledger;
    /** True if leases were returned to the node, and no handler has finished since then. */
    stalled: boolean;
    /** Whether the latest packet was suspect. If so, more suspect packets from the same crash may follow. */
    afterSuspect: boolean;
    readonly distance: LeaderDistance;
    /** The moving average of the handler's time; undefined until a handler has returned. */
    private msPerPacket;
    /** The packet limit during a slow start. A limit of N doubles once N more packets have succeeded. */
    private ramp;
    private rampSuccesses;
    /** The packets that were held when the slow start began. They do not count against its limit. */
    private heldBeforeRamp;
    constructor(config: WorkConfig, ledger: Ledger);
    startSlowly(): void;
    /** How many handler calls may run at once. */
    get handlerLimit(): number;
    record(msPerPacket: number, suspect: boolean, succeeded: boolean): void;
    /** Returns the credit. It is the sum of the running lanes' packets, one call's packets for each free handler, and the read-ahead. */
    credit(isolated: Lane | undefined): number;
}
/**
 * Estimates how long a delivery was in transit. The grant time comes from the node's clock, so it needs an offset. The offset
 * between the two clocks starts at 0, and each renewal sets it to a lower bound. A lower bound is safe,
 * because an offset that is too small only causes an unnecessary renewal.
 */
export declare class NodeClock {
    private behindMs;
    ageMs(delivery: Delivery, wallClock: number): number;
    calibrate(sentAt: number, handledAt: number): void;
}
