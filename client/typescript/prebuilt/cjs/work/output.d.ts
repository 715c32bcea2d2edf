import { type Content } from "../wire/packet.js";
import type { WorkContext } from "./options.js";
import type { CallState, Output, PacketData } from "./packet.js";
/** Sends one attempt's live output, one request at a time. The buffer is bounded because the node limits the size of the output. */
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
    /** If output is pending, returns a promise that resolves once all of it is stored or dropped. Otherwise returns undefined. */
    flush(): Promise<void> | undefined;
    private sendAll;
    /** Sends output, and retries after temporary failures. Retries are safe because the node ignores duplicate bytes. */
    private send;
}
