// Implements `work`, `workBatch` and `workAcross`, including the warm-up, the abort signal and the process signals.
import { checkInteger, checkNumber, typeName } from "../check.js";
import type { Compression } from "../compression.js";
import { invalid } from "../errors.js";
import type { Connection } from "../net/connection.js";
import { onAbort, throwIfAborted } from "../timing.js";
import type { Tracing } from "../tracing/tracing.js";
import { Batcher } from "./across.js";
import type { Delivery } from "./delivery.js";
import type { Runner } from "./dispatcher.js";
import { type AcrossOptions, configure, type WorkConfig, type WorkOptions } from "./options.js";
import { type AcrossHandler, type BatchHandler, type Handler, OPEN, type Openable, type Packet } from "./packet.js";
import { batchRunner, singleRunner } from "./runners.js";
import { onStopSignal } from "./signals.js";
import { Worker } from "./worker.js";

const MAX_ACROSS = 4096;

/** The workers of one client. */
export class Workers {
  private readonly running = new Map<Worker, Promise<void>>();

  constructor(
    private readonly connection: Connection,
    private readonly compression: Compression,
    private readonly flush: () => Promise<void>,
    private readonly tracing?: Tracing,
  ) {}

  async work(group: string, handler: Handler<Delivery>, options: WorkOptions): Promise<void> {
    const config = configure(group, options, false, this.connection.platform.processName?.());
    await this.run(config, singleRunner(this.wrapped(handler, config)), handler, config.concurrency);
  }

  async workBatch(group: string, handler: BatchHandler<Delivery>, options: WorkOptions): Promise<void> {
    const config = configure(group, options, true, this.connection.platform.processName?.());
    await this.run(config, batchRunner(this.wrapped(handler, config)), handler, config.concurrency);
  }

  async workAcross(group: string, handler: AcrossHandler<Delivery>, { size = 32, waitMs = 20, ...options }: AcrossOptions): Promise<void> {
    checkInteger("size", size, 1, MAX_ACROSS);
    checkNumber("waitMs", waitMs, 0, 86_400_000);
    const batches = checkInteger("concurrency", options.concurrency ?? 1, 1);
    const config = configure(group, { ...options, concurrency: batches * size }, false, this.connection.platform.processName?.());
    const batcher = new Batcher(this.wrapped(handler, config), size, waitMs, batches, config.onWarning);
    await this.run(config, batcher.join, handler, batches, () => batcher.stop());
  }

  /** Drains all workers, and resolves when they have ended. Running handlers are aborted, and their packets released. */
  async stop(): Promise<void> {
    for (const worker of this.running.keys()) worker.drain(0);
    await Promise.allSettled(this.running.values());
  }

  private wrapped<Input extends Packet | Packet[]>(handler: (input: Input) => unknown, config: WorkConfig): (input: Input) => unknown {
    const traced = this.tracing?.wrap(handler, config) ?? handler;
    return this.connection.platform.isolate?.(traced) ?? traced;
  }

  private async run(config: WorkConfig, runner: Runner, handler: unknown, calls: number, onDrain?: () => void): Promise<void> {
    if (typeof handler !== "function") {
      throw invalid("handler", `must be a function, not ${typeName(handler)}: for a module's path, use threads or processes of "waystation/pool"`);
    }
    const { connection, compression } = this;
    throwIfAborted(connection.closed);
    if (config.signal?.aborted) return;
    const worker = new Worker({ connection, compression, config }, runner);
    if (onDrain) worker.draining.addEventListener("abort", onDrain);
    const resources = (handler as Openable)[OPEN]?.(calls, config.onWarning);
    const unlisten = onAbort([config.signal], () => worker.drain());
    const unsubscribe = config.handleSignals === false ? undefined : onStopSignal(() => worker.onSignal(), () => worker.drain(0), this.flush);
    try {
      const ended = warmUp(worker.draining, resources?.ready, config.warmUp).then(() => worker.run());
      this.running.set(worker, ended);
      await ended;
    } finally {
      this.running.delete(worker);
      unlisten();
      unsubscribe?.();
      await resources?.close();
    }
  }
}

/** Resolves when the warm-up has finished, or earlier if the worker is stopped. */
function warmUp(draining: AbortSignal, ready: Promise<void> | undefined, own: WorkOptions["warmUp"]): Promise<unknown> {
  return new Promise((resolve, reject) => {
    onAbort([draining], resolve);
    Promise.all([ready, Promise.resolve(draining).then(own)]).then(resolve, reject);
  });
}
