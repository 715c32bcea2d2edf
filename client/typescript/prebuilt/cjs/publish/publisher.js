"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Publisher = void 0;
// The publishing pipeline
//
// The packets of a repository must be stored in order and exactly once, despite failures. Thousands of packets must be in flight, because
// each receipt waits for an fsync on a majority of the replicas. If one repository's packets are refused, other repositories must not wait.
//
//  1. The encoder checks and encodes the packet before the caller's publish call returns.
//  2. `push` counts the packet against the limit on unconfirmed packets, and appends it to its repository's queue, the lane (lane.ts).
//  3. `pump` runs after the caller's task has ended, so the packets of one task can share requests without a timer. The router chooses a
//     node for each ready lane. `pump` then gathers the packets for each node into requests (frames).
//  4. The sender posts a frame, and returns a result for each packet. Meanwhile the frame's lanes collect their next packets.
//  5. Each lane processes its results. Then `advance` starts the lane's next step: sending, backing off, or getting a new epoch.
//
// While packets wait, the timer for their deadlines keeps the process alive. So a program does not end normally until each packet is stored
// or has failed. An idle publisher has no timer and no request.
const errors_js_1 = require("../errors.js");
const level_js_1 = require("../net/level.js");
const timing_js_1 = require("../timing.js");
const lane_js_1 = require("./lane.js");
const producer_js_1 = require("./producer.js");
const sender_js_1 = require("./sender.js");
const window_js_1 = require("./window.js");
const MAX_REQUESTS_PER_NODE = 8;
const MAX_REQUESTS_PER_FAR_NODE = 32;
const FAR_ROUND_TRIP_MS = 10;
const MAX_FRAME_BYTES = 4 << 20;
/** A request that has reached one of these limits takes no more repositories, so that several requests can be in flight. */
const FULL_FRAME_PACKETS = 512;
const FULL_FRAME_BYTES = 1 << 20;
/** The longest back-off after failures other than overload. It is short because a new leader is elected within about a second. */
const MAX_RECONNECT_MS = 400;
const MAX_LANES = 1 << 16;
const NO_BYTES = new Uint8Array();
class RepoLane extends lane_js_1.Lane {
    repo;
    /** Whether the lane is waiting to send, sending or backing off. Whatever ends that activity must call `advance`. */
    busy = false;
    /** These are called whenever a packet of the lane is stored or fails. */
    waiters;
    partition = 0;
    layout = "";
    constructor(repo, epoch) {
        super(epoch, repo !== "");
        this.repo = repo;
    }
}
class Publisher {
    connection;
    window;
    producer;
    sender;
    timers;
    /** The send queue (lane) of each repository. An empty queue is kept, because it stores the repository's next packet number. */
    lanes = new Map();
    evictAt = MAX_LANES;
    active = new Set();
    ready = [];
    nodes = new Map();
    routerVersion = 0;
    pumping = false;
    requests = new AbortController();
    sweepAt = Infinity;
    cancelSweep;
    cancelExitWarning;
    constructor(connection, window, producer) {
        this.connection = connection;
        this.window = window;
        this.producer = new producer_js_1.Producer(connection, producer);
        this.sender = new sender_js_1.Sender(connection, this.producer.field);
        this.timers = new level_js_1.TimerSupport(connection);
    }
    /** Queues a packet. Later, either `resolve` or `reject` is called once. The signal must not have aborted yet. */
    push(packet, options, resolve, reject, index = 0) {
        const { repo, size, send } = packet;
        const checking = packet.timer ? this.timers.require({ signal: this.requests.signal, timeoutMs: Infinity }) : undefined;
        const bytes = checking ? Promise.all([packet.bytes, checking]).then(([encoded]) => encoded) : packet.bytes;
        // Each unordered packet is a repository of its own.
        const lane = packet.unordered ? new RepoLane("", 0) : this.laneOf(repo);
        const deadline = performance.now() + (options.timeoutMs ?? this.connection.timeoutMs);
        const entry = {
            repo, bytes: bytes instanceof Promise ? NO_BYTES : bytes, epoch: 0, position: 0, inFlight: false, maybeAccepted: false, ended: false,
            lane, serial: this.window.add(size), size, deadline, index, resolve, reject, send, unlisten: undefined,
        };
        lane.entries.push(entry);
        this.cancelExitWarning ??= this.connection.platform.warnAtExit(() => this.exitWarning());
        if (!this.cancelSweep || deadline < this.sweepAt)
            this.scheduleSweep(deadline);
        if (options.signal)
            entry.unlisten = (0, timing_js_1.onAbort)([options.signal], (reason) => this.withdraw(entry, reason));
        if (bytes instanceof Promise)
            this.awaitBytes(entry, bytes);
        if (!lane.busy)
            this.advance(lane);
        return entry;
    }
    /** Fails a packet immediately. If the packet was already sent, the node may still store it. */
    withdraw(entry, error) {
        if (entry.ended)
            return;
        this.finish(entry, undefined, error);
        entry.lane.withdrawn();
        if (!entry.lane.busy)
            this.advance(entry.lane);
        if (this.window.packets > 0)
            return;
        this.requests.abort(new Error("no packet waits for the answer any more"));
        this.requests = new AbortController();
    }
    /** Resolves when the packets that a repository has now are stored or have failed. */
    async flushRepo(repo, deadline, signal) {
        const lane = this.lanes.get(repo);
        if (lane === undefined)
            return;
        const late = new AbortController();
        const cancel = (0, timing_js_1.watchdog)(deadline - performance.now(), () => {
            const why = lane.refusal ? `: ${lane.refusal.detail || lane.refusal.code}` : "";
            late.abort((0, errors_js_1.errorOf)("UNAVAILABLE", `the packet for ${JSON.stringify(repo)} was not sent in time, because earlier packets have no receipts${why}`));
        });
        try {
            for (const entry of [...lane.entries])
                while (!entry.ended)
                    await (0, window_js_1.wait)((lane.waiters ??= new Set()), (done) => done, signal, late.signal);
        }
        finally {
            cancel();
        }
    }
    /** Fails all packets. */
    close() {
        for (const entry of this.waiting())
            this.withdraw(entry, unsentError(entry, "before the client was closed", "CLOSED"));
    }
    /** Holds a packet, and so the later packets of its repository, until it is compressed and may be sent. */
    awaitBytes(entry, encoded) {
        encoded.then((bytes) => {
            entry.bytes = bytes;
            if (!entry.lane.busy)
                this.advance(entry.lane);
        }, (error) => this.withdraw(entry, error));
    }
    laneOf(repo) {
        const known = this.lanes.get(repo);
        if (known)
            return known;
        if (this.lanes.size >= this.evictAt)
            this.evictIdleLanes();
        const lane = new RepoLane(repo, this.producer.epoch);
        this.lanes.set(repo, lane);
        return lane;
    }
    /** Forgets idle repositories. Their numbering must then restart in a higher epoch. Only a producer with a random name can pick epochs. */
    evictIdleLanes() {
        for (const [name, lane] of this.producer.stableName === undefined ? this.lanes : []) {
            if (this.active.has(lane))
                continue;
            this.producer.epoch = Math.max(this.producer.epoch, lane.epoch + 1);
            this.lanes.delete(name);
        }
        this.evictAt = this.lanes.size + MAX_LANES;
    }
    advance(lane) {
        const step = lane.step();
        lane.busy = step !== "nothing";
        if (lane.entries.length > 0)
            this.active.add(lane);
        else
            this.active.delete(lane);
        if (step === "epoch")
            this.nextEpoch(lane);
        if (step !== "send")
            return;
        this.ready.push(lane);
        this.schedulePump();
    }
    nextEpoch(lane) {
        const { producer } = this;
        if (producer.stableName === undefined || producer.epoch > lane.epoch || (lane.epoch < producer.lastEpoch && !lane.fenced)) {
            lane.startEpoch(Math.max(producer.epoch, lane.epoch + 1));
            this.advance(lane);
        }
        else if (lane.fenced && !producer.awaitsEpoch) {
            // The node knows a higher epoch of our producer name. This client has not requested that epoch, so another process uses the name.
            this.connection.platform.defer(() => this.fail(lane, producer.fencedError()));
        }
        else {
            producer.open(this.requests.signal).then(() => this.advance(lane), (error) => this.openFailed(lane, error));
        }
    }
    openFailed(lane, error) {
        if (error.code && !error.retriable) {
            this.fail(lane, error);
            return;
        }
        lane.failures++;
        lane.refusal = error;
        lane.askedMs = error.retryAfterMs || 0;
        this.backOff(lane);
    }
    fail(lane, error) {
        for (const entry of lane.entries)
            this.withdraw(entry, error);
        this.advance(lane);
    }
    backOff(lane) {
        const maxMs = lane.refusal?.code === "RESOURCE_EXHAUSTED" ? undefined : MAX_RECONNECT_MS;
        (0, timing_js_1.unref)(setTimeout(() => this.advance(lane), (0, timing_js_1.backoffMs)(Math.max(lane.failures, 1), lane.askedMs, maxMs)));
    }
    schedulePump() {
        if (this.pumping)
            return;
        this.pumping = true;
        this.connection.platform.defer(() => this.pump());
    }
    pump() {
        const measuring = this.connection.nodes.measure();
        if (measuring) {
            void measuring.then(() => this.pump());
            return;
        }
        const { router } = this.sender;
        let { ready } = this;
        this.ready = [];
        this.pumping = false;
        if (this.routerVersion !== router.version)
            ready = [...this.nodes.values()].flatMap((node) => node.queue.splice(0)).concat(ready);
        this.routerVersion = router.version;
        for (const lane of ready) {
            const address = router.addressFor(lane);
            if (!this.nodes.has(address))
                this.nodes.set(address, { queue: [], requests: 0 });
            this.nodes.get(address).queue.push(lane);
        }
        for (const [address, node] of this.nodes) {
            const far = this.connection.nodes.at(address).roundTripMs >= FAR_ROUND_TRIP_MS;
            while (node.queue.length > 0 && node.requests < (far ? MAX_REQUESTS_PER_FAR_NODE : MAX_REQUESTS_PER_NODE)) {
                const { frame, lanes } = this.gather(node.queue);
                if (frame.length === 0)
                    break;
                node.requests++;
                void this.sender.send(address, frame, this.requests.signal).then((results) => {
                    node.requests--;
                    this.distribute(frame, lanes, results);
                });
            }
        }
    }
    /** Builds one request from the packets of the first repositories in a node's queue. */
    gather(queue) {
        const frame = [];
        const lanes = [];
        let bytes = 0;
        let taken = 0;
        for (; taken < queue.length && frame.length < FULL_FRAME_PACKETS && bytes < FULL_FRAME_BYTES; taken++) {
            const lane = queue[taken];
            if (lane.step() !== "send") {
                this.advance(lane); // the lane's packets were withdrawn while it was queued
                continue;
            }
            const size = lane.take(frame, this.sender.maxPackets, MAX_FRAME_BYTES - bytes);
            if (size === 0)
                break;
            bytes += size;
            lanes.push(lane);
        }
        queue.splice(0, taken);
        return { frame, lanes };
    }
    distribute(frame, lanes, results) {
        let at = 0;
        for (const lane of lanes) {
            at = lane.answer(frame, results, at, this.finish);
            if (lane.refusal)
                this.backOff(lane);
            else
                this.advance(lane);
        }
        this.schedulePump();
    }
    finish = (entry, receipt, error) => {
        entry.ended = true;
        entry.unlisten?.();
        this.window.remove(entry.serial, entry.size);
        entry.lane.waiters?.forEach((wake) => wake());
        if (receipt)
            entry.send?.stored(receipt);
        else
            entry.send?.failed(error);
        if (receipt)
            entry.resolve(receipt, entry.index);
        else
            entry.reject(error, entry);
        if (this.window.packets > 0)
            return;
        this.cancelSweep?.();
        this.cancelExitWarning?.();
        this.cancelSweep = this.cancelExitWarning = undefined;
    };
    scheduleSweep(deadline) {
        this.cancelSweep?.();
        this.sweepAt = deadline;
        this.cancelSweep = (0, timing_js_1.watchdog)(Math.min(Math.max(deadline - performance.now(), 20), 3_600_000), () => this.sweep());
    }
    sweep() {
        const now = performance.now();
        let next = Infinity;
        for (const entry of this.waiting()) {
            if (entry.deadline <= now)
                this.withdraw(entry, unsentError(entry, "in time"));
            else
                next = Math.min(next, entry.deadline);
        }
        if (this.window.packets > 0)
            this.scheduleSweep(next);
    }
    waiting() {
        return [...this.active].flatMap((lane) => lane.entries.filter((entry) => !entry.ended));
    }
    exitWarning() {
        const repos = [...new Set(this.waiting().map((entry) => JSON.stringify(entry.repo)))];
        const names = repos.slice(0, 5).join(", ") + (repos.length > 5 ? ` and ${repos.length - 5} more` : "");
        return `waystation: the process exits while ${this.window.packets} packets for ${names} have no receipt, and may be lost: await close() first`;
    }
}
exports.Publisher = Publisher;
/** Returns the error for an abandoned packet. The error says whether the packet may be stored, and why it was delayed. */
function unsentError(entry, when, code) {
    const { refusal } = entry.lane;
    const packet = `the packet for ${JSON.stringify(entry.repo)}`;
    const why = refusal ? `: ${refusal.detail || refusal.code}` : "";
    if (entry.inFlight || entry.maybeAccepted)
        return (0, errors_js_1.errorOf)("UNKNOWN", `${packet} got no receipt ${when}, but may be stored${why}`);
    code ??= refusal?.code === "RESOURCE_EXHAUSTED" ? refusal.code : "UNAVAILABLE";
    return (0, errors_js_1.errorOf)(code, `${packet} was not accepted ${when}${why}`, { retryAfterMs: refusal?.retryAfterMs ?? 0 });
}
