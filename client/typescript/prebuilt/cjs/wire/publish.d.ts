import { type Refusal } from "./refusal.js";
import { type Writer } from "./writer.js";
/** Confirms that a packet is synced to disk on a majority of its partition's replicas. */
export interface Receipt {
    /** The packet's repository. For an unordered packet, the name has a suffix. */
    repo: string;
    id: string;
    /** The packet's number within its repository, from 1. */
    sequence: number;
    /** Whether the packet was already stored, under the same id or by an earlier try of this client. `sequence` refers to the stored packet. */
    duplicate: boolean;
    /** Whether a packet with the same id but different content was already stored. */
    contentDiffers: boolean;
    /** If the stored packet is a dead letter, this names its group. `deadSequence` is then the dead letter's sequence. */
    deadGroup?: string;
    deadSequence?: number;
    /** If the stored packet was cancelled or removed, this text says why, and explains how to send it again. */
    withdrawn?: string;
}
/** The partitions' leaders, as far as one node knows them. */
export interface Routes {
    clusterId: string;
    /** The id of the node that sent these routes. */
    nodeId: string;
    hashSeed: bigint;
    nodes: {
        id: string;
        http: string;
    }[];
    /** `leader` is an index into `nodes`, counted from 1. It is 0 if the leader is unknown. */
    partitions: {
        leader: number;
        term: number;
    }[];
}
/** A packet in a frame. */
export interface Outgoing {
    readonly repo: string;
    /** The packet's fields, without a position. */
    readonly bytes: Uint8Array;
    readonly epoch: number;
    /** The packet's position, or 0 if the packet has no position. */
    readonly position: number;
}
/** The maximum number of bytes that the position and the field header add to an encoded packet. */
export declare const MAX_OVERHEAD = 160;
/** Encodes a frame. `producer` is the producer's name, encoded as the first field of a Position message. */
export declare function writeFrame(writer: Writer, packets: readonly Outgoing[], producer: Uint8Array): Uint8Array;
/** Decodes the node's answer to a frame. `packets` are the packets that the frame contained. */
export declare function readAnswer(body: Uint8Array, packets: readonly Outgoing[]): {
    results: (Receipt | Refusal)[];
    routes: Routes | undefined;
};
