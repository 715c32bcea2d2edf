import { type Content } from "../wire/packet.js";
import type { NextOptions, PacketData } from "./packet.js";
interface NextPacket {
    encoded: Uint8Array;
    /** The timer's name, if the packet sets a timer of the handler's own repository. */
    ownTimer: string | undefined;
}
/** The packets that a handler publishes and the timers that it cancels. They take effect when its packet is done. */
export declare class Effects {
    private readonly source;
    next: NextPacket[];
    readonly cancelledTimers: string[];
    /** Whether a next packet continues the chain. A timer does not, because it starts at depth 0. */
    deepens: boolean;
    usesTimers: boolean;
    /** Is set if the cluster has not confirmed that it knows timers. The attempt then fails with this error. */
    unsupported: Error | undefined;
    private bytes;
    constructor(source: Pick<PacketData, "repo" | "baseRepo">);
    add(content: Content, options: NextOptions): void;
    cancelTimer(name: string): void;
    /** Returns the repository's name as a settlement states it: empty for the handler's own repository. */
    private targetOf;
}
export {};
