import { Cluster } from "./cluster.js";
import { Nodes } from "./nodes.js";
import type { HttpResponse, Platform, Pulses } from "./platform.js";
import { type Settings } from "./settings.js";
import { WireCompression } from "./wire-compression.js";
export interface Request {
    method: "GET" | "POST" | "DELETE";
    /** The escaped path, including the query. */
    path: string;
    /** A Uint8Array is sent as protobuf. Any other object is sent as JSON. */
    body?: Uint8Array | object | undefined;
    headers?: Record<string, string>;
    signal?: AbortSignal | undefined;
    /** The request fails if the node sends nothing for this long while the client waits for it. Default: 10 s. */
    silenceMs?: number;
    /** Replaces `silenceMs` until the headers have arrived. */
    headMs?: number;
    /** If true, the request does not keep the process alive, and does not mark its node as in use. */
    background?: boolean;
    /** An HTTP status of 300 or higher that is treated as a success. */
    accept?: number | undefined;
}
export interface Answer extends HttpResponse {
    /** The request's headers. Pass them to `Settings.reconsider` with any error that the body carries. */
    sent: Record<string, string>;
}
/** Options that end a call early. */
export interface CallOptions {
    /** If this signal aborts, the call rejects with the signal's reason. A request that was already sent may still take effect. */
    signal?: AbortSignal | undefined;
    /** How long to keep trying. Default: the client's `timeoutMs`. */
    timeoutMs?: number | undefined;
}
export interface RetryOptions extends CallOptions {
    /** Whether the request is safe to repeat when its outcome is unknown. */
    repeatable?: boolean;
    /** Whether the node may take unlimited time for the request. */
    lasts?: boolean;
    tries?: number;
}
export declare const SILENCE_MS = 10000;
export declare const MAX_ANSWER: number;
/** The client's connection to its cluster. It sends requests to a chosen node, and can retry them at other nodes. */
export declare class Connection {
    readonly settings: Settings;
    readonly platform: Platform;
    readonly timeoutMs: number;
    /** The configured addresses, followed by the discovered addresses. */
    readonly addresses: string[];
    readonly nodes: Nodes;
    readonly cluster: Cluster;
    readonly compression: WireCompression;
    private readonly transport;
    private readonly closing;
    private current;
    private discoverAt;
    /** The extra time for each byte of a large body. It grows when such a request times out, up to the slowest rate that a node accepts. */
    private uploadMsPerByte;
    constructor(settings: Settings, platform: Platform, timeoutMs: number, wireCompression?: boolean);
    /** A signal that aborts with a ClosedError when the client is closed. */
    get closed(): AbortSignal;
    get pulses(): Pulses | undefined;
    /** The address of the node to use. It changes if that node fails or a nearer one answers. Await the first probes before reading it. */
    get address(): string;
    /** Records that an address has failed, and switches to the next node unless another request has already switched. */
    failed(address: string): void;
    private probe;
    /** Adds the address of a confirmed cluster member. If the list is full, the oldest discovered address is removed. */
    add(address: string): void;
    /** Adds the scheme to an address that the node at `from` has advertised. Returns undefined if this client cannot use the address. */
    advertised(host: string, from: string): string | undefined;
    /** Finds the cluster's other nodes in the background, and adds their addresses. It does nothing if it ran recently. */
    discover(): void;
    /**
     * Sends a request once, and resolves when the headers of a successful answer have arrived. The caller must read the
     * body. Both this method and reading the body can throw a WaystationError, or the reason of the request's signal.
     */
    stream(address: string, request: Request): Promise<Answer>;
    /** If another cluster has answered, finds out in the background whether the client must change to it. */
    private checkCluster;
    /** Sends one request to one node, and returns the whole response body. */
    send(address: string, request: Request): Promise<Uint8Array>;
    /** Sends one request to one node, and parses the response as JSON. */
    jsonAt<T>(address: string, request: Request): Promise<T>;
    /**
     * Calls `attempt` with one node after another, until it succeeds, fails permanently or times out. After an unknown
     * outcome, `attempt` is called again only if `options.repeatable` is true.
     */
    retry<T>(options: RetryOptions, attempt: (address: string, leftMs: number) => Promise<T>): Promise<T>;
    /** Calls a JSON route at any node. A GET is repeatable unless the options say otherwise. */
    json<T>(request: Request, options?: RetryOptions): Promise<T>;
    /** Returns the extra time to allow for sending to a distant node. It assumes 16 KiB per round trip, which TCP achieves at 1 % loss. */
    transitMs(address: string, bytes: number): number;
    /** Returns the timeout for a worker's request. It grows with the size of the body, because the link may be slow. */
    answerLimitMs(address: string, bytes: number): number;
    close(): void;
}
/** Builds a path in which each value is escaped as one segment or parameter. */
export declare function route(parts: TemplateStringsArray, ...values: (string | number)[]): string;
export declare function parseJson(body: Uint8Array | string): unknown;
