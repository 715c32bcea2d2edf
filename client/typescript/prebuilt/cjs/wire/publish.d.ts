import { type Refusal } from "./refusal.js";
import { type Writer } from "./writer.js";
/** Confirms that a packet is synced to disk on a majority of its partition's replicas. */
export interface Receipt {
    /** The packet's repository. For an unordered packet, the name has a suffix. */
    repo: string;
    id: string;
    /** The packet's number within its repository, from 1. It is 0 for a timer. */
    sequence: number;
    /** Whether the packet was already stored, under the same id or by an earlier try of this client. `sequence` refers to the stored packet. */
    duplicate: boolean;
    /** Whether a packet with the same id but different content or another kind was already stored. */
    contentDiffers: boolean;
    /** Set if this is a duplicate of a dead letter: the group that gave up on it, and the dead letter's sequence. */
    deadGroup?: string;
    deadSequence?: number;
    /** Set if this is a duplicate of a cancelled or removed packet. The text says why, and how to send the packet again. */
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
/** A packet in a publish request. */
export interface Outgoing {
    readonly repo: string;
    /** The encoded packet, without the producer's name, epoch and number. */
    readonly bytes: Uint8Array;
    readonly epoch: number;
    /** The producer's number for the packet within its repository, or 0 if the packet is not numbered. */
    readonly position: number;
}
/** The most bytes that sending adds to an encoded packet: the field header, and the producer's name, epoch and number. */
export declare const MAX_OVERHEAD = 160;
/** Encodes a frame. `producer` is the producer's name, encoded as the first field of a Position message. */
export declare function writeFrame(writer: Writer, packets: readonly Outgoing[], producer: Uint8Array): Uint8Array;
/** Decodes the node's answer to a frame. `packets` are the packets that the frame contained. */
export declare function readAnswer(body: Uint8Array, packets: readonly Outgoing[]): {
    results: (Receipt | Refusal)[];
    routes: Routes | undefined;
};
