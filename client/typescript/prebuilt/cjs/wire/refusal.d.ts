import { type ErrorDetails, type WaystationError } from "../errors.js";
import type { Reader } from "./reader.js";
/** A decoded `Error` message. It is a plain object, because creating an exception with its stack trace is slow. */
export interface Refusal extends Required<Omit<ErrorDetails, "cause">> {
    code: string;
    detail: string;
}
export declare function readRefusal(reader: Reader): Refusal;
export declare function readError(reader: Reader): WaystationError;
