import { type Outgoing, type Receipt } from "../wire/publish.js";
import type { Refusal } from "../wire/refusal.js";
/** The limit on one repository's unconfirmed packets. A node remembers this many receipts, so it recognizes any resend. */
export declare const MAX_IN_FLIGHT = 1024;
/** A packet that waits for its receipt. */
export interface Entry extends Outgoing {
    /** The encoded packet. It is empty while the content is being compressed. */
    bytes: Uint8Array;
    epoch: number;
    position: number;
    inFlight: boolean;
    /** Whether an earlier try may have been accepted, or may still be on its way to the node. */
    maybeAccepted: boolean;
    /** Whether the caller has received a receipt or an error. The packet may stay queued, to leave no gap before later packets. */
    ended: boolean;
}
/** A callback that receives an entry's outcome, unless the entry has already ended. The callback must set `entry.ended`. */
export type Finish<E> = (entry: E, receipt: Receipt | undefined, error?: Error) => void;
export declare class Lane<E extends Entry> {
    epoch: number;
    readonly positioned: boolean;
    entries: E[];
    /** Counts the consecutive answers without a receipt. */
    failures: number;
    /** The first refusal in the most recent answer. */
    refusal: Refusal | undefined;
    /** The longest delay that the last answer asked for. */
    askedMs: number;
    /** Whether the node has refused the packets because their producer name was opened again, with a higher epoch. */
    fenced: boolean;
    private hole;
    private next;
    private limit;
    private sent;
    private untidy;
    /** The epoch is the generation of the packet numbers; 0 means none yet. `positioned` is false if packets are not numbered. */
    constructor(epoch: number, positioned: boolean);
    /** Records that a caller has given up a queued packet, so that the next step removes the packet. */
    withdrawn(): void;
    /** Returns the lane's next action. Call it only while the lane has no request in flight. */
    step(): "nothing" | "epoch" | "send";
    /** Renumbers the remaining packets from 1. */
    startEpoch(epoch: number): void;
    /** Appends packets to a frame while they fit, and returns their total size. An empty frame accepts a packet of any size. */
    take(frame: E[], maxPackets: number, maxBytes: number): number;
    /** Processes the results of this lane's packets, which begin at index `start` of the frame. Returns the index after the last of them. */
    answer(frame: readonly E[], results: readonly (Receipt | Refusal)[], start: number, finish: Finish<E>): number;
    private refused;
    /** Adjusts the number of packets in a request. The number falls while the node refuses packets because of load. */
    private adaptLimit;
    /** Removes finished packets. A packet that may have been stored is kept while a later packet has an unknown outcome. */
    private tidy;
}
