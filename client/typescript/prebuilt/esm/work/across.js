import { afterRenewals } from "./call.js";
import { nameOf } from "./name.js";
import { isHold, isRetry, TimeLimitExceeded } from "./outcomes.js";
const MAX_SINGLED_OUT = 1 << 16;
/**
 * Combines concurrent calls for single packets into one call of the user's batch handler. The worker sees only ordinary
 * calls for single packets, so its code for order, leases, time limits and stopping needs no special case for batches.
 */
export class Batcher {
    handler;
    size;
    waitMs;
    concurrency;
    onWarning;
    waiting = [];
    /** The keys of the packets whose batch has hung. Each now runs alone, because halving would cost a whole time limit for each step. */
    singledOut = new Set();
    running = 0;
    timer;
    stopped;
    constructor(handler, size, waitMs, concurrency, onWarning) {
        this.handler = handler;
        this.size = size;
        this.waitMs = waitMs;
        this.concurrency = concurrency;
        this.onWarning = onWarning;
    }
    /** The worker's handler for single packets. It adds the packet to the next batch, and resolves with that packet's result. */
    join = async (call) => {
        const [packet] = call.packets;
        call.limitFrom = Infinity;
        const decoding = packet.prepare();
        if (decoding !== undefined)
            await decoding;
        if (this.stopped !== undefined)
            throw this.stopped;
        return new Promise((resolve, reject) => {
            this.waiting.push({ call, packet, arrivedAt: call.startedAt, resolve, reject });
            this.advance(false);
        });
    };
    /** Rejects the packets that wait for a batch. It uses an `AbortError`, so that the draining worker does not count an attempt. */
    stop() {
        clearTimeout(this.timer);
        this.stopped = new DOMException("the worker is stopping", "AbortError");
        for (const member of this.waiting.splice(0))
            member.reject(this.stopped);
    }
    /** Starts the batches that are full or due. Only a timer starts a partial batch, so packets that arrived together stay together. */
    advance(due) {
        while (this.running < this.concurrency && (due || this.waiting.length >= this.size)) {
            clearTimeout(this.timer);
            this.timer = undefined;
            due = false;
            void this.run(this.waiting.splice(0, this.nextSize()));
        }
        const [first] = this.waiting;
        if (first === undefined || this.timer !== undefined || this.running >= this.concurrency)
            return;
        this.timer = setTimeout(() => {
            this.timer = undefined;
            this.advance(this.waiting.length > 0);
        }, Math.max(first.arrivedAt + this.waitMs - performance.now(), 0));
    }
    nextSize() {
        if (this.singledOut.size === 0)
            return this.size;
        const at = this.waiting.slice(0, this.size).findIndex(({ packet }) => this.singledOut.has(packet.key));
        return at < 0 ? this.size : Math.max(at, 1);
    }
    async run(members) {
        this.running++;
        const now = performance.now();
        await new Promise((resolve) => {
            for (const { call, packet } of members) {
                call.limitFrom = now;
                call.sharesLimit = members.length > 1;
                call.onAbandon = () => {
                    if (call.sharesLimit && call.reason instanceof TimeLimitExceeded)
                        this.singleOut(packet, call.reason);
                    if (members.every((other) => other.call === call || other.call.ended))
                        resolve();
                };
            }
            void this.call(members).then(resolve);
        });
        this.running--;
        this.advance(false);
    }
    singleOut(packet, reason) {
        if (this.singledOut.size >= MAX_SINGLED_OUT)
            this.singledOut.clear();
        this.singledOut.add(packet.key);
        this.onWarning(`packet ${nameOf(packet)} runs again alone`, reason);
    }
    call(members) {
        return afterRenewals(() => members.some(({ call }) => call.awaitsRenewal), () => this.callNow(members));
    }
    /** Calls the handler. If a single packet may have caused an error, the batch is split and each half is tried again. */
    async callNow(all) {
        for (const { call, reject } of all)
            if (call.reason !== undefined)
                reject(call.reason);
        const members = all.filter(({ call }) => call.reason === undefined);
        if (members.length === 0)
            return;
        let results;
        try {
            for (const { packet } of members)
                packet.discardReply();
            results = checkResults(await this.handler(members.map(({ packet }) => packet)), members.length);
        }
        catch (error) {
            if (members.length === 1 || isRetry(error)) {
                for (const member of members)
                    this.fail(member, error);
            }
            else {
                await this.call(members.slice(0, members.length >> 1));
                await this.call(members.slice(members.length >> 1));
            }
            return;
        }
        const heeded = members.some(({ call }) => call.heeded); // the handler may have checked only one of the aborted packets
        members.forEach((member, i) => {
            const result = (heeded ? member.call.reason : undefined) ?? results?.[i];
            if (result instanceof Error)
                this.fail(member, result);
            else
                member.resolve(result);
        });
    }
    fail(member, error) {
        member.reject(error);
        if (isHold(error))
            for (const other of this.waiting.splice(0))
                other.reject(error);
    }
}
function checkResults(results, count) {
    if (results === undefined)
        return undefined;
    if (Array.isArray(results) && results.length === count)
        return results;
    throw new TypeError(`the handler got ${count} packets: return an array with one result for each, or nothing`);
}
