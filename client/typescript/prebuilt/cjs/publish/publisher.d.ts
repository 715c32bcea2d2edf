import type { CallOptions, Connection } from "../net/connection.js";
import type { Receipt } from "../wire/publish.js";
import type { Encoded } from "./encoder.js";
import { Lane, type Entry } from "./lane.js";
import type { Routed } from "./router.js";
import { type Window } from "./window.js";
/** A packet, and the caller that waits for it. */
export interface Pending extends Entry {
    readonly lane: RepoLane;
    readonly serial: number;
    readonly size: number;
    readonly deadline: number;
    /** The packet's index within its publish call. All packets of a call share the same callbacks. */
    readonly index: number;
    readonly resolve: (receipt: Receipt, index: number) => void;
    readonly reject: (error: Error, entry: Pending) => void;
    readonly send: Encoded["send"];
    unlisten: (() => void) | undefined;
}
declare class RepoLane extends Lane<Pending> implements Routed {
    readonly repo: string;
    /** Whether the lane is waiting to send, sending or backing off. Whatever ends that activity must call `advance`. */
    busy: boolean;
    /** These are called whenever a packet of the lane is stored or fails. */
    waiters: Set<() => void> | undefined;
    partition: number;
    layout: string;
    constructor(repo: string, epoch: number);
}
export declare class Publisher {
    private readonly connection;
    private readonly window;
    private readonly producer;
    private readonly sender;
    private readonly timers;
    /** The send queue (lane) of each repository. An empty queue is kept, because it stores the repository's next packet number. */
    private readonly lanes;
    private evictAt;
    private readonly active;
    private ready;
    private readonly nodes;
    private routerVersion;
    private pumping;
    private requests;
    private sweepAt;
    private cancelSweep;
    private cancelExitWarning;
    constructor(connection: Connection, window: Window, producer: string | undefined);
    /** Queues a packet. Later, either `resolve` or `reject` is called once. The signal must not have aborted yet. */
    push(packet: Encoded, options: CallOptions, resolve: Pending["resolve"], reject: Pending["reject"], index?: number): Pending;
    /** Fails a packet immediately. If the packet was already sent, the node may still store it. */
    withdraw(entry: Pending, error: Error): void;
    /** Resolves when the packets that a repository has now are stored or have failed. */
    flushRepo(repo: string, deadline: number, signal: AbortSignal | undefined): Promise<void>;
    /** Fails all packets. */
    close(): void;
    /** Holds a packet, and so the later packets of its repository, until it is compressed and may be sent. */
    private awaitBytes;
    private laneOf;
    /** Forgets idle repositories. Their numbering must then restart in a higher epoch. Only a producer with a random name can pick epochs. */
    private evictIdleLanes;
    private advance;
    private nextEpoch;
    private openFailed;
    private fail;
    private backOff;
    private schedulePump;
    private pump;
    /** Builds one request from the packets of the first repositories in a node's queue. */
    private gather;
    private distribute;
    private readonly finish;
    private scheduleSweep;
    private sweep;
    private waiting;
    private exitWarning;
}
export {};
