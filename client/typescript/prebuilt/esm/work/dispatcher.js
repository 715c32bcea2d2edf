import { Breaker } from "./breaker.js";
import { Call } from "./call.js";
import { Outcome } from "./messages.js";
import { nameOf } from "./name.js";
import { isDead, isHold, isRetry, isTenantHold, LeaseLost, TimeLimitExceeded } from "./outcomes.js";
import { ReadAhead } from "./readahead.js";
import { doneSettlement, failedSettlement, releaseSettlement } from "./settlement.js";
import { State } from "./state.js";
/** How long a lease waits for a free handler before it is returned. */
const MAX_WAIT_MS = 1000;
/** After this many consecutive packets of one repository, the other waiting repositories get their turn. */
const PACKETS_PER_TURN = 32;
/** After a handler pauses the group, packets that arrive within this time are given back. Other partitions learn of the pause late. */
const HOLD_SPREAD_MS = 250;
/** Starts handler calls for the repositories that have leased packets, and turns the calls' outcomes into settlements. */
export class Dispatcher {
    config;
    ledger;
    runner;
    host;
    readAhead;
    breaker;
    /** The number of handler calls whose settlements have not been recorded yet. */
    running = 0;
    /** If true, no further handler calls start. */
    draining = false;
    /** Whether a signal has stopped the worker. The same signal may have killed the handlers' subprocesses. */
    signalled = false;
    /** Whether the node accepts returned leases. */
    canReturn = false;
    runnable = [];
    holdSpreadsUntil = 0;
    pumping = false;
    /** The latest reading of the clock. */
    now = 0;
    constructor(config, ledger, runner, host) {
        this.config = config;
        this.ledger = ledger;
        this.runner = runner;
        this.host = host;
        this.readAhead = new ReadAhead(config, ledger);
        if (config.breaker === undefined)
            return;
        this.breaker = new Breaker(config.breaker, (state, error) => {
            this.readAhead.startSlowly();
            config.breaker?.onChange(state, error);
        });
    }
    deliver(delivery, now, ageMs) {
        const lane = this.ledger.deliver(delivery, now, ageMs);
        if (lane === undefined)
            return;
        if (now < this.holdSpreadsUntil)
            lane.heldToken = lane.token;
        this.schedule(lane, now);
    }
    schedule(lane, now, first = false) {
        if (lane.runnable || lane.call !== undefined || lane.queue.length === 0)
            return;
        lane.runnable = true;
        lane.waitingSince = now;
        if (first || lane.queue[0]?.startsFirst === true)
            this.runnable.unshift(lane);
        else
            this.runnable.push(lane);
    }
    /** Starts as many calls as the limits allow. A handler that returns at once is finished within this loop. */
    pump(now) {
        this.now = now;
        if (this.pumping)
            return;
        this.releaseIfDraining();
        this.pumping = true;
        try {
            while (this.runnable.length > 0 && this.mayStart()) {
                const lane = this.runnable.shift();
                lane.runnable = false;
                if (!lane.canStart(this.readClocks()))
                    continue; // the lane is scheduled again when its lease is renewed, or its effects are answered
                if (this.mustRelease(lane))
                    this.release(lane);
                else
                    this.start(lane);
            }
        }
        finally {
            this.pumping = false;
        }
    }
    mayStart() {
        if (this.draining || this.running >= this.readAhead.handlerLimit)
            return false;
        return (this.breaker?.allows(this.now) ?? true) && this.host.hasTime(this.now);
    }
    /** Returns the time to compare with a lease's end. If the machine was suspended, the leases are shortened first. */
    readClocks() {
        const now = performance.now();
        this.ledger.compareClocks(Date.now() - now);
        return now;
    }
    /** Reports whether to give back a lease's remaining packets: the group is paused, the state is unknown, or an oversized lease is too slow. */
    mustRelease(lane) {
        if (lane.heldToken === lane.token)
            return true;
        const next = lane.queue[0];
        if (next.stateFollows && lane.stateBefore(next) === undefined)
            return true;
        return this.config.largeLeases && lane.handled >= this.config.maxBatch && lane.handlerMs > MAX_WAIT_MS;
    }
    /** Gives back the unstarted packets with settlements, so that the drain waits for the answers. */
    releaseIfDraining() {
        if (!this.draining)
            return;
        for (const lane of this.ledger.lanes.values())
            if (lane.call === undefined)
                this.release(lane);
    }
    release(lane) {
        const [first] = lane.queue;
        if (first !== undefined)
            this.ledger.settle(lane, first, releaseSettlement(first, false));
    }
    start(lane) {
        const packets = this.config.callSize === 1 ? [lane.queue.shift()] : lane.queue.splice(0, this.config.callSize);
        const call = new Call(packets, () => this.readClocks() < lane.validUntil, this.now, this.breaker?.generation ?? 0);
        const state = lane.stateBefore(call.packets[0]);
        if (state !== undefined)
            call.state = new State(state);
        for (const packet of call.packets)
            packet.join(call);
        lane.call = call;
        call.progress = this.ledger.progress;
        call.cell = lane.cell = call.progress?.add(lane, lane.cell) ?? 0;
        this.running++;
        this.breaker?.onStart();
        let value;
        try {
            value = this.runner(call);
        }
        catch (error) {
            this.end(lane, call, true, error);
            return;
        }
        if (typeof value?.then !== "function") {
            this.end(lane, call, value instanceof Error, value);
            return;
        }
        Promise.resolve(value).then((result) => this.end(lane, call, result instanceof Error, result), (error) => this.end(lane, call, true, error));
        this.now = performance.now(); // the handler may have blocked before its first await
    }
    /** Decides a call's outcome. `value` is the error if the call has failed. */
    end(lane, call, failed, value) {
        if (call.ended)
            return;
        if (!failed && call.heeded && call.packets.some((packet) => !packet.finished)) {
            failed = true;
            value = call.reason;
        }
        if (!failed && !call.packets[0].finished)
            call.packets[0].done(value);
        call.ended = true;
        if (failed && isHold(value))
            this.onHold(value.afterMs);
        let pending;
        for (const packet of call.packets) {
            const flushed = packet.flushOutput(); // the node refuses output after the settlement
            const checked = packet.checkTimers();
            if (flushed !== undefined)
                (pending ??= []).push(flushed);
            if (checked !== undefined)
                (pending ??= []).push(checked);
        }
        if (pending === undefined)
            this.finish(lane, call, failed, value);
        else
            void Promise.all(pending).then(() => this.finish(lane, call, failed, value));
    }
    finish(lane, call, failed, error) {
        const now = performance.now();
        const { packets } = call;
        const interrupted = failed && this.isInterrupted(call, error);
        let settled = 0;
        let succeeded = true;
        let holdTenantMs = 0;
        let list = [];
        lane.call = undefined;
        if (!failed)
            this.breaker?.onSuccess(call.breakerGeneration, packets[0].tenant);
        else if (interrupted || isHold(error) || isTenantHold(error))
            this.breaker?.onIgnored(call.breakerGeneration);
        else
            holdTenantMs = this.breaker?.onError(call.breakerGeneration, packets[0].tenant, error, now) ?? 0;
        for (const packet of packets) {
            // If the handler throws after marking all packets as done, the last packet fails.
            const fails = failed && (!packet.finished || settled === packets.length - 1);
            if (fails && interrupted && !(call.reason instanceof LeaseLost))
                list.push(releaseSettlement(packet, true));
            if (fails ? interrupted : !packet.finished)
                break;
            const settlement = fails ? failedSettlement(packet, error, holdTenantMs) : doneSettlement(packet);
            list.push(settlement);
            settled++;
            if (fails && !isDead(error) && !isRetry(error))
                this.config.onWarning(`packet ${nameOf(packet)} has failed`, error);
            if (!(succeeded = settlement.outcome === Outcome.Done))
                break;
        }
        if (call.state === undefined) {
            for (let i = 0; i < list.length; i++)
                this.ledger.settle(lane, packets[i], list[i]);
        }
        else {
            // The state of a failed call must not be stored, so none of its packets is done, even if no failure is sent.
            if (failed && list.at(-1)?.outcome === Outcome.Done)
                [list, settled] = [[], 0];
            this.ledger.settleTogether(lane, call, list);
        }
        if (!lane.isStale(packets[0])) {
            if (settled < packets.length && !lane.failed)
                lane.queue.unshift(...packets.slice(settled));
            lane.handled += settled;
            lane.handlerMs += now - call.startedAt;
        }
        this.running--;
        this.readAhead.record((now - call.startedAt) / Math.max(settled, 1), succeeded && !failed);
        this.schedule(lane, now, this.config.callSize === 1 && lane.handled % PACKETS_PER_TURN !== 0);
        this.ledger.dropIfUnused(lane);
        this.host.wake();
        this.pump(now);
    }
    /** Reports whether a call failed through no known fault of its packet, as when the worker stops. The attempt then does not count. */
    isInterrupted(call, error) {
        if (call.reason instanceof LeaseLost)
            return true;
        if (call.reason !== undefined)
            return call.sharesLimit || !(call.reason instanceof TimeLimitExceeded);
        if (!this.draining)
            return false;
        if (this.signalled && !isRetry(error) && !isDead(error))
            return true;
        // Also check the signal that was passed to `work`. Handlers often use it, and it aborts earlier than `packet.signal`.
        const { signal } = this.config;
        return (signal?.aborted === true && error === signal.reason) || error?.name === "AbortError";
    }
    onHold(afterMs) {
        const spreadMs = afterMs > 0 ? Math.min(afterMs, HOLD_SPREAD_MS) : HOLD_SPREAD_MS;
        this.holdSpreadsUntil = Math.max(this.holdSpreadsUntil, performance.now() + spreadMs);
        for (const lane of this.ledger.lanes.values())
            lane.heldToken = lane.token;
    }
    /** Abandons the calls that have reached the time limit, or that do not return although their lease was revoked. */
    enforceTimeLimit(now) {
        const { timeLimitMs, drainTimeoutMs } = this.config;
        for (const lane of this.ledger.lanes.values()) {
            const { call } = lane;
            if (call === undefined || call.ended)
                continue;
            if (now - call.limitFrom >= timeLimitMs) {
                this.abandon(lane, new TimeLimitExceeded(timeLimitMs));
            }
            else if (call.reason !== undefined && now - call.revokedAt >= Math.max(lane.leaseMs, drainTimeoutMs)) {
                this.config.onWarning(`packet ${nameOf(call.packets[0])} was cancelled, but its handler does not return`, call.reason);
                this.abandon(lane, call.reason);
            }
        }
    }
    /** Aborts a lane's call. The call stops counting against the concurrency, even if the handler never returns. */
    abandon(lane, reason) {
        const { call } = lane;
        if (call === undefined || call.ended)
            return;
        call.abort(reason);
        call.onAbandon?.();
        this.end(lane, call, true, reason);
    }
    /** Removes and returns the unstarted leases to give back, such as those that waited too long. If `all` is true, none is kept. */
    takeReturns(now, all) {
        const returns = [];
        if (!this.canReturn || this.draining)
            return returns;
        for (const lane of this.ledger.lanes.values()) {
            const waitsInVain = lane.runnable && now - lane.waitingSince >= MAX_WAIT_MS;
            if (!(all || waitsInVain) || !lane.canBeReturned)
                continue;
            returns.push(lane);
            this.ledger.giveBack(lane);
        }
        if (returns.length === 0)
            return returns;
        this.readAhead.stalled = true;
        this.runnable = this.runnable.filter((lane) => (lane.runnable = lane.queue.length > 0));
        return returns;
    }
}
