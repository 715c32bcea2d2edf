"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.threads = threads;
exports.processes = processes;
// "waystation/pool": handlers that run in worker threads or child processes. It needs Node.js.
const node_url_1 = require("node:url");
const check_js_1 = require("./check.js");
const errors_js_1 = require("./errors.js");
const timing_js_1 = require("./timing.js");
const call_js_1 = require("./work/call.js");
const outcomes_js_1 = require("./work/outcomes.js");
const packet_js_1 = require("./work/packet.js");
const member_js_1 = require("./work/pool/member.js");
/**
 * Runs a module's handler in worker threads. Each concurrent call gets its own thread. At the time limit, the thread is ended and
 * replaced, even if it is in an endless loop. A relative path is resolved from the working directory.
 */
function threads(module, options = {}) {
    return pooled(member_js_1.startThread, module, options);
}
/** Runs a module's handler in child processes. The worker survives a handler that crashes, hangs or runs out of memory. */
function processes(module, options = {}) {
    return pooled(member_js_1.startProcess, module, options);
}
const POOL_OPTIONS = new Set(["export"]);
const LOAD_ALLOWANCE_MS = 600_000;
const CANNOT_START = "the handler cannot be started";
function pooled(start, module, options) {
    (0, check_js_1.checkOptions)(options, POOL_OPTIONS);
    const path = module instanceof URL ? module.href : (0, check_js_1.checkText)("module", module, Infinity);
    const url = path.startsWith("file:") ? path : (0, node_url_1.pathToFileURL)(path).href;
    const program = (0, member_js_1.childProgram)();
    const pool = new Pool(url, () => start(program, [url, options.export ?? "default"]));
    return Object.assign((input) => pool.call(input), { [packet_js_1.OPEN]: pool.open.bind(pool) });
}
/** A pool of threads or processes. It has no size limit of its own: a handler call starts a new one if none is idle. */
class Pool {
    url;
    start;
    members = new Set();
    idle = [];
    users = 0;
    warn;
    constructor(url, start) {
        this.url = url;
        this.start = start;
    }
    open(calls, warn) {
        this.users++;
        this.warn = warn;
        const loading = Array.from({ length: calls }, async () => {
            const member = await this.load();
            this.idle.push(member);
        });
        return { ready: Promise.all(loading).then(() => undefined), close: () => this.close() };
    }
    async call(input) {
        if (this.users === 0)
            throw (0, errors_js_1.invalid)("handler", "pass the value of threads or processes to work itself, without a wrapper");
        const packets = [input].flat();
        this.idle = this.idle.filter(({ alive }) => alive);
        const member = this.idle.pop() ?? (await this.replace(packets));
        try {
            return await (0, call_js_1.afterRenewals)(() => packets.some((packet) => packet[packet_js_1.AWAITS_RENEWAL]), () => {
                for (const { signal } of packets)
                    (0, timing_js_1.throwIfAborted)(signal);
                return member.call(packets, Array.isArray(input));
            });
        }
        finally {
            this.idle.push(member);
        }
    }
    /** Starts a thread or process for a waiting call. Loading the handler may be slow, so the call's time limit restarts afterwards. */
    async replace(packets) {
        try {
            for (const packet of packets)
                packet[packet_js_1.RESTART_LIMIT]?.(LOAD_ALLOWANCE_MS);
            const member = await this.load(packets[0]?.signal);
            for (const packet of packets)
                packet[packet_js_1.RESTART_LIMIT]?.(0);
            return member;
        }
        catch (cause) {
            if (!packets[0]?.signal.aborted)
                this.warn?.(CANNOT_START, cause);
            throw new outcomes_js_1.Retry({ message: CANNOT_START, uncharged: true, cause });
        }
    }
    async load(signal) {
        const member = new member_js_1.Member(this.start(), (message, cause) => this.warn?.(message, cause));
        this.members.add(member);
        void member.ended.then(() => this.members.delete(member));
        const giveUp = () => member.kill(signal?.reason);
        signal?.addEventListener("abort", giveUp);
        try {
            await member.loaded;
            return member;
        }
        catch (cause) {
            member.kill(cause);
            throw (0, errors_js_1.invalid)("handler", `cannot load ${this.url}: ${(0, errors_js_1.messageOf)(cause)}`);
        }
        finally {
            signal?.removeEventListener("abort", giveUp);
        }
    }
    async close() {
        if (--this.users > 0)
            return;
        this.idle = [];
        for (const member of this.members)
            member.kill(new Error("the worker has ended"));
        await Promise.all([...this.members].map((member) => member.ended));
    }
}
