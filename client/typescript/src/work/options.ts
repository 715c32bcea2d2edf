import { checkInteger, checkOptions, checkText, typeName } from "../check.js";
import type { Compression } from "../compression.js";
import { invalid, WaystationError } from "../errors.js";
import type { Connection } from "../net/connection.js";
import { randomName } from "../wire/bytes.js";
import type { BreakerOptions, BreakerState } from "./breaker.js";
import { describe, isDead } from "./outcomes.js";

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

export const MAX_LEASE_MS = 43_200_000;
export const DEFAULT_BATCH = 32;
const MAX_UINT32 = 2 ** 32 - 1;
const MAX_PACKETS = 1 << 20;

type Check = (field: string, value: unknown) => unknown;

const whole = (least: number, most = MAX_UINT32): Check => (field, value) => checkInteger(field, value, least, most);
const text = (maxBytes: number): Check => (field, value) => checkText(field, value, maxBytes);
const typed = (...types: string[]): Check => (field, value) => {
  if (!types.includes(typeName(value))) throw invalid(field, `must be of the type ${types.join(" or ")}, not ${typeName(value)}`);
};
const patterns: Check = (field, value) => {
  if (!Array.isArray(value) || value.some((item) => typeof item !== "string")) throw invalid(field, 'must be an array of patterns, as in ["emails"]');
};

const CHECKS: Record<keyof WorkOptions, Check> = {
  repos: patterns,
  kinds: patterns,
  concurrency: whole(1, MAX_PACKETS),
  signal(field, value) {
    if (typeof (value as Partial<AbortSignal> | null)?.aborted !== "boolean") throw invalid(field, "must be an AbortSignal, such as controller.signal");
  },
  handleSignals: typed("boolean"),
  drainTimeoutMs: whole(0),
  exitWhenEmptyMs: whole(0),
  timeLimitMs: whole(1),
  leaseMs: whole(1000, MAX_LEASE_MS),
  credit: whole(1, MAX_PACKETS),
  maxBatch: whole(1, MAX_PACKETS),
  existingGroup: typed("boolean"),
  verifyChecksums: typed("boolean"),
  warmUp: typed("function"),
  slowStart: typed("boolean"),
  breaker: typed("object", "boolean"),
  name: text(128),
  version: text(128),
  metadata(field, pairs) {
    typed("object")(field, pairs);
    for (const [key, value] of Object.entries(pairs as object)) checkText(`${field}.${key}`, value, Infinity);
  },
  weight: whole(1),
  variant: text(64),
  onSettled: typed("function"),
  onWarning: typed("function"),
};
const OPTION_NAMES = new Set(Object.keys(CHECKS));

const BREAKER_CHECKS: Record<keyof BreakerOptions, Check> = {
  failures: whole(1),
  restMs: whole(1),
  trials: whole(1),
  isFailure: typed("function"),
  onChange: typed("function"),
};

export function configure(group: string, options: WorkOptions, batches: boolean, processName?: string): WorkConfig {
  check(group, options);
  const concurrency = options.concurrency ?? 1;
  const callSize = batches ? (options.maxBatch ?? DEFAULT_BATCH) : 1;
  const credit = options.credit ?? Math.min(concurrency * (batches ? 2 * callSize : 4), MAX_PACKETS);
  const share = Math.min(Math.max(Math.floor(credit / concurrency), 1), DEFAULT_BATCH);
  const largeLeases = !batches && options.maxBatch === undefined;
  const limitsByCredit = options.credit !== undefined || Boolean(options.slowStart) || Boolean(options.breaker);
  // Shorten the name so that the worker id fits into 128 bytes. 24 UTF-16 units take at most 72 bytes.
  const label = options.name ? `${options.name.slice(0, 24)}-` : "";
  const onWarning = guarded(options.onWarning ?? consoleWarning(group), consoleWarning(group), undefined);
  return {
    ...options,
    onWarning,
    ...(options.onSettled && { onSettled: guarded(options.onSettled, onWarning, undefined) }),
    breaker: options.breaker ? configureBreaker(options.breaker === true ? {} : options.breaker, onWarning) : undefined,
    group,
    worker: !label && processName ? `${processName}-${randomName().slice(0, 12)}` : label + randomName(),
    concurrency,
    credit,
    callSize,
    maxBatch: batches ? callSize : (options.maxBatch ?? share),
    drainTimeoutMs: options.drainTimeoutMs ?? 25_000,
    timeLimitMs: options.timeLimitMs ?? 3_600_000,
    largeLeases,
    extraPackets: largeLeases && !limitsByCredit,
    creditGrows: !limitsByCredit,
  };
}

type Warn = (message: string, error: unknown) => void;

function configureBreaker(options: BreakerOptions, warn: Warn): Required<BreakerOptions> {
  const warnOfChange = (state: BreakerState): void => {
    warn(`the circuit breaker is ${state}`, undefined);
  };
  return {
    failures: options.failures ?? 5,
    restMs: options.restMs ?? 60_000,
    trials: options.trials ?? 1,
    isFailure: guarded(options.isFailure ?? ((error) => !isDead(error)), warn, true),
    onChange: guarded(options.onChange ?? warnOfChange, warn, undefined),
  };
}

function consoleWarning(group: string): Warn {
  return (message, error) => {
    const detail = error instanceof WaystationError ? error.message : describe(error);
    console.warn(`waystation: group ${group}: ${message}${error === undefined ? "" : `: ${detail}`}`);
  };
}

/** Wraps a user's callback so that an exception becomes a warning, and does not interrupt the worker. */
function guarded<A extends unknown[], R>(callback: (...args: A) => R, warn: Warn, otherwise: R): (...args: A) => R {
  return (...args) => {
    try {
      return callback(...args);
    } catch (error) {
      warn("a callback in the options has failed", error);
      return otherwise;
    }
  };
}

function check(group: string, options: WorkOptions): void {
  if (checkText("group", group, Infinity) === "") throw invalid("group", "is empty");
  checkOptions(options, OPTION_NAMES);
  checkAll(options, CHECKS, "");
  if (typeof options.breaker !== "object") return;
  checkOptions(options.breaker, new Set(Object.keys(BREAKER_CHECKS)));
  checkAll(options.breaker, BREAKER_CHECKS, "breaker.");
}

function checkAll(options: object, checks: Record<string, Check>, prefix: string): void {
  for (const [name, value] of Object.entries(options)) if (value !== undefined) checks[name]?.(prefix + name, value);
}
