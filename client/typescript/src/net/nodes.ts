// Tracks which nodes are near and which have stopped answering.
//
// Nodes are probed with /readyz. A node's round trip is the duration of its fastest probe. If a link breaks, a connection hangs without an
// error. So the client watches for silence. A node counts as silent if it has answered no request and no probe for about a second, and
// another node has answered. If no node answers, none is blamed, because the client's own network may be at fault.
//
// There are no probes while the client knows only one address, or makes no requests. internal/nearby has the same rules for the Go client.
import { unref } from "../timing.js";

/** A node's silence is measured by counting ticks, so that a blocked event loop is not mistaken for a silent node. */
const TICK_MS = 200;
/** The longest time between two probes of a node that is in use. For a failed node, the limit is MAX_RETRY_INTERVAL_MS. */
const CHECK_INTERVAL_MS = 2000;
const MAX_RETRY_INTERVAL_MS = 5000;
/** After the first node has answered a probe, how long to wait for the others before choosing a node. */
const GRACE_MS = 25;
/** How long the first requests wait for any node to answer a probe. */
const MAX_MEASURING_MS = 1000;
/** How long a failed node is avoided. Probes cannot end this time early: a node that is cut off reports itself ready for this long. */
const AVOID_MS = 5000;
/** How many probes measure a node's round trip. A node that seems far gets CERTAIN_SAMPLES probes, because it may only be busy. */
const FIRST_SAMPLES = 3;
const CERTAIN_SAMPLES = 10;
const ASSUMED_ROUND_TRIP_MS = 250;
const MARGIN_MS = 5;

export type NodeState = "unknown" | "serving" | "unready" | "down";

/** The state of the node at one address. */
export class Node {
  /** A request sets `sent` when it sends data, and sets `heard` when it receives data. Each tick resets both flags. */
  sent = false;
  heard = false;
  /** One abort function for each open request. The functions are called when the node stops answering. */
  readonly requests = new Set<() => void>();
  state: NodeState = "unknown";
  /** The shortest round trip since the node was last down. */
  roundTripMs = 0;
  samples = 0;
  avoidUntil = 0;
  /** Whether long-lived streams should move to another node, because this node is far or not ready. */
  shouldLeave = false;
  probe: AbortController | undefined;
  answeredAt = -Infinity;
  waitingSince = 0;
  waitedMs = 0;
  /** Whether any request has sent or received data since the last probe began. */
  active = false;
  private probedAt = -Infinity;
  private failures = 0;

  constructor(readonly address: string) {}

  hasWaited(ms: number, roundTrips: number): boolean {
    return this.waitedMs >= ms + roundTrips * (this.samples > 0 ? this.roundTripMs : ASSUMED_ROUND_TRIP_MS);
  }

  get overdue(): boolean {
    return this.hasWaited(2 * TICK_MS, 2);
  }

  get inOrder(): boolean {
    return this.state === "serving" && !this.overdue && performance.now() >= this.avoidUntil;
  }

  /** Records recent traffic, and reports whether a probe is due. A round trip above `limitMs` counts as far. */
  onTick(now: number, limitMs: number): boolean {
    const { sent, heard } = this;
    const inUse = this.requests.size > 0;
    this.sent = this.heard = false;
    this.active ||= sent || heard;
    if (heard) [this.answeredAt, this.waitingSince, this.waitedMs] = [now, now, 0];
    else if (this.probe) this.waitedMs += TICK_MS;
    const idleMs = now - this.probedAt;
    const avoided = now < this.avoidUntil; // without probes, the client would return to a node that is shutting down
    if ((inUse && this.active && !heard) || ((inUse || sent || avoided) && idleMs >= CHECK_INTERVAL_MS)) return true;
    if (this.state !== "serving") return idleMs >= Math.min(this.failures * TICK_MS, MAX_RETRY_INTERVAL_MS);
    return this.samples < (this.roundTripMs > limitMs ? CERTAIN_SAMPLES : FIRST_SAMPLES);
  }

  record(state: NodeState, tookMs: number, now: number): void {
    if (state !== "down") {
      this.samples = this.state === "down" ? 1 : this.samples + 1;
      this.roundTripMs = this.samples === 1 ? tookMs : Math.min(this.roundTripMs, tookMs);
      this.answeredAt = this.waitingSince; // use the start of the wait, because a late answer does not prove that the network still works
    }
    this.failures = state === "serving" ? 0 : this.failures + 1;
    [this.state, this.probedAt] = [state, now];
  }
}

/** Tracks the state of each node whose address the connection knows. */
export class Nodes {
  private readonly known = new Map<string, Node>();
  private ticker: ReturnType<typeof setInterval> | undefined;
  private measured = false;
  private firstMeasurement: Promise<void> | undefined;
  private onProbed: () => void = () => undefined;

  /** `ask` probes one address, and never rejects. */
  constructor(
    private readonly addresses: readonly string[],
    private readonly ask: (address: string, signal: AbortSignal) => Promise<NodeState>,
  ) {}

  at(address: string): Node {
    let node = this.known.get(address);
    if (!node) this.known.set(address, (node = new Node(address)));
    return node;
  }

  /** Returns the address of the first near, healthy node. The search starts at index `from`. If no node qualifies, it prefers a node that has not just failed. */
  pick(from: number): string {
    if (this.addresses.length === 1) return this.addresses[0]!;
    const { all, nearLimitMs } = this;
    const inTurn = [...all.slice(from), ...all.slice(0, from)];
    const near = inTurn.find((node) => node.inOrder && node.roundTripMs <= nearLimitMs);
    if (near) return near.address;
    // A late probe may only mean a busy machine, so it weighs less than a request that has just failed.
    const running = inTurn.filter((node) => node.state !== "down");
    const unfailed = running.filter((node) => performance.now() >= node.avoidUntil);
    return (unfailed.find((node) => !node.overdue) ?? unfailed[0] ?? running.find((node) => !node.overdue) ?? inTurn[0]!).address;
  }

  /** Prefers any other node to this address for a few seconds. */
  avoid(address: string): void {
    this.at(address).avoidUntil = performance.now() + AVOID_MS;
  }

  /** Returns a promise that resolves once the first probes have measured the nodes, or undefined if there is no need to wait. */
  measure(): Promise<void> | undefined {
    if (this.measured || this.addresses.length === 1) return undefined;
    return (this.firstMeasurement ??= new Promise((resolve) => {
      let grace: ReturnType<typeof setTimeout> | undefined;
      const finish = () => {
        clearTimeout(limit);
        clearTimeout(grace);
        this.measured = true;
        this.onProbed = () => undefined;
        resolve();
      };
      const limit = setTimeout(finish, MAX_MEASURING_MS); // this timer also keeps the process alive during the probes
      this.onProbed = () => {
        const states = this.all.map((node) => node.state);
        if (!states.includes("unknown")) finish();
        else if (states.includes("serving") || states.includes("unready")) grace ??= setTimeout(finish, GRACE_MS);
      };
      this.startTicker();
    }));
  }

  /** Probes the nodes for as long as there are requests. */
  watch(): void {
    if (this.ticker !== undefined || this.addresses.length === 1) return;
    this.measured ||= this.firstMeasurement === undefined; // a client that began with one address skips the initial measurement
    this.startTicker();
  }

  private startTicker(): void {
    unref((this.ticker = setInterval(() => {
      if (!this.measured || this.all.some((node) => node.sent || node.requests.size > 0)) this.tick();
      else this.rest();
    }, TICK_MS)));
    this.tick();
  }

  /** Stops the ticker. It also aborts the probes, because a probe that is still connecting would keep the process alive. */
  private rest(): void {
    clearInterval(this.ticker);
    this.ticker = undefined;
    for (const node of this.all) node.probe?.abort();
  }

  private get all(): Node[] {
    return this.addresses.map((address) => this.at(address));
  }

  /** The longest round trip that counts as near, or Infinity if no node is healthy. */
  private get nearLimitMs(): number {
    return 1.5 * Math.min(...this.all.filter((node) => node.inOrder).map((node) => node.roundTripMs)) + MARGIN_MS;
  }

  private tick(): void {
    const { all, nearLimitMs } = this;
    const now = performance.now();
    for (const node of all) {
      const far = node.samples >= CERTAIN_SAMPLES && node.roundTripMs > nearLimitMs;
      node.shouldLeave = far || (node.state === "unready" && nearLimitMs < Infinity);
      if (node.onTick(now, nearLimitMs)) this.startProbe(node);
    }
    for (const node of all) if (node.overdue && (node.requests.size > 0 || node.state !== "down")) this.findWitness(node, all);
  }

  /** Marks a silent node as down if another node has answered meanwhile. Otherwise it probes the other nodes. */
  private findWitness(node: Node, all: Node[]): void {
    const witnessed = all.some((other) => other.answeredAt > node.waitingSince && !other.overdue);
    if (witnessed && node.hasWaited(900, 4)) { // long enough for TCP to send the probe three times
      node.state = "down";
      for (const hangUp of node.requests) hangUp();
      return;
    }
    for (const other of all) if (other.waitingSince <= node.waitingSince) this.startProbe(other);
  }

  private startProbe(node: Node): void {
    if (node.probe) return;
    const { signal } = (node.probe = new AbortController());
    const startedAt = performance.now();
    [node.waitingSince, node.active] = [startedAt, false];
    void this.ask(node.address, signal).then((state) => {
      const now = performance.now();
      [node.probe, node.waitedMs] = [undefined, 0];
      if (!signal.aborted) node.record(state, now - startedAt, now);
      this.onProbed();
    });
  }
}
