import { type Result } from "../results/result.js";
import type { Content, PacketOptions } from "../wire/packet.js";
import type { WorkConfig } from "../work/options.js";
import { type Packet } from "../work/packet.js";
import type { OpenTelemetry, Span, Tracer, TracerProvider } from "./api.js";
export interface TracingOptions {
    /** To turn tracing on, pass the module "@opentelemetry/api". */
    tracing?: OpenTelemetry | undefined;
    /** The provider to use instead of the global provider. It needs the option `tracing`. */
    tracerProvider?: TracerProvider | undefined;
}
/** Checks the tracing options, and returns the client's Tracing. Returns undefined if tracing is off. */
export declare function configureTracing({ tracing, tracerProvider }: TracingOptions): Tracing | undefined;
export declare class Tracing {
    private readonly api;
    private readonly tracer;
    constructor(api: OpenTelemetry, tracer: Tracer);
    /** Starts the span for publishing one packet. The caller must validate the content first. */
    send(repo: string, content: Content, options: PacketOptions): Send;
    /** Wraps `handler` so that each call runs inside a new span. */
    wrap<Input extends Packet | Packet[]>(handler: (input: Input) => unknown, config: WorkConfig): (input: Input) => unknown;
    private startProcess;
    private activeSpan;
}
/** The span that covers the publishing of one packet. */
export declare class Send {
    private readonly span;
    readonly options: PacketOptions;
    /** @param options The options with which the packet must be sent. */
    constructor(span: Span, options: PacketOptions);
    stored({ id, sequence, duplicate }: {
        id: string;
        sequence: number;
        duplicate?: boolean;
    }): void;
    failed(error: unknown): void;
    /** Awaits a call's result and ends the span. A NoResultError counts as success, because the packet was stored. */
    call<R extends Result>(answer: Promise<R>): Promise<R>;
}
