"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Call = void 0;
exports.afterRenewals = afterRenewals;
const timing_js_1 = require("../timing.js");
const RECHECK_MS = 10;
/** Starts a handler that was delayed, as soon as no lease is in doubt. `start` must skip the calls that were aborted meanwhile. */
async function afterRenewals(inDoubt, start) {
    while (inDoubt())
        await (0, timing_js_1.sleep)(RECHECK_MS);
    return await start();
}
/** One call of a handler. It covers one packet, or consecutive packets of one repository. */
class Call {
    packets;
    leaseIsValid;
    startedAt;
    breakerGeneration;
    limitFrom;
    /** Why the handler should stop. */
    reason;
    /** Whether the call's outcome is decided. An abandoned handler may still be running, but can no longer change the outcome. */
    ended = false;
    /** When the node revoked the call's lease. */
    revokedAt = Infinity;
    /** Whether the handler has taken the packet's signal. */
    watched = false;
    /** Whether packets of other repositories share the time limit, so that reaching it does not show a fault of this packet. */
    sharesLimit = false;
    /** The repository's state, in a stateful group. */
    state;
    /** Is called if the worker stops waiting for the handler. */
    onAbandon;
    /** What the worker's pulses report, and the lease's place in it. */
    progress;
    cell = 0;
    /** Created on first use, because creating an AbortController is slower than all other work for a packet. */
    controller;
    /** @param limitFrom When the time limit starts to count. */
    constructor(packets, leaseIsValid, startedAt, breakerGeneration, limitFrom = startedAt) {
        this.packets = packets;
        this.leaseIsValid = leaseIsValid;
        this.startedAt = startedAt;
        this.breakerGeneration = breakerGeneration;
        this.limitFrom = limitFrom;
    }
    get signal() {
        this.controller ??= new AbortController();
        if (this.reason !== undefined)
            this.controller.abort(this.reason);
        return this.controller.signal;
    }
    /** Whether the handler may know of an abort, so that its return does not show that it has finished. */
    get heeded() {
        return this.watched && this.reason !== undefined;
    }
    /** Whether the handler must not start yet, because the lease may have expired. The answer to a renewal ends this, or an abort. */
    get awaitsRenewal() {
        return this.reason === undefined && !this.leaseIsValid();
    }
    /** Calls a handler that works only for this call's lease. */
    run(handler, input) {
        return this.progress === undefined ? handler(input) : this.progress.run(this.cell, this.packets[0], handler, input);
    }
    abort(reason) {
        this.reason ??= reason;
        this.controller?.abort(this.reason);
    }
}
exports.Call = Call;
