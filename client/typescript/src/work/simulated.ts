// A stateful group in memory, for tests. It uses the worker's own packets and settlements, and replaces only the node.
import { checkInteger, checkNumber, checkOptions } from "../check.js";
import { Compression } from "../compression.js";
import { invalid } from "../errors.js";
import { nodePlatform } from "../net/node-platform.js";
import { randomName } from "../wire/bytes.js";
import { type JsonContent, splitJson } from "../wire/json.js";
import { checkRepo, type Content, MAX_TIMER_MS, PACKET_OPTIONS, type PacketOptions, readPacket, type WirePacket, writePacket } from "../wire/packet.js";
import { Reader } from "../wire/reader.js";
import { Writer } from "../wire/writer.js";
import { Call } from "./call.js";
import { Delivery, type DeliveryContext } from "./delivery.js";
import type { Runner } from "./dispatcher.js";
import { Outcome, type Settlement } from "./messages.js";
import { DEFAULT_BATCH } from "./options.js";
import { isDead, isRetry } from "./outcomes.js";
import type { BatchHandler, BatchPacket, DeliveredPacket, Handler } from "./packet.js";
import { batchRunner, singleRunner } from "./runners.js";
import { doneSettlement, failedSettlement } from "./settlement.js";
import { parseState, State } from "./state.js";

export interface SimulatedGroupOptions {
  /** The time at which the simulated clock starts. Default: the real time. */
  now?: Date | undefined;
  /** Default: 25. */
  maxAttempts?: number | undefined;
  /** Ends a chain of next packets at this depth. By default there is no limit. */
  maxDepth?: number | undefined;
}

const GROUP_OPTIONS = new Set(["now", "maxAttempts", "maxDepth"]);
const PUBLISH_OPTIONS = new Set<string>(PACKET_OPTIONS);
const BACKOFF_MS = 1000;
const MAX_BACKOFF_MS = 300_000;
const NO_BYTES: Uint8Array = new Uint8Array();

/** An accepted packet. `dueAt` is when its timer fires, or when it can run after it has entered its repository. */
interface Message {
  encoded: Uint8Array;
  fields: WirePacket;
  dueAt: number;
}

interface Entered extends Message {
  sequence: number;
  acceptedAt: number;
  attempt: number;
  /** Whether a call has started with this packet, so that the next call is a retry. */
  alone?: boolean;
  checkpoint: Uint8Array;
}

class Repository {
  state = NO_BYTES;
  readonly entered: Entered[] = [];
  waiting: Entered[] = [];
  /** Whether a dead letter holds back the later packets. */
  blocked = false;
  readonly timers = new Map<string, Message>();
  /** The packet that has each id. */
  readonly ids = new Map<string, WirePacket>();

  /** Refuses a packet whose id belongs to a packet with another kind or content. */
  checkIds(messages: Message[]): void {
    for (const { fields } of messages) {
      if (!fields.id || fields.firstWins) continue;
      const first = this.ids.get(fields.id) ?? messages.find((earlier) => earlier.fields.id === fields.id)!.fields;
      if (isResend(fields, first)) continue;
      const cause = `the id ${JSON.stringify(fields.id)} belongs to a packet with another kind or content`;
      throw invalid("id_conflict", `${cause}: give this packet an id of its own, or set firstWins`);
    }
  }

  cancel(timer: string): void {
    this.timers.delete(timer);
    this.waiting = this.waiting.filter(({ fields }) => fields.timer !== timer);
  }

  enter(message: Message, now: number): void {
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
 * the next. A `Retry` waits at least a second, which doubles with each attempt up to five minutes. Any other error but `Dead` reaches the
 * test, and the packet stays first in its repository.
 *
 * Filters, priorities, expiry, limits on rates and permissions are not simulated: use `temporaryNode` for those.
 */
export class SimulatedGroup {
  /** The dead letters, each with its error. A dead letter blocks the later packets of its repository. */
  readonly dead: { packet: DeliveredPacket; error: string }[] = [];
  #runner: Runner;
  #maxBatch = 1;
  readonly #maxAttempts: number;
  readonly #maxDepth: number;
  readonly #repos = new Map<string, Repository>();
  /** The repositories that may have packets or timers. */
  readonly #busy = new Set<Repository>();
  #now: number;

  constructor(handler: Handler<DeliveredPacket>, options: SimulatedGroupOptions = {}) {
    checkOptions(options, GROUP_OPTIONS);
    this.#runner = singleRunner(handler);
    this.#now = checkNumber("now", Number(options.now ?? Date.now()), 0, Infinity);
    this.#maxAttempts = checkInteger("maxAttempts", options.maxAttempts ?? 25, 1);
    this.#maxDepth = checkInteger("maxDepth", options.maxDepth ?? 0, 0, 0xffffffff);
  }

  /**
   * Returns a group for a handler of `workBatch`. A batch has the packets of a repository that are due together, such as the sends of
   * one settlement. With `maxBatch: 1`, it also runs a handler of `workAcross`.
   */
  static forBatches(handler: BatchHandler<DeliveredPacket & BatchPacket>, options: SimulatedGroupOptions & { maxBatch?: number } = {}): SimulatedGroup {
    const { maxBatch = DEFAULT_BATCH, ...others } = options;
    const group = new SimulatedGroup(ignore, others);
    group.#runner = batchRunner(handler);
    group.#maxBatch = checkInteger("maxBatch", maxBatch, 1);
    return group;
  }

  /** The simulated time. */
  get now(): Date {
    return new Date(this.#now);
  }

  /** Publishes a packet or sets a timer, and runs all packets that are due. */
  async publish(repo: string, body: Content | (JsonContent & PacketOptions), given: PacketOptions = {}): Promise<void> {
    const [content, options] = splitJson(body, given);
    checkOptions(options, PUBLISH_OPTIONS);
    checkRepo(repo, options.unordered);
    const writer = new Writer();
    writePacket(writer, options.unordered ? `${repo}~unordered-${randomName().padEnd(32, "0")}` : repo, content, options);
    const message = this.#messageOf(writer.finish(), repo, 0);
    this.#repository(message.fields.repo).checkIds([message]);
    this.#accept(message);
    await this.advance(0);
  }

  /** Lets time pass. Timers fire and packets run in the order of their times. */
  async advance(ms: number): Promise<void> {
    const end = this.#now + Math.ceil(checkNumber("ms", ms, 0, Number.MAX_SAFE_INTEGER));
    for (let event; (event = this.#nextEvent()) && event.message.dueAt <= end; ) {
      const { repo, message, timer } = event;
      this.#now = Math.max(this.#now, message.dueAt);
      if (timer === undefined) {
        await this.#run(repo);
      } else {
        repo.timers.delete(timer);
        repo.enter(message, this.#now);
      }
    }
    this.#now = end;
  }

  /** Returns a repository's state, which is empty if there is none. */
  state(repo: string): Uint8Array {
    return new Uint8Array(this.#repository(repo).state);
  }

  // eslint-disable-next-line @typescript-eslint/no-explicit-any -- the type of JSON.parse
  stateJson(repo: string, fallback?: unknown): any {
    return parseState(this.state(repo), fallback);
  }

  /** Returns the names and times of the timers that have not fired. */
  timers(repo: string): Record<string, Date> {
    return Object.fromEntries([...this.#repository(repo).timers].map(([name, { dueAt }]) => [name, new Date(dueAt)]));
  }

  /** Returns all packets that have entered a repository, in order. */
  packets(repo: string): DeliveredPacket[] {
    return this.#repository(repo).entered.map((entered) => this.#deliver([entered], undefined).packets[0]);
  }

  #repository(name: string): Repository {
    const key = name.normalize("NFC");
    if (!this.#repos.has(key)) this.#repos.set(key, new Repository());
    return this.#repos.get(key)!;
  }

  /** Returns the earliest timer, or first packet of a repository. In a tie, timers fire first. */
  #nextEvent(): { repo: Repository; message: Message; timer?: string } | undefined {
    for (const repo of this.#busy) if (repo.timers.size + repo.waiting.length === 0) this.#busy.delete(repo);
    const busy = [...this.#busy];
    const timers = busy.flatMap((repo) => [...repo.timers].map(([timer, message]) => ({ repo, message, timer })));
    const packets = busy.flatMap((repo) => repo.waiting.slice(0, repo.blocked ? 0 : 1).map((message) => ({ repo, message })));
    return [...timers, ...packets].sort((a, b) => a.message.dueAt - b.message.dueAt)[0];
  }

  /** Checks and completes a packet as the node does. `source` is used if the packet names no repository. */
  #messageOf(packet: Uint8Array, source: string, depth: number): Message {
    const fields = readPacket(new Reader(packet));
    fields.repo = (fields.repo || source).normalize("NFC");
    const dueAt = Math.max(this.#now + fields.timerInMs, fields.timerAtMs);
    if (dueAt - this.#now > MAX_TIMER_MS) throw invalid("timerAt", "may be 366 days ahead: set an earlier timer, whose handler sets the next");
    // A repeated field replaces the earlier one.
    return { encoded: new Writer().raw(packet).string(1, fields.repo).uint(19, hasTime(fields) ? 0 : depth).finish(), fields, dueAt };
  }

  #accept(message: Message): void {
    const { id, timer } = message.fields;
    const repo = this.#repository(message.fields.repo);
    const first = repo.ids.get(id);
    if (id && first && (message.fields.firstWins || isResend(message.fields, first))) return;
    repo.ids.set(id, message.fields);
    this.#busy.add(repo);
    if (timer) repo.cancel(timer);
    if (hasTime(message.fields)) repo.timers.set(timer || `~${randomName()}`, message);
    else repo.enter(message, this.#now);
  }

  /** Returns the packets of the next call. A retry runs alone. A timer's packet starts a new call, because an earlier packet may cancel it. */
  #nextBatch({ waiting }: Repository): Entered[] {
    const batch = waiting.slice(0, waiting[0]!.alone ? 1 : this.#maxBatch);
    const end = batch.findIndex(({ dueAt, fields }, i) => i > 0 && (dueAt > this.#now || fields.timer !== ""));
    return end < 0 ? batch : batch.slice(0, end);
  }

  async #run(repo: Repository): Promise<void> {
    const batch = this.#nextBatch(repo);
    const first = batch[0]!;
    const call = this.#deliver(batch, first.fields.unordered ? undefined : new State(repo.state));
    first.alone = true;
    const settlements = await this.#call(call, batch);
    const failure = settlements.find(({ outcome }) => outcome !== Outcome.Done);
    if (failure === undefined) {
      this.#apply(repo, call, settlements);
    } else if (failure !== settlements[0]) {
      return; // a later packet has failed, so none is done, and the first uses no attempt
    } else if (failure.outcome === Outcome.Dead || (first.attempt >= this.#maxAttempts && !failure.uncharged)) {
      repo.blocked = true;
      this.dead.push({ packet: call.packets[0], error: failure.error });
    } else {
      const backoffMs = Math.min(BACKOFF_MS * 2 ** (first.attempt - 1), MAX_BACKOFF_MS);
      if (!failure.uncharged) first.attempt++;
      first.dueAt = this.#now + Math.max(failure.retryAfterMs, backoffMs);
    }
  }

  #apply(repo: Repository, { packets, state }: Call, settlements: Settlement[]): void {
    // A refusal must precede all effects.
    const next = settlements.map((s, i) => (s.next ?? []).map((encoded) => this.#messageOf(encoded, s.repo, packets[i]!.depth + 1)));
    repo.checkIds(next.flat().filter(({ fields }) => fields.repo === packets[0].repo));
    repo.waiting.splice(0, settlements.length);
    repo.state = state?.current ?? NO_BYTES;
    settlements.forEach(({ cancelTimers = [] }, i) => {
      for (const timer of cancelTimers) repo.cancel(timer);
      for (const message of next[i]!) this.#accept(message);
    });
  }

  /** Calls the handler, and returns the settlements of the call's first packets. */
  async #call(call: Call, batch: Entered[]): Promise<Settlement[]> {
    const { packets } = call;
    try {
      let value = this.#runner(call);
      // As in a worker, a synchronous handler's call ends before the promises that it has left behind continue.
      if (typeof (value as Partial<PromiseLike<unknown>> | null | undefined)?.then === "function") value = await value;
      if (value instanceof Error) throw value;
      if (!packets[0].finished) packets[0].done(value);
      return packets.filter(({ finished }) => finished).map(doneSettlement);
    } catch (error) {
      const failed = packets.find(({ finished }) => !finished) ?? packets.at(-1)!;
      if (isRetry(error) || isDead(error)) return [...packets.slice(0, packets.indexOf(failed)).map(doneSettlement), failedSettlement(failed, error)];
      if (failed === packets[0]) batch[0]!.attempt++;
      throw error;
    } finally {
      call.ended = true;
      batch.forEach((entered, i) => (entered.checkpoint = packets[i]!.checkpoint));
    }
  }

  #deliver(batch: Entered[], state: State | undefined): Call {
    const call = new Call(batch.map((entered) => this.#decode(entered)) as Call["packets"], () => true, 0, 0);
    call.state = state;
    for (const packet of call.packets) {
      packet.join(call);
      void packet.prepare(); // the codecs of Node.js are synchronous
    }
    return call;
  }

  #decode(entered: Entered): Delivery {
    const w = new Writer();
    const start = w.begin(1);
    w.bytes(1, entered.encoded).uint(2, entered.sequence).uint(3, entered.attempt).uint(4, 1).time(8, entered.acceptedAt);
    const reader = new Reader(w.bytes(19, entered.checkpoint).uint(20, this.#maxDepth).end(start).finish());
    reader.next();
    return new Delivery(reader, "", NO_NODE);
  }
}

function isResend({ kind, content }: WirePacket, first: WirePacket): boolean {
  return kind === first.kind && content.length === first.content.length && content.every((byte, i) => byte === first.content[i]);
}

function hasTime(packet: WirePacket): boolean {
  return packet.timerInMs + packet.timerAtMs > 0;
}

const ignore = (): undefined => undefined;

/** The origin of simulated packets. It accepts everything, and keeps nothing. */
const NO_NODE: DeliveryContext = {
  compression: new Compression({}, nodePlatform),
  config: { onWarning: (message) => console.warn(`waystation: ${message}`) },
  openOutput: () => ({ write: ignore, flush: ignore }),
  extendLease: ignore,
  saveCheckpoint: () => Promise.resolve(),
  requireTimers: ignore,
};
