export type NodeState = "unknown" | "serving" | "unready" | "down";
/** The state of the node at one address. */
export declare class Node {
    readonly address: string;
    /** A request sets `sent` when it sends data, and sets `heard` when it receives data. Each tick resets both flags. */
    sent: boolean;
    heard: boolean;
    /** One abort function for each open request. The functions are called when the node stops answering. */
    readonly requests: Set<() => void>;
    state: NodeState;
    /** The shortest round trip since the node was last down. */
    roundTripMs: number;
    samples: number;
    avoidUntil: number;
    /** Whether long-lived streams should move to another node, because this node is far or not ready. */
    shouldLeave: boolean;
    probe: AbortController | undefined;
    answeredAt: number;
    waitingSince: number;
    waitedMs: number;
    /** Whether any request has sent or received data since the last probe began. */
    active: boolean;
    private probedAt;
    private failures;
    constructor(address: string);
    hasWaited(ms: number, roundTrips: number): boolean;
    get overdue(): boolean;
    get inOrder(): boolean;
    /** Records recent traffic, and reports whether a probe is due. A round trip above `limitMs` counts as far. */
    onTick(now: number, limitMs: number): boolean;
    record(state: NodeState, tookMs: number, now: number): void;
}
/** Tracks the state of each node whose address the connection knows. */
export declare class Nodes {
    private readonly addresses;
    private readonly ask;
    private readonly known;
    private ticker;
    private measured;
    private firstMeasurement;
    private onProbed;
    /** `ask` probes one address, and never rejects. */
    constructor(addresses: readonly string[], ask: (address: string, signal: AbortSignal) => Promise<NodeState>);
    at(address: string): Node;
    /** Returns the address of the first near, healthy node. The search starts at index `from`. If no node qualifies, it prefers a node that has not just failed. */
    pick(from: number): string;
    /** Prefers any other node to this address for a few seconds. */
    avoid(address: string): void;
    /** Returns a promise that resolves once the first probes have measured the nodes, or undefined if there is no need to wait. */
    measure(): Promise<void> | undefined;
    /** Probes the nodes for as long as there are requests. */
    watch(): void;
    private startTicker;
    /** Stops the ticker. It also aborts the probes, because a probe that is still connecting would keep the process alive. */
    private rest;
    private get all();
    /** The longest round trip that counts as near, or Infinity if no node is healthy. */
    private get nearLimitMs();
    private tick;
    /** Marks a silent node as down if another node has answered meanwhile. Otherwise it probes the other nodes. */
    private findWitness;
    private startProbe;
}
