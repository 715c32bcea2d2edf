// A stateful group in memory, for tests. It uses the worker's own packets and settlements, and replaces only the node.
import { checkInteger, checkNumber, checkOptions } from "../check.js";
import { Compression } from "../compression.js";
import { invalid } from "../errors.js";
import { nodePlatform } from "../net/node-platform.js";
import { randomName } from "../wire/bytes.js";
import { splitJson } from "../wire/json.js";
import { checkRepo, MAX_TIMER_MS, PACKET_OPTIONS, readPacket, writePacket } from "../wire/packet.js";
import { Reader } from "../wire/reader.js";
import { Writer } from "../wire/writer.js";
import { Call } from "./call.js";
import { Delivery } from "./delivery.js";
import { Outcome } from "./messages.js";
import { isDead, isRetry } from "./outcomes.js";
import { doneSettlement, failedSettlement } from "./settlement.js";
import { parseState, State } from "./state.js";
const GROUP_OPTIONS = new Set(["now", "maxAttempts", "maxDepth"]);
const PUBLISH_OPTIONS = new Set(PACKET_OPTIONS);
const BACKOFF_MS = 1000;
const NO_BYTES = new Uint8Array();
class Repository {
    state = NO_BYTES;
    entered = [];
    waiting = [];
    timers = new Map();
    ids = new Set();
    cancel(timer) {
        this.timers.delete(timer);
        this.waiting = this.waiting.filter(({ fields }) => fields.timer !== timer);
    }
    enter(message, now) {
        const dueAt = now + message.fields.deliverAfterMs;
        const entered = { ...message, dueAt, sequence: this.entered.length + 1, acceptedAt: now, attempt: 1, checkpoint: NO_BYTES };
        this.entered.push(entered);
        this.waiting.push(entered);
    }
}
/**
 * A stateful group with one worker, whose clock moves only in `advance`. It needs no node.
 *
 * `publish` and `advance` call the handler for every packet that is due, including sends and fired timers. Await each call before
 * the next. A `Retry` waits at least a second. Any other error but `Dead` reaches the test, and the packet stays first in its repository.
 *
 * Filters, priorities, expiry, limits on rates and permissions are not simulated: use `temporaryNode` for those.
 */
export class SimulatedGroup {
    /** The dead letters, each with its error. */
    dead = [];
    #handler;
    #maxAttempts;
    #maxDepth;
    #repos = new Map();
    /** The repositories that may have packets or timers. */
    #busy = new Set();
    #now;
    constructor(handler, options = {}) {
        checkOptions(options, GROUP_OPTIONS);
        this.#handler = handler;
        this.#now = checkNumber("now", Number(options.now ?? Date.now()), 0, Infinity);
        this.#maxAttempts = checkInteger("maxAttempts", options.maxAttempts ?? 3, 1);
        this.#maxDepth = checkInteger("maxDepth", options.maxDepth ?? 16, 0, 0xffffffff);
    }
    /** The simulated time. */
    get now() {
        return new Date(this.#now);
    }
    /** Publishes a packet or sets a timer, and runs all packets that are due. */
    async publish(repo, body, given = {}) {
        const [content, options] = splitJson(body, given);
        checkOptions(options, PUBLISH_OPTIONS);
        checkRepo(repo, options.unordered);
        const writer = new Writer();
        writePacket(writer, options.unordered ? `${repo}~unordered-${randomName().padEnd(32, "0")}` : repo, content, options);
        this.#accept(this.#messageOf(writer.finish(), repo, 0));
        await this.advance(0);
    }
    /** Lets time pass. Timers fire and packets run in the order of their times. */
    async advance(ms) {
        const end = this.#now + Math.ceil(checkNumber("ms", ms, 0, Number.MAX_SAFE_INTEGER));
        for (let event; (event = this.#nextEvent()) && event.message.dueAt <= end;) {
            const { repo, message, timer } = event;
            this.#now = Math.max(this.#now, message.dueAt);
            if (timer === undefined) {
                await this.#run(repo, repo.waiting[0]);
            }
            else {
                repo.timers.delete(timer);
                repo.enter(message, this.#now);
            }
        }
        this.#now = end;
    }
    /** Returns a repository's state, which is empty if there is none. */
    state(repo) {
        return new Uint8Array(this.#repository(repo).state);
    }
    // eslint-disable-next-line @typescript-eslint/no-explicit-any -- the type of JSON.parse
    stateJson(repo, fallback) {
        return parseState(this.state(repo), fallback);
    }
    /** Returns the names and times of the timers that have not fired. */
    timers(repo) {
        return Object.fromEntries([...this.#repository(repo).timers].map(([name, { dueAt }]) => [name, new Date(dueAt)]));
    }
    /** Returns all packets that have entered a repository, in order. */
    packets(repo) {
        return this.#repository(repo).entered.map((entered) => this.#deliver(entered, undefined));
    }
    #repository(name) {
        const key = name.normalize("NFC");
        if (!this.#repos.has(key))
            this.#repos.set(key, new Repository());
        return this.#repos.get(key);
    }
    /** Returns the earliest timer, or first packet of a repository. In a tie, timers fire first. */
    #nextEvent() {
        for (const repo of this.#busy)
            if (repo.timers.size + repo.waiting.length === 0)
                this.#busy.delete(repo);
        const busy = [...this.#busy];
        const timers = busy.flatMap((repo) => [...repo.timers].map(([timer, message]) => ({ repo, message, timer })));
        const packets = busy.flatMap((repo) => repo.waiting.slice(0, 1).map((message) => ({ repo, message })));
        return [...timers, ...packets].sort((a, b) => a.message.dueAt - b.message.dueAt)[0];
    }
    /** Checks and completes a packet as the node does. `source` is used if the packet names no repository. */
    #messageOf(packet, source, depth) {
        const fields = readPacket(new Reader(packet));
        fields.repo = (fields.repo || source).normalize("NFC");
        const dueAt = Math.max(this.#now + fields.timerInMs, fields.timerAtMs);
        if (dueAt - this.#now > MAX_TIMER_MS)
            throw invalid("timerAt", "may be 366 days ahead: set an earlier timer, whose handler sets the next");
        // A repeated field replaces the earlier one.
        return { encoded: new Writer().raw(packet).string(1, fields.repo).uint(19, hasTime(fields) ? 0 : depth).finish(), fields, dueAt };
    }
    #accept(message) {
        const { id, timer } = message.fields;
        const repo = this.#repository(message.fields.repo);
        if (id && repo.ids.has(id))
            return;
        repo.ids.add(id);
        this.#busy.add(repo);
        if (timer)
            repo.cancel(timer);
        if (hasTime(message.fields))
            repo.timers.set(timer || `~${randomName()}`, message);
        else
            repo.enter(message, this.#now);
    }
    async #run(repo, entered) {
        const state = entered.fields.unordered ? undefined : new State(repo.state);
        const packet = this.#deliver(entered, state);
        const settlement = await this.#call(packet, entered);
        if (settlement.outcome === Outcome.Done) {
            // A refusal must precede all effects.
            const next = (settlement.next ?? []).map((encoded) => this.#messageOf(encoded, packet.repo, packet.depth + 1));
            repo.waiting.shift();
            repo.state = state?.current ?? NO_BYTES;
            for (const timer of settlement.cancelTimers ?? [])
                repo.cancel(timer);
            for (const message of next)
                this.#accept(message);
        }
        else if (settlement.outcome === Outcome.Dead || (entered.attempt >= this.#maxAttempts && !settlement.uncharged)) {
            repo.waiting.shift();
            this.dead.push({ packet, error: settlement.error });
        }
        else {
            if (!settlement.uncharged)
                entered.attempt++;
            entered.dueAt = this.#now + Math.max(settlement.retryAfterMs, BACKOFF_MS);
        }
    }
    async #call(packet, entered) {
        try {
            const value = await this.#handler(packet);
            if (value instanceof Error)
                throw value;
            packet.done(value);
            return doneSettlement(packet);
        }
        catch (error) {
            if (isRetry(error) || isDead(error))
                return failedSettlement(packet, error);
            entered.attempt++;
            throw error;
        }
        finally {
            entered.checkpoint = packet.checkpoint;
        }
    }
    #deliver(entered, state) {
        const w = new Writer();
        const start = w.begin(1);
        w.bytes(1, entered.encoded).uint(2, entered.sequence).uint(3, entered.attempt).uint(4, 1).time(8, entered.acceptedAt);
        const reader = new Reader(w.bytes(19, entered.checkpoint).uint(20, this.#maxDepth).end(start).finish());
        reader.next();
        const packet = new Delivery(reader, "", NO_NODE);
        const call = new Call([packet], () => true, 0, 0);
        call.state = state;
        packet.join(call);
        void packet.prepare(); // the codecs of Node.js are synchronous
        return packet;
    }
}
function hasTime(packet) {
    return packet.timerInMs + packet.timerAtMs > 0;
}
const ignore = () => undefined;
/** The origin of simulated packets. It accepts everything, and keeps nothing. */
const NO_NODE = {
    compression: new Compression({}, nodePlatform),
    config: { onWarning: ignore },
    openOutput: () => ({ write: ignore, flush: ignore }),
    extendLease: ignore,
    saveCheckpoint: () => Promise.resolve(),
    requireTimers: ignore,
};
