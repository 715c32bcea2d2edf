import type { Connection } from "../net/connection.js";
import type { Progress } from "./progress.js";
export interface StreamListener {
    /** Whether a node has answered on an earlier stream. */
    readonly everServed: boolean;
    readonly progress?: Progress | undefined;
    onResponse(payload: Uint8Array): void;
    /** Called when the stream becomes idle or ends. */
    wake(): void;
}
/** One work stream. The node's messages arrive in one long response. The worker sends each of its messages as a separate request. */
export declare class WorkStream {
    private readonly connection;
    readonly address: string;
    private readonly listener;
    /** Whether the stream is ready to send the next message. */
    idle: boolean;
    /** The reason why the stream has ended, or undefined while it is open. */
    failure: Error | undefined;
    private path;
    /** The headers with which the stream was opened. */
    private sent;
    private closing;
    private readonly aborter;
    private cancelDeadline;
    constructor(connection: Connection, address: string, group: string, open: Uint8Array, listener: StreamListener);
    send(message: Uint8Array): void;
    /** Tells the node that no more messages follow. The node then takes back the unstarted packets without counting an attempt, and ends the stream. */
    halfClose(keepReading: boolean): void;
    /** Breaks the connection. The worker keeps its leases, and its next stream takes them over. */
    break(why: string): void;
    private receive;
    private beginPulses;
    private onFrame;
    private request;
    private endIn;
    private end;
}
