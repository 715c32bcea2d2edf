import { WaystationError } from "../errors.js";
export type ResultState = "pending" | "done" | "dead" | "cancelled" | "superseded";
/** The state of a packet in a consumer group, and the worker's result if there is one. */
export interface Result {
    readonly repo: string;
    /** The packet's sequence. After a redrive, this is the newest sequence. */
    readonly sequence: number;
    readonly group: string;
    readonly state: ResultState;
    /** The bytes that the worker returned. It is undefined if the worker returned nothing, or if the result has expired. */
    readonly content: Uint8Array | undefined;
    /** The content, decoded as UTF-8. It is "" if there is no content. */
    readonly text: string;
    /**
     * `json()` parses the content as JSON, or throws a SyntaxError. It returns undefined if there is no content. The client always sets it.
     * Its type lets a program call it without a check, and lets a test's own results omit it.
     */
    readonly json?: any;
    readonly expiresAt: Date | undefined;
    /** Why the packet is a dead letter, or why it was removed from this group alone. */
    readonly reason: string;
    readonly attempts: number;
    readonly lastError: string;
    /** If this packet was superseded, this is the sequence of the packet that replaced it. */
    readonly supersededBy: number;
    /** The packet's id. `contentDiffers` is true if the call has `firstWins`, and that id was already stored with other content or another kind. Only `call` sets these two fields. */
    readonly id: string;
    readonly contentDiffers: boolean;
}
export interface ResultJson {
    repo_id: string;
    sequence: string;
    group: string;
    state: ResultState;
    result?: string;
    expires_at?: string;
    reason?: string;
    attempts?: number;
    last_error?: string;
    superseded_by?: string;
    numbering?: string;
    packet_id?: string;
    content_differs?: boolean;
}
export declare function resultOf(json: ResultJson): Result;
/** Thrown by `call` if its packet was stored but is not done. The code is the packet's state: `DEAD`, `CANCELLED`, `SUPERSEDED` or `PENDING`. */
export declare class NoResultError extends WaystationError {
    readonly result: Result;
    name: string;
    constructor(result: Result);
}
