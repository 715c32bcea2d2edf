import type { Compression } from "../compression.js";
import { WaystationError } from "../errors.js";
import type { Connection } from "../net/connection.js";
import type { BreakerOptions } from "./breaker.js";
/** The options of `work`, `workBatch` and `workAcross`. Durations are in milliseconds. */
export interface WorkOptions {
    /**
     * The repositories that a new group takes, such as `["emails", "acme/*"]`, or `["*"]` for all.
     * Without `repos` or `kinds`, the worker creates no group, and fails with NOT_FOUND if it is missing.
     * If the group exists with other `repos` or `kinds`, the worker fails with INVALID_ARGUMENT.
     */
    repos?: readonly string[];
    /** Like `repos`, for the kinds of packets. */
    kinds?: readonly string[];
    /** How many handler calls run at once. Concurrent calls always handle different repositories. The default is 1. */
    concurrency?: number;
    /** When this signal aborts, the worker drains and stops. */
    signal?: AbortSignal;
    /** Whether SIGTERM and SIGINT drain the worker. The default is true. Set it to false if the worker runs inside another program, such as an editor. */
    handleSignals?: boolean;
    /** How long running handlers may continue once the worker is asked to stop. The default is 25,000. */
    drainTimeoutMs?: number;
    /** Ends the worker once it has had no packets for this long. */
    exitWhenEmptyMs?: number;
    /** The hard limit for one handler call. The default is one hour. */
    timeLimitMs?: number;
    /** The length of a lease, from 1 s to 12 h. After a crash, another worker takes over within this time. The default is the group's setting. */
    leaseMs?: number;
    /** How many running and waiting packets the worker may hold. Default: 4 × concurrency, or two batches per call. Long round trips raise the default. */
    credit?: number;
    /** How many packets of one repository arrive under one lease. With `workBatch` the default is 32. */
    maxBatch?: number;
    /** If true, the worker fails with NOT_FOUND if the group does not exist, even with `repos` or `kinds`. */
    existingGroup?: boolean;
    /** Checks each content against its CRC-32C, to detect damage between the node and the worker. The default is true. */
    verifyChecksums?: boolean;
    /** Runs before the worker requests its first packet. Its signal aborts if the worker is stopped meanwhile. */
    warmUp?: (signal: AbortSignal) => unknown;
    /** If true, the worker starts with one packet at a time, and doubles that number as packets succeed. */
    slowStart?: boolean;
    /** Turns on the circuit breaker; `true` selects its defaults. */
    breaker?: BreakerOptions | boolean;
    /** The worker's label in listings. Several workers may share it. Default: HOST-PID-RANDOM. */
    name?: string;
    /** The version of the worker's program. It is shown in listings and dead letters. */
    version?: string;
    /** Up to 16 key-value pairs that describe the worker in listings. */
    metadata?: Record<string, string>;
    /** The worker's share of packets, relative to the group's other workers. The default is 1. */
    weight?: number;
    /** The name of the subset of the group's workers, such as a canary, to which this worker belongs. */
    variant?: string;
    /** Called when the node gives its final answer to the settlement of a handled packet. */
    onSettled?: (settled: Settled) => void;
    /** Receives unexpected errors of the handler, lost connections and the like. The default writes to `console.warn`. */
    onWarning?: (message: string, error: unknown) => void;
}
/** The options of `workAcross`. Here `concurrency` counts batches, and the other options count packets. */
export interface AcrossOptions extends WorkOptions {
    /** The maximum number of packets in a batch: up to 4,096. The default is 32. */
    size?: number;
    /** How long the first packet of a batch waits for others. The default is 20. */
    waitMs?: number;
}
/** The node's answer to a settlement. */
export interface Settled {
    repo: string;
    sequence: number;
    leaseToken: number;
    /** The outcome that the worker reported. */
    outcome: "done" | "retry" | "dead";
    /** Whether the packet became a dead letter because of this settlement. */
    dead: boolean;
    /** Set if the node refused the settlement, as it does after a lost lease. */
    error: WaystationError | undefined;
}
/** A worker's options after they were validated and the defaults were filled in. */
export interface WorkConfig extends Omit<WorkOptions, "breaker"> {
    group: string;
    /** The id by which the node knows this worker's leases. */
    worker: string;
    concurrency: number;
    credit: number;
    /** Whether the worker may hold more packets when round trips are long. It is false if `credit`, `slowStart` or `breaker` is set. */
    creditGrows: boolean;
    maxBatch: number;
    drainTimeoutMs: number;
    timeLimitMs: number;
    /** The maximum number of packets in one handler call. */
    callSize: number;
    largeLeases: boolean;
    extraPackets: boolean;
    breaker: Required<BreakerOptions> | undefined;
    onWarning: (message: string, error: unknown) => void;
}
/** The state that all parts of one worker share. */
export interface WorkContext {
    connection: Connection;
    compression: Compression;
    config: WorkConfig;
}
export declare const MAX_LEASE_MS = 43200000;
export declare const DEFAULT_BATCH = 32;
export declare function configure(group: string, options: WorkOptions, batches: boolean, processName?: string): WorkConfig;
