import { type Content } from "../wire/packet.js";
import type { WorkContext } from "./options.js";
import type { CallState, Output, PacketData } from "./packet.js";
/** Sends one attempt's live output, with one write in flight. The node's limit on the output also bounds the buffer. */
export declare class OutputWriter implements Output {
    private readonly context;
    private readonly packet;
    private readonly call;
    private unsent;
    private written;
    private stored;
    private sending;
    private readonly givenUp;
    constructor(context: WorkContext, packet: PacketData, call: () => CallState);
    write(data: Content): void;
    /** Returns a promise that resolves once all output is stored or dropped, or undefined if no output is pending. */
    flush(): Promise<void> | undefined;
    private sendAll;
    /** Sends output, and retries after temporary failures. Retries are safe because the node ignores duplicate bytes. */
    private send;
}
