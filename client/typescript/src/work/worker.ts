import { errorOf, messageOf, WaystationError } from "../errors.js";
import { TimerSupport } from "../net/level.js";
import { backoffMs } from "../timing.js";
import type { DeliveryContext } from "./delivery.js";
import { Dispatcher, type DispatcherHost, type Runner } from "./dispatcher.js";
import { queueExtension } from "./extension.js";
import { checkFilter, createMissingGroup, hasFilter } from "./group.js";
import { Ledger } from "./ledger.js";
import { Outcome, readWorkResponse, type RenewResult, type SettlementResult, WorkRequestWriter } from "./messages.js";
import type { WorkConfig, WorkContext } from "./options.js";
import { DrainTimedOut, LeaseLost } from "./outcomes.js";
import { OutputWriter } from "./output.js";
import { Progress } from "./progress.js";
import { NodeClock } from "./readahead.js";
import { rangeLength } from "./settlement.js";
import { saveCheckpoint } from "./state.js";
import { WorkStream } from "./stream.js";

/** The period of the worker's only timer. */
const TICK_MS = 100;
/** The time slice: how long synchronous handlers may run in a row before the worker yields to the event loop. */
const SLICE_MS = 2;
/** If handlers have blocked the event loop for this long, the worker sends its pending messages before it starts another handler. */
const LONG_SLICE_MS = 50;
/** The longest time that a handler waits for pending messages to be sent. */
const FLUSH_WAIT_MS = 300;
/** The node lists a worker as unhealthy after three missed heartbeats. */
const HEARTBEAT_MS = 10_000;
/** The minimum time that a drain waits for answers to settlements after the last handler has returned. */
const SETTLE_WAIT_MS = 5000;
/** The longest delay before a reconnect. It is short because a node restarts in less than a second. */
const MAX_RECONNECT_MS = 400;
/** A request is full at this size. The last settlement that is added may take the request beyond this size. */
const MAX_REQUEST_BYTES = 1 << 20;
/** A request is also full when it settles this many packets. */
const MAX_REQUEST_PACKETS = 1 << 14;
/** How long a settlement with timers waits to learn whether the cluster supports them. */
const LEVEL_WAIT_MS = 10_000;

const OUTCOME_NAMES = { [Outcome.Done]: "done", [Outcome.Retry]: "retry", [Outcome.Dead]: "dead" } as const;

/** Runs a task after the event loop has processed pending IO. A promise callback cannot be used, because it runs before any IO. */
const afterIO = (globalThis as { setImmediate?: (task: () => void) => unknown }).setImmediate ?? ((task: () => void) => setTimeout(task, 0));

/**
 * A worker serves one call of `work`. Its method `run` opens one stream after another. The ledger records the leases and packets
 * that arrive. The dispatcher starts handlers, and adds their settlements to the ledger. After every event, `wake` schedules one
 * call of `turn`, which runs after the pending IO. If no request is in flight, `turn` sends all pending messages in one request.
 * So requests grow with the load. No packet has a timer: one tick checks all deadlines.
 *
 * Timeouts for the node are counted in ticks, not read from the clock. The clock would make a healthy node seem silent: after a
 * handler has blocked the event loop, timers fire before the socket is read.
 */
export class Worker implements DispatcherHost {
  private readonly context: WorkContext & DeliveryContext;
  private readonly config: WorkConfig;
  private readonly drainStart = new AbortController();
  readonly progress: Progress | undefined;
  private readonly ledger: Ledger;
  private readonly dispatcher: Dispatcher;
  private readonly clock = new NodeClock();
  private readonly writer = new WorkRequestWriter();
  private stream: WorkStream | undefined;

  // The state of the current stream, as the node knows it.
  private ready = false;
  private acceptsRanges = false;
  private credit = 0;
  private drainSent = false;
  private lastSentAt = 0;

  private responses = 0;
  /** For how long the worker has had no packets. */
  private emptyMs = 0;
  private drainDeadline = Infinity;
  private settleWaitMs = SETTLE_WAIT_MS;
  private turnScheduled = false;
  /** When the first handler of the current time slice started, or 0 if no handler has started. */
  private sliceStart = 0;
  private flushWaitMs = 0;
  /** The condition that `run` is waiting for. */
  private waiter: { condition: () => boolean; resolve: () => void } | undefined;

  constructor(context: WorkContext, runner: Runner) {
    this.progress = typeof SharedArrayBuffer === "function" ? new Progress(context.config.group, context.config.timeLimitMs) : undefined;
    this.ledger = new Ledger((repo, reason) => {
      this.config.onWarning(`the handler of ${repo} has lost its lease and is aborted, so its packet may run again`, reason);
    }, this.progress);
    const timers = new TimerSupport(context.connection);
    this.context = {
      ...context,
      openOutput: (packet, call) => new OutputWriter(context, packet, call),
      extendLease: (packet, ms) => queueExtension(context, this.ledger, packet, ms),
      saveCheckpoint: (packet, data, signal) => saveCheckpoint(context, packet, data, signal),
      requireTimers: () => timers.require({ timeoutMs: LEVEL_WAIT_MS }),
    };
    this.config = context.config;
    this.dispatcher = new Dispatcher(this.config, this.ledger, runner, this);
  }

  /** A signal that aborts when the drain begins. */
  get draining(): AbortSignal {
    return this.drainStart.signal;
  }

  get everServed(): boolean {
    return this.responses > 0;
  }

  /** Works until the drain is complete, or the node refuses the worker permanently. */
  async run(): Promise<void> {
    const ticker = setInterval(() => this.tick(), TICK_MS);
    try {
      await this.serveStreams();
    } catch (error) {
      this.drain();
      for (const lane of this.ledger.lanes.values()) this.dispatcher.abandon(lane, new LeaseLost("the worker has ended with an error"));
      throw error;
    } finally {
      clearInterval(ticker);
    }
  }

  /** Stops starting handlers, and lets the running handlers continue for up to `timeoutMs`. */
  drain(timeoutMs = this.config.drainTimeoutMs): void {
    this.drainDeadline = Math.min(this.drainDeadline, performance.now() + timeoutMs);
    this.dispatcher.draining = true;
    this.drainStart.abort();
    this.wake();
  }

  /** Drains the worker because the process has received a stop signal. */
  onSignal(): void {
    this.dispatcher.signalled = true;
    this.drain();
  }

  private async serveStreams(): Promise<void> {
    const { connection } = this.context;
    let lastError: WaystationError | undefined;
    await connection.pulses?.start().catch((cause: unknown) => {
      const error = errorOf("UNIMPLEMENTED", `start a thread: ${messageOf(cause)}`, { cause });
      this.config.onWarning("the worker sends no pulses, so it keeps its packets if it is suspended", error);
    });
    await connection.nodes.measure();
    for (let failures = 0; ; ) {
      // Do not open a stream while the circuit breaker is open, because the protocol cannot request zero packets.
      await this.until(() => this.finished || !this.allSettled || this.pausedFor() === 0);
      if (this.finished) break;
      const address = connection.address;
      try {
        await this.join(address);
      } catch (error) {
        if (!(error instanceof WaystationError)) throw error;
        failures = this.ready ? 1 : failures + 1;
        // An error with a `cause`, such as a bad certificate, may affect only this node. It is fatal only after all nodes were tried.
        if (isFatal(error, this.ready) && (error.cause === undefined || failures >= connection.addresses.length)) throw error;
        lastError = error;
        connection.failed(address);
        // Do not warn about short outages, such as a restart. Warn after 8, 16, 32, … failures.
        if (failures >= 8 && Number.isInteger(Math.log2(failures))) this.config.onWarning("no node serves the worker", error);
        await this.waitToReconnect(backoffMs(failures, error.retryAfterMs, MAX_RECONNECT_MS));
      }
    }
    if (this.ledger.unanswered > 0) {
      const message = `the worker has stopped with ${this.ledger.unanswered} settlements unanswered: their packets may be delivered again`;
      throw errorOf("UNKNOWN", message, { cause: lastError });
    }
    if (!this.everServed && lastError !== undefined) throw lastError;
  }

  /** Serves one stream, or creates the group if it is missing. */
  private async join(address: string): Promise<void> {
    const { responses } = this;
    this.ready = false;
    try {
      if (hasFilter(this.config)) await checkFilter(this.context, address);
      await this.serve(address);
    } catch (error) {
      if (this.responses > responses) throw error; // NOT_FOUND now means that the group was deleted
      await createMissingGroup(this.context, address, error);
    }
  }

  /** Serves one stream. It returns if the worker has closed the stream, and throws if the stream broke. */
  private async serve(address: string): Promise<void> {
    const { connection } = this.context;
    const node = connection.nodes.at(address);
    const stream = this.openStream(address);
    try {
      const isDrained = (): boolean => this.allSettled || (!this.dispatcher.draining && this.pausedFor() === 0);
      const shouldLeave = (): boolean => node.shouldLeave && connection.address !== address;
      await this.until(() => stream.failure !== undefined || this.outOfTime || (this.drainSent && stream.idle && isDrained()) || shouldLeave());
      if (stream.failure !== undefined) throw stream.failure;
      // If the worker leaves the stream before all work is settled, for example to change nodes, it keeps the leases for the next stream.
      if (!this.drainSent || !this.allSettled || !stream.idle) return;
      for (const lane of this.ledger.lanes.values()) this.ledger.giveBack(lane);
      stream.halfClose(this.dispatcher.draining); // a drain releases late deliveries on the next stream
      await this.until(() => stream.failure !== undefined);
    } finally {
      this.stream = undefined;
      stream.break("is no longer needed");
    }
  }

  private openStream(address: string): WorkStream {
    this.ledger.onReconnect();
    this.dispatcher.canReturn = this.acceptsRanges = false;
    this.credit = this.dispatcher.readAhead.credit();
    this.drainSent = false;
    this.lastSentAt = performance.now();
    this.writer.open(this.config, this.credit, HEARTBEAT_MS);
    this.writeDrain();
    return (this.stream = new WorkStream(this.context.connection, address, this.config.group, this.writer.take(), this));
  }

  private async waitToReconnect(delayMs: number): Promise<void> {
    let due = false;
    const timer = setTimeout(() => {
      due = true;
      this.wake();
    }, delayMs);
    await this.until(() => due || this.finished);
    clearTimeout(timer);
  }

  /** Resolves once the condition is true. Each call of `turn` checks the condition. */
  private until(condition: () => boolean): Promise<void> {
    this.wake();
    return new Promise((resolve) => (this.waiter = { condition, resolve }));
  }

  private get allSettled(): boolean {
    return this.dispatcher.running === 0 && this.ledger.unanswered === 0;
  }

  private get finished(): boolean {
    return this.dispatcher.draining && (this.allSettled || this.outOfTime);
  }

  private get outOfTime(): boolean {
    return this.settleWaitMs <= 0 && (this.allSettled || performance.now() >= this.drainDeadline);
  }

  private pausedFor(): number {
    return this.dispatcher.breaker?.openFor(performance.now()) ?? 0;
  }

  /** Records a response: first the answers, then the deliveries. */
  onResponse(payload: Uint8Array): void {
    const response = readWorkResponse(payload, this.context);
    const { dispatcher } = this;
    const now = performance.now();
    const wallClock = Date.now();
    this.ledger.compareClocks(wallClock - now);
    this.responses++;
    this.ready ||= response.ready;
    this.acceptsRanges ||= response.ranges;
    this.context.connection.discover(); // find the other nodes, so that a worker with one address can fail over
    if (response.ready || response.deliveries.length > 0 || response.settlements.length > 0) this.emptyMs = -TICK_MS;
    dispatcher.canReturn ||= response.returnable;
    // `forEach` is used for speed. With a `for` loop, the engine would inline the per-packet code here, and recompile it at each rare branch.
    response.settlements.forEach((result) => {
      for (let i = 0; i < result.count; i++) this.onSettled(result, result.sequence + i, now);
    });
    for (const result of response.renewals) this.onRenewed(result, now, wallClock);
    if (response.deliveries.length > 0) dispatcher.readAhead.distance.recordPackets(payload.length, response.deliveries.length);
    let ageMs = 0;
    response.deliveries.forEach((delivery, i, all) => {
      const previous = i > 0 ? all[i - 1] : undefined;
      if (previous?.leaseToken !== delivery.leaseToken || previous.repo !== delivery.repo) ageMs = this.clock.ageMs(delivery, wallClock);
      dispatcher.deliver(delivery, now, ageMs);
    });
    if (response.draining && this.context.connection.addresses.length > 1) this.stream?.break("is shutting down");
    this.wake();
  }

  private onSettled({ repo, error, dead }: SettlementResult, sequence: number, now: number): void {
    const lane = this.ledger.lanes.get(repo);
    const awaited = lane?.awaitsAnswers === true;
    const settlement = this.ledger.onSettled(repo, sequence, error, now);
    if (awaited) this.dispatcher.schedule(lane, now);
    if (settlement?.outcome === Outcome.Release) return;
    if (error !== undefined && !error.retriable && error.field !== "revoked") {
      this.config.onWarning(`the settlement of ${repo}#${sequence} was refused`, error);
    }
    if (settlement === undefined) return;
    if (error === undefined) this.dispatcher.readAhead.distance.recordRoundTrip(now - settlement.sentAt, now);
    this.config.onSettled?.({ repo, sequence, leaseToken: settlement.token, outcome: OUTCOME_NAMES[settlement.outcome], dead, error });
  }

  private onRenewed(result: RenewResult, now: number, wallClock: number): void {
    if (result.error?.code === "STALE_LEASE" && result.error.field === "revoked") {
      this.ledger.revoke(result, result.error, now);
      return;
    }
    const lane = this.ledger.lanes.get(result.repo);
    const sentAt = lane && this.ledger.onRenewed(lane, result.token, result.error, now);
    if (lane === undefined || sentAt === undefined) return;
    const extended = lane.validUntil > sentAt + lane.leaseMs;
    if (!extended && result.expiresAt > 0) this.clock.calibrate(wallClock + sentAt - now, result.expiresAt - lane.leaseMs);
    this.dispatcher.schedule(lane, now);
  }

  private tick(): void {
    this.progress?.tick();
    const { dispatcher, config } = this;
    const now = performance.now();
    this.ledger.compareClocks(Date.now() - now);
    this.flushWaitMs -= TICK_MS;
    // Reconnect after giving up a lease. If the node still considers the lease valid, it redelivers the packets on the new stream.
    if (this.ledger.age(TICK_MS, now)) this.stream?.break("does not confirm the renewals");
    if (this.context.connection.addresses.length > 1 && this.ledger.renewalOverdue()) {
      this.stream?.break("does not get a lease renewed: it may be cut off from the leader");
    }
    dispatcher.enforceTimeLimit(now);
    if (now >= this.drainDeadline) for (const lane of this.ledger.lanes.values()) dispatcher.abandon(lane, new DrainTimedOut());
    if (dispatcher.draining && dispatcher.running === 0) this.settleWaitMs -= TICK_MS;
    const empty = this.ready && this.stream !== undefined && !this.drainSent && this.ledger.lanes.size === 0;
    if (!empty) this.emptyMs = -TICK_MS;
    else if ((this.emptyMs += TICK_MS) >= (config.exitWhenEmptyMs ?? Infinity)) this.drain();
    this.wake();
  }

  hasTime(now: number): boolean {
    if (this.flushWaitMs > 0) return false;
    this.sliceStart ||= now;
    this.wake();
    return now - this.sliceStart < SLICE_MS;
  }

  wake(): void {
    if (this.turnScheduled) return;
    this.turnScheduled = true;
    afterIO(this.turn);
  }

  private readonly turn = (): void => {
    const now = performance.now();
    this.turnScheduled = false;
    if (this.sliceStart > 0 && now - this.sliceStart >= LONG_SLICE_MS) this.flushWaitMs = FLUSH_WAIT_MS;
    this.sliceStart = 0;
    if (this.stream?.idle === true && this.flushWaitMs > 0 && !this.send(this.stream, now)) this.flushWaitMs = 0;
    this.dispatcher.pump(now);
    if (this.stream?.idle === true) this.send(this.stream, performance.now());
    if (this.waiter?.condition() === true) {
      this.waiter.resolve();
      this.waiter = undefined;
    }
  };

  /** Sends all pending messages in one request, and reports whether there were any. */
  private send(stream: WorkStream, now: number): boolean {
    const { dispatcher, writer } = this;
    this.writeSettlements(now);
    for (const lease of dispatcher.takeReturns(now, this.pausedFor() > 0)) writer.giveBack(lease);
    for (const lease of this.ledger.takeDueRenewals(now)) writer.renew(lease);
    const credit = dispatcher.readAhead.credit();
    if (credit !== this.credit || now - this.lastSentAt >= HEARTBEAT_MS / 2) writer.credit((this.credit = credit));
    this.writeDrain();
    if (writer.length === 0) return false;
    this.lastSentAt = now;
    stream.send(writer.take());
    return true;
  }

  private writeSettlements(now: number): void {
    let room = MAX_REQUEST_PACKETS;
    for (const lane of this.ledger.unsent) {
      if (now < lane.resendAt) continue;
      let writtenEnd = 0; // the index after the last range
      for (let at = 0; at < lane.settlements.length; at++) {
        const settlement = lane.settlements[at]!;
        if (settlement.sent) continue;
        if (at >= writtenEnd) {
          if (this.writer.length >= MAX_REQUEST_BYTES || room === 0) return;
          const count = this.acceptsRanges ? rangeLength(lane.settlements, at, room) : 1;
          this.writer.settle(settlement, count);
          writtenEnd = at + count;
          room -= count;
        }
        settlement.sent = true;
        settlement.sentAt = now;
      }
      this.ledger.unsent.delete(lane);
    }
  }

  private writeDrain(): void {
    const pausedMs = this.dispatcher.draining ? 0 : this.pausedFor();
    if (this.drainSent || !(this.dispatcher.draining || pausedMs > 0)) return;
    this.drainSent = true;
    this.writer.drain(pausedMs);
  }
}

/** Reports whether another stream would be refused too. NOT_FOUND means that the group is missing or deleted. */
function isFatal(error: WaystationError, wasReady: boolean): boolean {
  if (error.code === "INVALID_ARGUMENT") return !wasReady;
  return ["UNAUTHENTICATED", "PERMISSION_DENIED", "UNIMPLEMENTED", "NOT_FOUND", "CLOSED"].includes(error.code);
}
