import { type WaystationError } from "../errors.js";
import type { HttpResponse } from "./platform.js";
/** The JSON form of an error. */
export interface JsonError {
    code?: string;
    field?: string;
    message?: string;
    retry_after_ms?: number | string;
    expected_sequence?: number | string;
}
export declare function errorFromJson(error: JsonError): WaystationError;
export declare function errorFromResponse(address: string, response: HttpResponse, body: Uint8Array): WaystationError;
export declare function errorFromNetwork(address: string, failure: unknown, mayHaveArrived: boolean): WaystationError;
