import { hasEffects, Outcome } from "./messages.js";
import { LeaseLost } from "./outcomes.js";
/** The worker's state for one repository. */
export class Lane {
    repo;
    /** The token of the repository's newest lease. */
    token = 0;
    queue = [];
    /** The highest sequence of all packets that were queued. */
    highestSequence = 0;
    /** The running handler call. Its packets come before those in `queue`. */
    call;
    /** The unanswered settlements, in the order in which their packets finished. */
    settlements = [];
    /** Whether the node may refuse an effect of the settlements, and with it the state that the next packet would get. */
    awaitsAnswers = false;
    resendAt = 0;
    /** Where `Progress` lists the lease as started, or 0. */
    cell = 0;
    /** Whether a packet of the current lease has failed. */
    failed = false;
    /** Whether the lease has expired or was revoked. */
    lost = false;
    /** True if the lease was given up on an earlier stream. If the lease is still valid, the node delivers its packets again. */
    mayRegain = false;
    /** The token of a lease whose packets must not start, because a handler has paused the whole group. */
    heldToken = 0;
    leaseMs = 0;
    /** After this time, packets may not start until the node confirms a renewal. */
    validUntil = 0;
    /** For how long the event loop has run since the first third of the lease has passed, and its renewal became due. */
    unconfirmedMs = 0;
    renewAt = 0;
    /** The send times of the unanswered renewals. */
    renewalsSent = [];
    /** For how long the node has refused renewals on this stream. A late answer is no refusal: it may be queued behind deliveries. */
    refusedMs;
    /** Resolves when all calls of `extendLease` are answered. */
    extending;
    /** Whether the repository is queued for a free handler, and since when. */
    runnable = false;
    waitingSince = 0;
    /** How many packets of the newest lease are finished, and how long their handlers took in total. */
    handled = 0;
    handlerMs = 0;
    /** The repository's state under a lease, after its done packets up to `sequence`. The node sends it only with a lease's first packet. */
    carried;
    constructor(repo) {
        this.repo = repo;
    }
    /**
     * Returns the state before a packet. It is unknown if the lease's earlier packets ran in a lane that was dropped since, or in
     * another process with the same worker id.
     */
    stateBefore(packet) {
        return packet.stateFollows && this.carried?.token === packet.leaseToken ? this.carried.state : packet.storedState;
    }
    canStart(now) {
        return this.call === undefined && this.queue.length > 0 && now < this.validUntil && !this.awaitsAnswers;
    }
    /** Whether the lease can be returned to the node. All its settlements must be answered first. */
    get canBeReturned() {
        return this.call === undefined && this.settlements.length === 0 && this.queue.length > 0;
    }
    /** Records that the node has confirmed the lease until a time. */
    extend(until) {
        if (until <= this.validUntil)
            return;
        this.unconfirmedMs = Math.max(this.unconfirmedMs - (until - this.validUntil), 0);
        this.validUntil = until;
    }
    isStale(delivery) {
        return this.lost || delivery.leaseToken !== this.token;
    }
    /** Reports whether this packet of the newest lease is queued, running, being settled, or already part of the state. */
    contains(sequence) {
        if (sequence > this.highestSequence)
            return false;
        if (this.carried?.token === this.token && sequence <= this.carried.sequence)
            return true;
        for (const queued of this.queue)
            if (queued.sequence === sequence)
                return true;
        for (const s of this.settlements)
            if (s.sequence === sequence && s.token === this.token)
                return true;
        return this.call?.packets.some((p) => p.sequence === sequence && p.leaseToken === this.token) ?? false;
    }
}
const MAX_ENDED_GRANTS = 1 << 16;
const MIN_RESEND_DELAY_MS = 5;
/** The smallest jump of the wall clock that counts as a suspension of the machine. */
const MIN_CLOCK_JUMP_MS = 500;
/** How long renewals may be refused before another node is tried. It is longer than a leader election. */
const RENEWAL_PATIENCE_MS = 2500;
/** The longest time for which a handler continues after its worker could not renew the lease in time. */
const MAX_TIME_TO_ASK_MS = 5000;
/**
 * Tracks what a worker holds: leases, their deliveries, and unanswered settlements. It has no clock and no IO; times
 * are milliseconds on the caller's monotonic clock. Its rules:
 *
 * - A grant is one lease with its packets. A repository's packets run one at a time, in the order of delivery.
 * - A failure ends its grant. The remaining packets are dropped, and the node grants them again.
 * - After a reconnect, a grant may arrive again. Only unknown packets are added, so no packet runs twice.
 * - A lease is valid for its length from the moment when its last confirmed renewal was sent. After that time no packet
 *   starts, and the running handler is aborted.
 * - The node renews the leases while the event loop is blocked. So a worker that could not run gets a short time to ask,
 *   before it aborts the handler.
 */
export class Ledger {
    onExpired;
    progress;
    lanes = new Map();
    /** The repositories with unsent settlements. */
    unsent = new Set();
    /** The number of settlements that the node has not answered. */
    unanswered = 0;
    /** For each repository, the token of the newest lease that has ended on this stream. Late packets of that lease must not run. */
    endedGrants = new Map();
    wallOffsetMs = 0;
    /** `onExpired` is called when the lease of a running handler expires. It is not called for a revoked lease. */
    constructor(onExpired, progress) {
        this.onExpired = onExpired;
        this.progress = progress;
    }
    /** Queues a delivery that was granted `ageMs` ago, and returns its lane. Returns undefined for a stale or duplicate delivery. */
    deliver(delivery, now, ageMs) {
        const token = delivery.leaseToken;
        if (token <= (this.endedGrants.get(delivery.repo) ?? 0))
            return undefined;
        let lane = this.lanes.get(delivery.repo);
        if (lane === undefined)
            this.lanes.set(delivery.repo, (lane = new Lane(delivery.repo)));
        if (token < lane.token)
            return undefined;
        if (token > lane.token || lane.mayRegain)
            this.beginGrant(lane, delivery, now, ageMs);
        if (lane.failed || lane.lost || lane.contains(delivery.sequence))
            return undefined;
        lane.queue.push(delivery);
        lane.highestSequence = Math.max(lane.highestSequence, delivery.sequence);
        return lane;
    }
    beginGrant(lane, delivery, now, ageMs) {
        if (delivery.leaseToken > lane.token) {
            // An error records a stack trace, which costs more than handling several packets. So create it only if a handler runs.
            if (lane.call !== undefined)
                this.abort(lane, new LeaseLost("the node has granted a newer lease"));
            lane.queue.length = 0;
            lane.token = delivery.leaseToken;
            lane.failed = false;
            lane.handled = lane.handlerMs = 0;
        }
        lane.lost = lane.mayRegain = false;
        lane.leaseMs = delivery.leaseMs;
        lane.renewalsSent.length = 0;
        lane.refusedMs = undefined;
        const late = ageMs >= lane.leaseMs / 3; // a late grant needs a renewal first, because another worker may have the repository by now
        lane.validUntil = late ? 0 : now - ageMs + lane.leaseMs;
        lane.unconfirmedMs = 0;
        lane.renewAt = late || delivery.redelivered ? now : now - ageMs + lane.leaseMs / 3;
    }
    /** Records a packet's settlement. A failure under a stale lease is not sent, because the node has already taken the packet back. */
    settle(lane, delivery, settlement) {
        if (settlement.outcome !== Outcome.Done) {
            if (lane.isStale(delivery))
                return;
            lane.failed = true;
            this.endGrant(lane);
        }
        // "Done" is sent even under a stale lease. If the lease is in fact valid, that avoids a second run.
        lane.settlements.push(settlement);
        if (settlement.next !== undefined || settlement.cancelTimers !== undefined) {
            lane.awaitsAnswers ||= delivery.stateFollows || delivery.storedState !== undefined;
        }
        this.unanswered++;
        this.unsent.add(lane);
    }
    /**
     * Records the settlements of a call in a stateful group, which take effect together. `list` has one for each of the call's first
     * packets, and only the last may be a failure. Otherwise the last carries the state.
     */
    settleTogether(lane, call, list) {
        const last = list.at(-1);
        if (last === undefined)
            return;
        if (last.outcome === Outcome.Done) {
            last.state = call.state.changed;
            lane.carried = { token: last.token, sequence: last.sequence, state: call.state.current };
        }
        else if (lane.isStale(call.packets[0])) {
            return; // the failure is not sent, so the earlier packets would be joined to whatever follows them instead
        }
        list.forEach((settlement, i) => {
            settlement.withFollowing = settlement !== last;
            this.settle(lane, call.packets[i], settlement);
        });
    }
    /** Processes the answer to a settlement, and returns the settlement if the answer is final. */
    onSettled(repo, sequence, error, now) {
        const lane = this.lanes.get(repo);
        if (lane === undefined)
            return undefined;
        const at = lane.settlements.findIndex((s) => s.sent && s.sequence === sequence);
        const settlement = lane.settlements[at];
        if (settlement === undefined)
            return undefined;
        if (error !== undefined) {
            const failed = failIfNextRefused(settlement, error);
            if (!error.retriable && settlement.token === lane.token)
                this.lose(lane, LeaseLost.from(error));
            if (failed || error.retriable) {
                settlement.sent = false;
                lane.resendAt = Math.max(lane.resendAt, now + Math.max(error.retryAfterMs, MIN_RESEND_DELAY_MS));
                this.unsent.add(lane);
                return undefined;
            }
        }
        if (at === 0)
            lane.settlements.shift();
        else
            lane.settlements.splice(at, 1);
        if (lane.settlements.length === 0)
            lane.awaitsAnswers = false;
        this.unanswered--;
        this.dropIfUnused(lane);
        return settlement;
    }
    /** Returns the lanes whose renewal is due, and records those renewals as sent. */
    takeDueRenewals(now) {
        const due = [];
        for (const lane of this.lanes.values()) {
            if (lane.lost || now < lane.renewAt || (lane.failed && lane.settlements.length === 0))
                continue;
            lane.renewalsSent.push(now);
            lane.renewAt = now + lane.leaseMs / 3;
            due.push(lane);
        }
        return due;
    }
    /** Processes the answer to a renewal. If the lease was extended, returns the time at which the renewal was sent. */
    onRenewed(lane, token, error, now) {
        const sentAt = token === lane.token ? lane.renewalsSent.shift() : undefined;
        if (sentAt === undefined)
            return undefined;
        this.dropIfUnused(lane);
        if (error === undefined) {
            lane.refusedMs = undefined;
            lane.extend(sentAt + lane.leaseMs);
            return sentAt;
        }
        lane.refusedMs ??= now - sentAt;
        if (error.retriable)
            lane.renewAt = Math.min(lane.renewAt, now + Math.max(error.retryAfterMs, MIN_RESEND_DELAY_MS));
        else
            this.lose(lane, LeaseLost.from(error));
        return undefined;
    }
    /** Ends a lease that the node has revoked. The revocation may arrive before the lease's packets. */
    revoke({ repo, token }, error, now) {
        const lane = this.lanes.get(repo);
        if (lane?.call !== undefined && token >= lane.call.packets[0].leaseToken)
            lane.call.revokedAt = Math.min(lane.call.revokedAt, now);
        if (lane !== undefined && token >= lane.token)
            this.lose(lane, LeaseLost.from(error));
        this.markEnded(repo, token);
    }
    /**
     * Takes the wall clock minus the monotonic clock. The latter stops while a machine is suspended. So if the difference has
     * jumped, the leases have that much less time left, and are renewed at once.
     */
    compareClocks(wallOffsetMs) {
        const jumpMs = wallOffsetMs - this.wallOffsetMs;
        this.wallOffsetMs = wallOffsetMs;
        if (jumpMs < MIN_CLOCK_JUMP_MS)
            return;
        for (const lane of this.lanes.values()) {
            lane.validUntil -= jumpMs;
            lane.renewAt = 0;
            lane.renewalsSent = lane.renewalsSent.map((sentAt) => sentAt - jumpMs);
        }
    }
    /** Counts a tick of `ms`, and ends the leases that would expire before the next tick. Reports whether any lease ended. */
    age(ms, now) {
        let expired = false;
        for (const lane of this.lanes.values()) {
            if (lane.refusedMs !== undefined)
                lane.refusedMs += ms;
            const leftMs = lane.validUntil - now;
            if (leftMs < (lane.leaseMs * 2) / 3)
                lane.unconfirmedMs += ms;
            // Packets that have not started do no harm, so they wait longer for an answer that is queued behind deliveries.
            const timeToAskMs = lane.call === undefined ? lane.leaseMs : Math.min(lane.leaseMs / 2, MAX_TIME_TO_ASK_MS);
            if (!lane.lost && leftMs <= ms && lane.unconfirmedMs >= timeToAskMs) {
                this.lose(lane, new LeaseLost(`no node has confirmed it for ${lane.leaseMs} ms`));
                expired = true;
            }
        }
        return expired;
    }
    /** Reports whether renewals have failed for so long that the worker should try another node before the lease expires. */
    renewalOverdue() {
        for (const { refusedMs = 0, leaseMs } of this.lanes.values()) {
            if (refusedMs > Math.max(Math.min(RENEWAL_PATIENCE_MS, leaseMs / 4), 1000))
                return true;
        }
        return false;
    }
    /** Drops the queued packets of a lane, and aborts its handler. */
    lose(lane, reason) {
        lane.lost = true;
        lane.mayRegain = false;
        this.endGrant(lane);
        this.abort(lane, reason);
        this.dropIfUnused(lane);
    }
    abort(lane, reason) {
        if (lane.call && !lane.call.reason && reason instanceof LeaseLost && !reason.revoked)
            this.onExpired?.(lane.repo, reason);
        lane.call?.abort(reason);
    }
    /** Forgets a lease, because the node is taking its packets back. */
    giveBack(lane) {
        this.endGrant(lane);
        this.dropIfUnused(lane);
    }
    /** Schedules all unanswered settlements and all renewals for sending on the new stream. */
    onReconnect() {
        this.endedGrants.clear(); // the node redelivers each open grant completely
        for (const lane of this.lanes.values()) {
            lane.mayRegain = lane.lost;
            lane.refusedMs = undefined;
            lane.renewalsSent.length = lane.renewAt = lane.resendAt = 0;
            for (const settlement of lane.settlements)
                settlement.sent = false;
            if (lane.settlements.length > 0)
                this.unsent.add(lane);
        }
    }
    dropIfUnused(lane) {
        if (lane.call !== undefined || lane.settlements.length > 0)
            return;
        // The packets of an extended lease may start without a renewal, so the node must not take them back.
        if (lane.cell !== 0 && (lane.extending === undefined || (lane.queue.length === 0 && lane.renewalsSent.length === 0))) {
            this.progress?.remove(lane.cell);
            lane.cell = 0;
        }
        if (lane.queue.length > 0)
            return;
        // Keep the lane until its renewals are answered. Otherwise more packets of this lease could recreate the lane, and
        // an old answer would be mistaken for the answer to a newer renewal.
        if (lane.renewalsSent.length > 0)
            return;
        if (this.lanes.get(lane.repo) === lane)
            this.lanes.delete(lane.repo);
    }
    endGrant(lane) {
        lane.queue.length = lane.renewalsSent.length = 0;
        lane.refusedMs = undefined;
        this.markEnded(lane.repo, lane.token);
    }
    markEnded(repo, token) {
        if (this.endedGrants.size >= MAX_ENDED_GRANTS)
            this.endedGrants.clear(); // limits memory use, and is safe because the node refuses stale tokens
        this.endedGrants.set(repo, Math.max(token, this.endedGrants.get(repo) ?? 0));
    }
}
/** Fails the attempt if the node permanently refuses a settlement's effects, such as its next packets. A later dead letter then shows the cause. */
function failIfNextRefused(settlement, error) {
    if (!hasEffects(settlement))
        return false;
    if (error.code !== "INVALID_ARGUMENT" && error.code !== "PERMISSION_DENIED")
        return false;
    settlement.outcome = Outcome.Retry;
    settlement.error = `publish next packets: ${error.message}`;
    settlement.next = settlement.result = settlement.cancelTimers = settlement.state = undefined;
    settlement.withFollowing = false;
    return true;
}
