import type { WaystationError } from "../errors.js";
import type { Call } from "./call.js";
import type { Delivery } from "./delivery.js";
import { type LeaseRef, type Settlement } from "./messages.js";
import { LeaseLost } from "./outcomes.js";
import type { Progress } from "./progress.js";
/** The worker's state for one repository. */
export declare class Lane implements LeaseRef {
    readonly repo: string;
    /** The token of the repository's newest lease. */
    token: number;
    queue: Delivery[];
    /** The highest sequence of all packets that were queued. */
    highestSequence: number;
    /** The running handler call. Its packets come before those in `queue`. */
    call: Call | undefined;
    /** The unanswered settlements, in the order in which their packets finished. */
    settlements: Settlement[];
    /** Whether the node may refuse an effect of the settlements, and with it the state that the next packet would get. */
    awaitsAnswers: boolean;
    resendAt: number;
    /** Where `Progress` lists the lease as started, or 0. */
    cell: number;
    /** Whether a packet of the current lease has failed. */
    failed: boolean;
    /** Whether the lease has expired or was revoked. */
    lost: boolean;
    /** True if the lease was given up on an earlier stream. If the lease is still valid, the node delivers its packets again. */
    mayRegain: boolean;
    /** The token of a lease whose packets must not start, because a handler has paused the whole group. */
    heldToken: number;
    leaseMs: number;
    /** After this time, packets may not start until the node confirms a renewal. */
    validUntil: number;
    /** For how long the event loop has run since the first third of the lease has passed, and its renewal became due. */
    unconfirmedMs: number;
    renewAt: number;
    /** The send times of the unanswered renewals. */
    renewalsSent: number[];
    /** For how long the node has refused renewals on this stream. A late answer is no refusal: it may be queued behind deliveries. */
    refusedMs: number | undefined;
    /** Resolves when all calls of `extendLease` are answered. */
    extending: Promise<void> | undefined;
    /** Whether the repository is queued for a free handler, and since when. */
    runnable: boolean;
    waitingSince: number;
    /** How many packets of the newest lease are finished, and how long their handlers took in total. */
    handled: number;
    handlerMs: number;
    /** The repository's state under a lease, after its done packets up to `sequence`. The node sends it only with a lease's first packet. */
    carried: {
        token: number;
        sequence: number;
        state: Uint8Array;
    } | undefined;
    constructor(repo: string);
    /**
     * Returns the state before a packet. It is unknown if the lease's earlier packets ran in a lane that was dropped since, or in
     * another process with the same worker id.
     */
    stateBefore(packet: Delivery): Uint8Array | undefined;
    canStart(now: number): boolean;
    /** Whether the lease can be returned to the node. All its settlements must be answered first. */
    get canBeReturned(): boolean;
    /** Records that the node has confirmed the lease until a time. */
    extend(until: number): void;
    isStale(delivery: Delivery): boolean;
    /** Reports whether this packet of the newest lease is queued, running, being settled, or already part of the state. */
    contains(sequence: number): boolean;
}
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
export declare class Ledger {
    private readonly onExpired?;
    readonly progress?: Progress | undefined;
    readonly lanes: Map<string, Lane>;
    /** The repositories with unsent settlements. */
    readonly unsent: Set<Lane>;
    /** The number of settlements that the node has not answered. */
    unanswered: number;
    /** For each repository, the token of the newest lease that has ended on this stream. Late packets of that lease must not run. */
    private readonly endedGrants;
    private wallOffsetMs;
    /** `onExpired` is called when the lease of a running handler expires. It is not called for a revoked lease. */
    constructor(onExpired?: ((repo: string, reason: LeaseLost) => void) | undefined, progress?: Progress | undefined);
    /** Queues a delivery that was granted `ageMs` ago, and returns its lane. Returns undefined for a stale or duplicate delivery. */
    deliver(delivery: Delivery, now: number, ageMs: number): Lane | undefined;
    private beginGrant;
    /** Records a packet's settlement. A failure under a stale lease is not sent, because the node has already taken the packet back. */
    settle(lane: Lane, delivery: Delivery, settlement: Settlement): void;
    /**
     * Records the settlements of a call in a stateful group, which take effect together. `list` has one for each of the call's first
     * packets, and only the last may be a failure. Otherwise the last carries the state.
     */
    settleTogether(lane: Lane, call: Call, list: Settlement[]): void;
    /** Processes the answer to a settlement, and returns the settlement if the answer is final. */
    onSettled(repo: string, sequence: number, error: WaystationError | undefined, now: number): Settlement | undefined;
    /** Returns the lanes whose renewal is due, and records those renewals as sent. */
    takeDueRenewals(now: number): Lane[];
    /** Processes the answer to a renewal. If the lease was extended, returns the time at which the renewal was sent. */
    onRenewed(lane: Lane, token: number, error: WaystationError | undefined, now: number): number | undefined;
    /** Ends a lease that the node has revoked. The revocation may arrive before the lease's packets. */
    revoke({ repo, token }: LeaseRef, error: WaystationError, now: number): void;
    /**
     * Takes the wall clock minus the monotonic clock. The latter stops while a machine is suspended. So if the difference has
     * jumped, the leases have that much less time left, and are renewed at once.
     */
    compareClocks(wallOffsetMs: number): void;
    /** Counts a tick of `ms`, and ends the leases that would expire before the next tick. Reports whether any lease ended. */
    age(ms: number, now: number): boolean;
    /** Reports whether renewals have failed for so long that the worker should try another node before the lease expires. */
    renewalOverdue(): boolean;
    /** Drops the queued packets of a lane, and aborts its handler. */
    lose(lane: Lane, reason: Error): void;
    private abort;
    /** Forgets a lease, because the node is taking its packets back. */
    giveBack(lane: Lane): void;
    /** Schedules all unanswered settlements and all renewals for sending on the new stream. */
    onReconnect(): void;
    dropIfUnused(lane: Lane): void;
    private endGrant;
    private markEnded;
}
