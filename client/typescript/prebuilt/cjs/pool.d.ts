import { type Packet } from "./work/packet.js";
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
export declare function threads(module: string | URL, options?: PoolOptions): PooledHandler;
/** Runs a module's handler in child processes. The worker survives a handler that crashes, hangs or runs out of memory. */
export declare function processes(module: string | URL, options?: PoolOptions): PooledHandler;
