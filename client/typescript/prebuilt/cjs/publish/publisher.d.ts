import type { CallOptions, Connection } from "../net/connection.js";
import type { Receipt } from "../wire/publish.js";
import type { Encoded } from "./encoder.js";
import { Lane, type Entry } from "./lane.js";
import type { Routed } from "./router.js";
import type { Window } from "./window.js";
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
    /** Whether the lane is queued for a node, in flight, or waiting. The code that ends this state must call `advance`. */
    busy: boolean;
    partition: number;
    layout: string;
    constructor(repo: string, epoch: number);
}
export declare class Publisher {
    private readonly connection;
    private readonly window;
    private readonly producer;
    private readonly sender;
    /** The lane of each repository. Idle lanes are kept, because they store the repository's next position. */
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
    /** Queues a packet. Exactly one of resolve and reject is called. The signal must not have aborted yet. */
    push(packet: Encoded, options: CallOptions, resolve: Pending["resolve"], reject: Pending["reject"], index?: number): Pending;
    /** Fails a packet now. It may still be stored if it was sent. */
    withdraw(entry: Pending, error: Error): void;
    /** Fails all packets. */
    close(): void;
    private awaitBytes;
    private laneOf;
    /** Removes idle lanes. Their repositories later restart under a higher epoch. A stable name keeps its lanes, as it cannot raise its own epoch. */
    private evictIdleLanes;
    private advance;
    private nextEpoch;
    private openFailed;
    private fail;
    private backOff;
    private schedulePump;
    private pump;
    /** Builds one frame from the first lanes of a queue. */
    private gather;
    private distribute;
    private readonly finish;
    private scheduleSweep;
    private sweep;
    private waiting;
    private exitWarning;
}
export {};
