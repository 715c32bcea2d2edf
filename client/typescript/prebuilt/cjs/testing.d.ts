import { Client, type ClientOptions } from "./node.js";
export { SimulatedGroup, type SimulatedGroupOptions } from "./work/simulated.js";
export interface TemporaryNodeOptions {
    /** The node's program. Default: `WAYSTATION_BIN`, or else `waystation` on the `PATH`. */
    binary?: string | undefined;
    /** More flags for the node, such as `["--partitions", "1"]`. */
    args?: readonly string[] | undefined;
}
/** Starts a node on free loopback ports, with its data in a temporary folder. Resolves when the node serves. */
export declare function temporaryNode(options?: TemporaryNodeOptions): Promise<TemporaryNode>;
/** A node for tests. It does not keep the process alive, and is removed at the latest when the process exits. */
declare class TemporaryNode {
    #private;
    private readonly binary;
    private readonly args;
    /** The HTTP address, such as `http://127.0.0.1:40123`. It stays the same after a restart. */
    address: string;
    /** The most recent output of the node. */
    log: string;
    constructor(binary: string, args: readonly string[]);
    /** The id of the node's process, while it runs. */
    get pid(): number | undefined;
    /** Returns a client that is closed when `stop` is called. It ignores the key, namespace and TLS settings of the environment. */
    client(options?: ClientOptions): Client;
    /** Starts the node again after `kill`, with the same data and address. */
    start(): Promise<void>;
    /** Ends the node at once, as a crash would. Its data stays. */
    kill(): Promise<void>;
    /** Kills the node and starts it again. */
    restart(): Promise<void>;
    /** Closes the clients that `client()` has returned, ends the node and deletes its data. */
    stop(): Promise<void>;
    [Symbol.asyncDispose](): Promise<void>;
}
export type { TemporaryNode };
