/** Certificates for TLS. Each value is either PEM text or the path of a PEM file. Files are read again for each connection. */
export interface TlsOptions {
    /** The certificate authorities to trust. They replace the system's authorities. */
    ca?: string | Uint8Array | undefined;
    caFile?: string | undefined;
    /** A client certificate. */
    cert?: string | Uint8Array | undefined;
    certFile?: string | undefined;
    /** The client certificate's key. */
    key?: string | Uint8Array | undefined;
    keyFile?: string | undefined;
}
export interface HttpRequest {
    /** The node's address, such as `http://127.0.0.1:7401`. */
    address: string;
    method: string;
    /** The escaped path, including the query. */
    path: string;
    headers: Record<string, string>;
    body: Uint8Array | undefined;
}
export interface HttpResponse {
    status: number;
    /** Returns a header's value. `name` must be in lower case. */
    header(name: string): string | undefined;
    /** The chunks of the body. Ending the iteration early closes the connection. */
    body: AsyncIterable<Uint8Array>;
    /** Passes each chunk to the callback, which must not throw. There is no backpressure, so this is much cheaper than iterating. */
    forEach(take: (chunk: Uint8Array) => void): Promise<void>;
}
/** A request in progress. */
export interface Exchange {
    /** Resolves when the headers have arrived. */
    response: Promise<HttpResponse>;
    /** Reports whether the node may have received the request. */
    mayHaveArrived(error: unknown): boolean;
    /** Aborts the request. `response` then rejects. If the headers have already arrived, reading the body fails instead. */
    abort(): void;
}
/** What a worker shows to the thread that sends its pulses. The arrays are shared memory, whose layout `Progress` defines. */
export interface SharedProgress {
    readonly group: string;
    readonly timeLimitMs: number;
    readonly cells: Int32Array;
    readonly numbers: Float64Array;
    readonly repo: Uint16Array;
}
/** Sends keep-alive requests (pulses) from another thread, so that they continue while the event loop is blocked. */
export interface Pulses {
    /** Resolves when `repeat` is ready for use. Rejects if pulses cannot be sent. */
    start(): Promise<void>;
    /** Sends the request, with the current progress, at each interval until the signal aborts. Resolves after the first request. */
    repeat(request: HttpRequest, progress: SharedProgress | undefined, intervalMs: number, signal: AbortSignal): Promise<void>;
}
export interface Transport {
    /** Sends keep-alive requests while the event loop is blocked. It is undefined if the runtime has no threads. */
    readonly pulses?: Pulses;
    /** Sends a request. If `background` is true and the runtime supports it, the request does not keep the process alive. */
    send(request: HttpRequest, background: boolean): Exchange;
    close(): void;
}
/** A compression format. `decompress` must fail if the result would exceed maxBytes. */
export interface Codec {
    compress?(content: Uint8Array): Uint8Array | Promise<Uint8Array>;
    decompress(content: Uint8Array, maxBytes: number): Uint8Array | Promise<Uint8Array>;
}
/** The gzip for whole messages. `decompress` is synchronous, which keeps a stream's frames in order. It must fail if the result would exceed maxBytes. */
export interface WireCodec {
    compress(message: Uint8Array): Promise<Uint8Array>;
    decompress(message: Uint8Array, maxBytes: number): Uint8Array;
}
export interface Platform {
    env: Readonly<Record<string, string | undefined>>;
    /** Returns the host name and process id as HOST-PID. Not every runtime has this method. */
    processName?(): string;
    gzip: Codec;
    zstd: Codec | undefined;
    /** If this is missing, the runtime's messages travel uncompressed. */
    wireGzip?: WireCodec;
    /** Wraps a handler so that each call gets its own copy of the current async context. Only runtimes with async contexts have this method. */
    isolate?<Input>(handler: (input: Input) => unknown): (input: Input) => unknown;
    transport(tls: TlsOptions): Transport;
    readFile(path: string): Uint8Array;
    /** Reports whether an existing file can be read only once. */
    isPipe?(path: string): boolean;
    /** Runs `task` after the current task and its promise callbacks have finished. */
    defer(task: () => void): void;
    /** Prints the message, and makes the process fail, if it exits before the returned function is called. */
    warnAtExit(message: () => string): () => void;
}
