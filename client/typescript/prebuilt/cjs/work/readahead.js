"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.NodeClock = exports.ReadAhead = void 0;
const distance_js_1 = require("./distance.js");
/** Packets that were read ahead should start within this time. */
const READ_AHEAD_MS = 500;
/**
 * Decides how many packets the worker asks for. A packet that waits here is withheld from other
 * workers, and is charged an attempt if the process is killed. So the worker holds only as many as it
 * can start within half a second. It does not read ahead before its first packet, or while it handles suspect packets.
 */
class ReadAhead {
    config;
    ledger;
    /** True if leases were returned to the node, and no handler has finished since then. */
    stalled = false;
    /** Whether the latest packet was suspect. If so, more suspect packets from the same crash may follow. */
    afterSuspect = false;
    distance = new distance_js_1.LeaderDistance();
    /** The moving average of the handler's time; undefined until a handler has returned. */
    msPerPacket;
    /** The packet limit during a slow start. A limit of N doubles once N more packets have succeeded. */
    ramp = Infinity;
    rampSuccesses = 0;
    /** The packets that were held when the slow start began. They do not count against its limit. */
    heldBeforeRamp = 0;
    constructor(config, ledger) {
        this.config = config;
        this.ledger = ledger;
        if (config.slowStart === true)
            this.startSlowly();
    }
    startSlowly() {
        this.ramp = 1;
        this.rampSuccesses = this.heldBeforeRamp = 0;
        for (const lane of this.ledger.lanes.values())
            this.heldBeforeRamp += lane.queue.length + (lane.call?.packets.length ?? 0);
    }
    /** How many handler calls may run at once. */
    get handlerLimit() {
        return Math.min(this.config.concurrency, this.ramp + this.heldBeforeRamp);
    }
    record(msPerPacket, suspect, succeeded) {
        this.msPerPacket ??= msPerPacket;
        this.msPerPacket += (msPerPacket - this.msPerPacket) / 4;
        this.afterSuspect = suspect;
        this.stalled = false;
        if (!succeeded || this.ramp === Infinity || ++this.rampSuccesses < this.ramp)
            return;
        this.ramp = 2 * this.ramp < this.config.credit ? 2 * this.ramp : Infinity;
        this.rampSuccesses = 0;
    }
    /** Returns the credit. It is the sum of the running lanes' packets, one call's packets for each free handler, and the read-ahead. */
    credit(isolated) {
        let free = this.handlerLimit;
        let ahead = 0;
        if (this.msPerPacket !== undefined && !this.stalled && !this.afterSuspect) {
            ahead = Math.floor((free * READ_AHEAD_MS) / Math.max(this.msPerPacket, 1e-6));
        }
        let held = 0;
        for (const lane of this.ledger.lanes.values()) {
            if ((lane.call?.packets[0] ?? lane.queue[0])?.suspect === true)
                ahead = 0;
            if (lane.call === undefined)
                continue;
            free--;
            if (!lane.lost)
                held += creditUsed(lane.call.packets) + creditUsed(lane.queue);
        }
        if (this.afterSuspect)
            free = Math.min(free, 1);
        if (isolated !== undefined) {
            held += creditUsed(isolated.queue);
            free = 0; // request no more packets, because they would be returned while a suspect packet waits to run alone
        }
        const useful = held + Math.max(free, 0) * this.config.callSize + ahead;
        const { credit, creditGrows } = this.config;
        return Math.max(1, Math.min(useful, creditGrows ? this.distance.scale(credit) : credit, this.ramp + this.heldBeforeRamp));
    }
}
exports.ReadAhead = ReadAhead;
/** Counts the deliveries that use credit. The extra packets of a large lease use none, and are always at the start of the list. */
function creditUsed(deliveries) {
    const first = deliveries.findIndex((delivery) => !delivery.extra);
    return first < 0 ? 0 : deliveries.length - first;
}
/**
 * Estimates how long a delivery was in transit. The grant time comes from the node's clock, so it needs an offset. The offset
 * between the two clocks starts at 0, and each renewal sets it to a lower bound. A lower bound is safe,
 * because an offset that is too small only causes an unnecessary renewal.
 */
class NodeClock {
    behindMs = 0;
    ageMs(delivery, wallClock) {
        if (delivery.leaseExpiresAt === 0)
            return 0;
        const apart = wallClock - (delivery.leaseExpiresAt - delivery.leaseMs);
        this.behindMs = Math.min(this.behindMs, apart);
        return apart - this.behindMs;
    }
    calibrate(sentAt, handledAt) {
        this.behindMs = sentAt - handledAt;
    }
}
exports.NodeClock = NodeClock;
