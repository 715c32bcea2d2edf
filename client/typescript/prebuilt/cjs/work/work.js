"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Workers = void 0;
// Implements `work`, `workBatch` and `workAcross`, including the warm-up, the abort signal and the process signals.
const check_js_1 = require("../check.js");
const errors_js_1 = require("../errors.js");
const timing_js_1 = require("../timing.js");
const across_js_1 = require("./across.js");
const options_js_1 = require("./options.js");
const packet_js_1 = require("./packet.js");
const runners_js_1 = require("./runners.js");
const signals_js_1 = require("./signals.js");
const worker_js_1 = require("./worker.js");
const MAX_ACROSS = 4096;
/** The workers of one client. */
class Workers {
    connection;
    compression;
    flush;
    tracing;
    running = new Map();
    constructor(connection, compression, flush, tracing) {
        this.connection = connection;
        this.compression = compression;
        this.flush = flush;
        this.tracing = tracing;
    }
    async work(group, handler, options) {
        const config = (0, options_js_1.configure)(group, options, false, this.connection.platform.processName?.());
        await this.run(config, (0, runners_js_1.singleRunner)(this.wrapped(handler, config)), handler, config.concurrency);
    }
    async workBatch(group, handler, options) {
        const config = (0, options_js_1.configure)(group, options, true, this.connection.platform.processName?.());
        await this.run(config, (0, runners_js_1.batchRunner)(this.wrapped(handler, config)), handler, config.concurrency);
    }
    async workAcross(group, handler, { size = 32, waitMs = 20, ...options }) {
        (0, check_js_1.checkInteger)("size", size, 1, MAX_ACROSS);
        (0, check_js_1.checkNumber)("waitMs", waitMs, 0, 86_400_000);
        const batches = (0, check_js_1.checkInteger)("concurrency", options.concurrency ?? 1, 1);
        const config = (0, options_js_1.configure)(group, { ...options, concurrency: batches * size }, false, this.connection.platform.processName?.());
        const batcher = new across_js_1.Batcher(this.wrapped(handler, config), size, waitMs, batches, config.onWarning);
        await this.run(config, batcher.join, handler, batches, () => batcher.stop());
    }
    /** Drains all workers, and resolves when they have ended. Running handlers are aborted, and their packets released. */
    async stop() {
        for (const worker of this.running.keys())
            worker.drain(0);
        await Promise.allSettled(this.running.values());
    }
    wrapped(handler, config) {
        const traced = this.tracing?.wrap(handler, config) ?? handler;
        return this.connection.platform.isolate?.(traced) ?? traced;
    }
    async run(config, runner, handler, calls, onDrain) {
        if (typeof handler !== "function") {
            throw (0, errors_js_1.invalid)("handler", `must be a function, not ${(0, check_js_1.typeName)(handler)}: for a module's path, use threads or processes of "waystation/pool"`);
        }
        const { connection, compression } = this;
        (0, timing_js_1.throwIfAborted)(connection.closed);
        if (config.signal?.aborted)
            return;
        const worker = new worker_js_1.Worker({ connection, compression, config }, runner);
        if (onDrain)
            worker.draining.addEventListener("abort", onDrain);
        const resources = handler[packet_js_1.OPEN]?.(calls, config.onWarning);
        const unlisten = (0, timing_js_1.onAbort)([config.signal], () => worker.drain());
        const unsubscribe = config.handleSignals === false ? undefined : (0, signals_js_1.onStopSignal)(() => worker.onSignal(), () => worker.drain(0), this.flush);
        try {
            const ended = warmUp(worker.draining, resources?.ready, config.warmUp).then(() => worker.run());
            this.running.set(worker, ended);
            await ended;
        }
        finally {
            this.running.delete(worker);
            unlisten();
            unsubscribe?.();
            await resources?.close();
        }
    }
}
exports.Workers = Workers;
/** Resolves when the warm-up has finished, or earlier if the worker is stopped. */
function warmUp(draining, ready, own) {
    return new Promise((resolve, reject) => {
        (0, timing_js_1.onAbort)([draining], resolve);
        Promise.all([ready, Promise.resolve(draining).then(own)]).then(resolve, reject);
    });
}
