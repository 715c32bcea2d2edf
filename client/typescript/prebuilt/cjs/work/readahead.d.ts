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
    /** Leases were returned, and no handler has finished since. */
    stalled: boolean;
    /** Whether the latest packet was suspect. If so, more suspect packets from the same crash may follow. */
    afterSuspect: boolean;
    readonly distance: LeaderDistance;
    /** The moving average of the handler's time; undefined until a handler has returned. */
    private msPerPacket;
    /** The packet limit during a slow start. It doubles whenever the number of new successes reaches the limit. */
    private ramp;
    private rampSuccesses;
    /** The packets that were held when the slow start began. They do not count against its limit. */
    private heldBeforeRamp;
    constructor(config: WorkConfig, ledger: Ledger);
    startSlowly(): void;
    /** How many handler calls may run at once. */
    get handlerLimit(): number;
    record(msPerPacket: number, suspect: boolean, succeeded: boolean): void;
    /** Returns the credit: the packets of the running lanes, one call for each free handler, and the read-ahead. */
    credit(isolated: Lane | undefined): number;
}
/**
 * Estimates how long a delivery was in transit, from its grant time by the node's clock. The offset
 * between the two clocks starts at 0, and each renewal sets it to a lower bound. A lower bound is safe,
 * because an offset that is too small only causes an unnecessary renewal.
 */
export declare class NodeClock {
    private behindMs;
    ageMs(delivery: Delivery, wallClock: number): number;
    calibrate(sentAt: number, handledAt: number): void;
}
