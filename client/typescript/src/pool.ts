// "waystation/pool": handlers that run in worker threads or child processes. It needs Node.js.
import { pathToFileURL } from "node:url";
import { checkOptions, checkText } from "./check.js";
import { invalid, messageOf } from "./errors.js";
import { throwIfAborted } from "./timing.js";
import { afterRenewals } from "./work/call.js";
import { Retry } from "./work/outcomes.js";
import { AWAITS_RENEWAL, type Limited, OPEN, type Openable, type Packet, RESTART_LIMIT, type Warn } from "./work/packet.js";
import { type Child, childProgram, Member, type PooledPacket, startProcess, startThread } from "./work/pool/member.js";

export interface PoolOptions {
  /** The name under which the module exports the handler. Default: its default export. */
  export?: string | undefined;
}

/** A handler for `work`, `workBatch` or `workAcross`. */
export type PooledHandler = (input: Packet | Packet[]) => Promise<unknown>;

/**
 * Runs a module's handler in worker threads. Each concurrent call gets its own thread. At the time limit, the thread is ended and
 * replaced, even if it is in an endless loop. A relative path is resolved from the working directory.
 */
export function threads(module: string | URL, options: PoolOptions = {}): PooledHandler {
  return pooled(startThread, module, options);
}

/** Runs a module's handler in child processes. The worker survives a handler that crashes, hangs or runs out of memory. */
export function processes(module: string | URL, options: PoolOptions = {}): PooledHandler {
  return pooled(startProcess, module, options);
}

const POOL_OPTIONS = new Set(["export"]);
const LOAD_ALLOWANCE_MS = 600_000;
const CANNOT_START = "the handler cannot be started";

function pooled(start: typeof startThread, module: string | URL, options: PoolOptions): PooledHandler & Openable {
  checkOptions(options, POOL_OPTIONS);
  const path = module instanceof URL ? module.href : checkText("module", module, Infinity);
  const url = path.startsWith("file:") ? path : pathToFileURL(path).href;
  const program = childProgram();
  const pool = new Pool(url, () => start(program, [url, options.export ?? "default"]));
  return Object.assign((input: Packet | Packet[]) => pool.call(input as PooledPacket | PooledPacket[]), { [OPEN]: pool.open.bind(pool) });
}

/** A pool of threads or processes. It has no size limit of its own: a handler call starts a new one if none is idle. */
class Pool {
  private readonly members = new Set<Member>();
  private idle: Member[] = [];
  private users = 0;
  private warn: Warn | undefined;

  constructor(private readonly url: string, private readonly start: () => Child) {}

  open(calls: number, warn: Warn): { ready: Promise<void>; close: () => Promise<void> } {
    this.users++;
    this.warn = warn;
    const loading = Array.from({ length: calls }, async () => {
      const member = await this.load();
      this.idle.push(member);
    });
    return { ready: Promise.all(loading).then(() => undefined), close: () => this.close() };
  }

  async call(input: PooledPacket | PooledPacket[]): Promise<unknown> {
    if (this.users === 0) throw invalid("handler", "pass the value of threads or processes to work itself, without a wrapper");
    const packets: (PooledPacket & Limited)[] = [input].flat();
    this.idle = this.idle.filter(({ alive }) => alive);
    const member = this.idle.pop() ?? (await this.replace(packets));
    try {
      return await afterRenewals(() => packets.some((packet) => packet[AWAITS_RENEWAL]), () => {
        for (const { signal } of packets) throwIfAborted(signal);
        return member.call(packets, Array.isArray(input));
      });
    } finally {
      this.idle.push(member);
    }
  }

  /** Starts a thread or process for a waiting call. Loading the handler may be slow, so the call's time limit restarts afterwards. */
  private async replace(packets: (Packet & Limited)[]): Promise<Member> {
    try {
      for (const packet of packets) packet[RESTART_LIMIT]?.(LOAD_ALLOWANCE_MS);
      const member = await this.load(packets[0]?.signal);
      for (const packet of packets) packet[RESTART_LIMIT]?.(0);
      return member;
    } catch (cause) {
      if (!packets[0]?.signal.aborted) this.warn?.(CANNOT_START, cause);
      throw new Retry({ message: CANNOT_START, uncharged: true, cause });
    }
  }

  private async load(signal?: AbortSignal): Promise<Member> {
    const member = new Member(this.start(), (message, cause) => this.warn?.(message, cause));
    this.members.add(member);
    void member.ended.then(() => this.members.delete(member));
    const giveUp = (): void => member.kill(signal?.reason);
    signal?.addEventListener("abort", giveUp);
    try {
      await member.loaded;
      return member;
    } catch (cause) {
      member.kill(cause);
      throw invalid("handler", `cannot load ${this.url}: ${messageOf(cause)}`);
    } finally {
      signal?.removeEventListener("abort", giveUp);
    }
  }

  private async close(): Promise<void> {
    if (--this.users > 0) return;
    this.idle = [];
    for (const member of this.members) member.kill(new Error("the worker has ended"));
    await Promise.all([...this.members].map((member) => member.ended));
  }
}
