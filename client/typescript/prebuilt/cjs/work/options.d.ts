import type { Compression } from "../compression.js";
import { WaystationError } from "../errors.js";
import type { Connection } from "../net/connection.js";
import type { BreakerOptions } from "./breaker.js";
/** The options of `work`, `workBatch` and `workAcross`. Durations are in milliseconds. */
export interface WorkOptions {
    /** How many handler calls run at once, each for another repository. The default is 1. */
    concurrency?: number;
    /** When this signal aborts, the worker drains and stops. */
    signal?: AbortSignal;
    /** Whether SIGTERM and SIGINT drain the worker. The default is true. Set false inside a host such as an editor. */
    handleSignals?: boolean;
    /** How long running handlers may continue in a drain. The default is 25,000. */
    drainTimeoutMs?: number;
    /** Ends the worker once it has had no packets for this long. */
    exitWhenEmptyMs?: number;
    /** The hard limit for one handler call. The default is one hour. */
    timeLimitMs?: number;
    /** How soon another worker takes over after a crash: 1 s to 12 h. The default is the group's setting. */
    leaseMs?: number;
    /** The most packets that the worker holds, running or waiting. Default: 4 × concurrency, or two batches per call, and more if round trips are long. */
    credit?: number;
    /** How many packets of one repository arrive under one lease. With `workBatch` the default is 32. */
    maxBatch?: number;
    /** Fails with NOT_FOUND if the group does not exist, instead of creating it. */
    existingGroup?: boolean;
    /** Checks each content against its CRC-32C, to detect damage between the node and the worker. The default is true. */
    verifyChecksums?: boolean;
    /** Runs before the worker requests its first packet. Its signal aborts if the worker is stopped meanwhile. */
    warmUp?: (signal: AbortSignal) => unknown;
    /** Starts with one packet at a time, and doubles that number as packets succeed. */
    slowStart?: boolean;
    /** Turns on the circuit breaker; `true` selects its defaults. */
    breaker?: BreakerOptions | boolean;
    /** The worker's label in listings. Several workers may share it. Default: HOST-PID-RANDOM. */
    name?: string;
    /** The version of the worker's program, for listings and dead letters. */
    version?: string;
    /** Describes the worker in listings: at most 16 pairs. */
    metadata?: Record<string, string>;
    /** The worker's share of packets, relative to the group's other workers. The default is 1. */
    weight?: number;
    /** The variant of the group that the worker belongs to, such as a canary. */
    variant?: string;
    /** Is called with the node's final answer to each settlement of a handled packet. */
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
    /** The settlement made the packet a dead letter. */
    dead: boolean;
    /** Set if the node refused the settlement, as it does after a lost lease. */
    error: WaystationError | undefined;
}
/** The options, checked and with their defaults. */
export interface WorkConfig extends Omit<WorkOptions, "breaker"> {
    group: string;
    /** The id by which the node knows this worker's leases. */
    worker: string;
    concurrency: number;
    credit: number;
    /** Whether the credit may grow when round trips are long. It is false if `credit`, `slowStart` or `breaker` is set. */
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
export declare function configure(group: string, options: WorkOptions, batches: boolean, processName?: string): WorkConfig;
