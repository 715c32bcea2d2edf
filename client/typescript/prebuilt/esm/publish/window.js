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
    maxPackets;
    maxBytes;
    packets = 0;
    bytes = 0;
    serial = 0;
    roomWaiters = new Set();
    flushes = new Set();
    constructor(maxPackets, maxBytes) {
        this.maxPackets = maxPackets;
        this.maxBytes = maxBytes;
    }
    get full() {
        return this.packets >= this.maxPackets || this.bytes >= this.maxBytes;
    }
    /** Throws if the additional packets and bytes would exceed the hard limits. */
    check(packets, bytes) {
        if (this.packets + packets <= Math.max(MAX_PACKETS, this.maxPackets) && this.bytes + bytes <= Math.max(MAX_BYTES, this.maxBytes + bytes))
            return;
        throw errorOf("RESOURCE_EXHAUSTED", `${this.packets} packets with ${this.bytes} bytes wait for their receipts: await room() before each publish`);
    }
    /** Counts a packet as unconfirmed, and returns its serial number. */
    add(bytes) {
        this.packets++;
        this.bytes += bytes;
        return ++this.serial;
    }
    remove(serial, bytes) {
        this.packets--;
        this.bytes -= bytes;
        if (this.roomWaiters.size > 0 && !this.full)
            for (const wake of this.roomWaiters)
                wake();
        if (this.flushes.size === 0)
            return;
        for (const flush of this.flushes)
            if (serial <= flush.lastSerial && --flush.left === 0)
                flush.done();
    }
    async room(signal) {
        // Check again after each wait, because another caller may have used the free room.
        while (this.full)
            await wait(this.roomWaiters, (done) => done, signal);
    }
    /** Resolves when each packet that is unconfirmed now is stored or has failed. */
    async flush(signal) {
        if (this.packets > 0)
            await wait(this.flushes, (done) => ({ lastSerial: this.serial, left: this.packets, done }), signal);
    }
}
/** Adds a waiter to the set, and removes it when its `done` callback is called or a signal aborts. */
export function wait(waiters, make, ...signals) {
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
