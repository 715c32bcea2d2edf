import { type CallOptions, type Connection } from "../net/connection.js";
import { type PacketOptions } from "../wire/packet.js";
import { type Result } from "./result.js";
/** Returns the URL path of a packet's result or output. `packet` is the packet's sequence (a number) or its id (a string). */
export declare function resultPath(repo: string, packet: number | string, group: string, suffix?: "" | "/output"): string;
export declare function getResult(connection: Connection, repo: string, packet: number | string, options: CallOptions & {
    group: string;
    waitMs: number;
}): Promise<Result>;
/** Publishes an encoded packet, and waits for its result. The packet must have an id. */
export declare function call(connection: Connection, encoded: Uint8Array, deadline: number, options: CallOptions & PacketOptions & {
    group: string;
}): Promise<Result>;
