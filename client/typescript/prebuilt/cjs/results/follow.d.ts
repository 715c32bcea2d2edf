import { type CallOptions, type Connection } from "../net/connection.js";
import { type Result } from "./result.js";
/** One event of a packet's live output. An attempt's number is reused if that attempt did not count against the limit. */
export type OutputEvent = 
/** An attempt's output begins. Discard the output before it. */
{
    type: "attempt";
    attempt: number;
}
/** The next bytes. If the worker writes text, no character is split between two events. */
 | {
    type: "output";
    attempt: number;
    data: Uint8Array;
    text: string;
}
/** The attempt's output may lack its end. */
 | {
    type: "truncated";
    attempt: number;
}
/** The last event. A packet that is dead, cancelled or superseded is an outcome, not an error. */
 | {
    type: "outcome";
    attempt: number;
    result: Result;
};
/** Reads the events at a path. After a failure it continues at any node, from the last event, so each byte arrives once. */
export declare function follow(connection: Connection, path: string, options: CallOptions): AsyncGenerator<OutputEvent, void>;
