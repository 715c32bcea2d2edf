import type { Reader } from "./reader.js";
import { type Writer } from "./writer.js";
/** A packet's body. A string is sent as UTF-8. */
export type Content = Uint8Array | string;
export type Priority = "normal" | "high" | "low";
export type ContentEncoding = "identity" | "gzip" | "zstd";
/** The optional fields of a packet. */
export interface PacketOptions {
    /** Deduplicates the packet within its repository, whichever process sends it: at most 256 bytes. */
    id?: string | undefined;
    /** The packet's type, for metrics and routing: at most 64 bytes. */
    kind?: string | undefined;
    /** At most 64 pairs and 16 KiB. */
    metadata?: Readonly<Record<string, string>> | undefined;
    /** Lets the packet overtake waiting packets of its repository that have a lower priority. */
    priority?: Priority | undefined;
    /** Declares that the content is already compressed. */
    contentEncoding?: ContentEncoding | undefined;
    /** The packet becomes a dead letter if it still waits this long after the cluster accepted it. */
    timeToLiveMs?: number | undefined;
    /** Delays delivery by this time from acceptance. */
    deliverAfterMs?: number | undefined;
    /** The sender's timestamp. The node only stores it. */
    createdAt?: Date | undefined;
    /** A W3C Trace Context header value. */
    traceparent?: string | undefined;
    /** The packet's estimated cost, which counts against a group's budget. */
    cost?: number | undefined;
    /** Makes the packet a repository of its own, so that it waits for no other packet. */
    unordered?: boolean | undefined;
    /** Makes the node derive the id from the content, its encoding, the kind and the metadata. */
    idByContent?: boolean | undefined;
    /** Sends a CRC-32C, so that the node detects damage on the way to it. Otherwise the node computes one when the packet arrives. */
    checksum?: boolean | undefined;
}
export declare const PACKET_OPTIONS: readonly (keyof PacketOptions)[];
/** A packet as the node sends it. Absent fields have their zero values. */
export interface WirePacket {
    repo: string;
    /** A view of the answer's buffer, still compressed. */
    content: Uint8Array;
    metadata: Record<string, string>;
    id: string;
    priority: Priority;
    contentEncoding: ContentEncoding;
    kind: string;
    timeToLiveMs: number;
    deliverAfterMs: number;
    createdAtMs: number;
    traceparent: string;
    crc32c: number | undefined;
    sentAs: string;
    cost: number;
    unordered: boolean;
    depth: number;
}
/** Throws an InvalidArgumentError unless repo can name a repository. */
export declare function checkRepo(repo: string, unordered?: boolean): void;
export declare function checkContent(content: Content): void;
/**
 * Writes the fields of a packet, without a position. The caller must validate `repo`, which is empty for packets from
 * `Packet.next`. An invalid field throws an InvalidArgumentError, and leaves a part of the packet in the writer.
 */
export declare function writePacket(writer: Writer, repo: string, content: Content, options: PacketOptions): void;
/** Reads a packet. If its repository equals `repoGuess`, that string is reused instead of decoding the name. */
export declare function readPacket(reader: Reader, repoGuess?: string): WirePacket;
