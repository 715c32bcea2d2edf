"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Call = void 0;
/** One call of a handler. It covers one packet, or consecutive packets of one repository. */
class Call {
    packets;
    startedAt;
    breakerGeneration;
    limitFrom;
    /** Why the handler should stop. */
    reason;
    /** Whether the call's outcome is decided. An abandoned handler may still be running, but can no longer change the outcome. */
    ended = false;
    /** Is called if the worker stops waiting for the handler. */
    onAbandon;
    /** Created on first use, because creating an AbortController is slower than all other work for a packet. */
    controller;
    /** @param limitFrom When the time limit starts to count. */
    constructor(packets, startedAt, breakerGeneration, limitFrom = startedAt) {
        this.packets = packets;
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
    abort(reason) {
        this.reason ??= reason;
        this.controller?.abort(this.reason);
    }
}
exports.Call = Call;
