import { errorOf, type ErrorDetails, type WaystationError } from "../errors.js";
import type { Reader } from "./reader.js";

/** A decoded `Error` message. It is a plain object, because creating an exception with its stack trace is slow. */
export interface Refusal extends Required<Omit<ErrorDetails, "cause">> {
  code: string;
  detail: string;
}

export function readRefusal(reader: Reader): Refusal {
  const refusal = { code: "INTERNAL", field: "", detail: "", retryAfterMs: 0, expectedSequence: 0 };
  for (let field; (field = reader.next()); ) {
    if (field === 1) refusal.code = reader.string();
    else if (field === 2) refusal.field = reader.string();
    else if (field === 3) refusal.detail = reader.string();
    else if (field === 4) refusal.retryAfterMs = reader.uint();
    else if (field === 5) refusal.expectedSequence = reader.uint();
    else reader.skip();
  }
  return refusal;
}

export function readError(reader: Reader): WaystationError {
  const refusal = readRefusal(reader);
  return errorOf(refusal.code, refusal.detail, refusal);
}
