// Turns HTTP statuses and network failures into errors with a cause and a remedy.
import { errorOf, messageOf, type WaystationError } from "../errors.js";
import { decodeText } from "../wire/reader.js";
import type { HttpResponse } from "./platform.js";

/** The JSON form of an error. */
export interface JsonError {
  code?: string;
  field?: string;
  message?: string;
  retry_after_ms?: number | string;
  expected_sequence?: number | string;
}

export function errorFromJson(error: JsonError): WaystationError {
  return errorOf(error.code ?? "INTERNAL", error.message ?? "", {
    field: error.field ?? "",
    retryAfterMs: Number(error.retry_after_ms ?? 0),
    expectedSequence: Number(error.expected_sequence ?? 0),
  });
}

/** Maps HTTP statuses to error codes, for responses that come from a proxy or another server instead of a node. */
const CODE_OF_STATUS = new Map([
  [401, "UNAUTHENTICATED"], [403, "PERMISSION_DENIED"], [404, "NOT_FOUND"], [408, "UNAVAILABLE"], [429, "RESOURCE_EXHAUSTED"],
]);

export function errorFromResponse(address: string, response: HttpResponse, body: Uint8Array): WaystationError {
  const text = decodeText(body);
  try {
    const { error } = JSON.parse(text) as { error: JsonError };
    if (typeof error.code === "string") return errorFromJson(response.status === 408 ? { ...error, code: "UNAVAILABLE" } : error);
  } catch {
    // The body is not a node's error.
  }
  const code = CODE_OF_STATUS.get(response.status) ?? (response.status >= 500 ? "UNKNOWN" : "INVALID_ARGUMENT");
  const message = `${address} answered ${response.status} ${JSON.stringify(text.trim().slice(0, 200))}: check that it is a node's HTTP port`;
  return errorOf(code, message, { retryAfterMs: Number(response.header("retry-after")) * 1000 || 0 });
}

/** Configuration errors, which a retry cannot fix. Each pattern matches error codes of Node.js. */
const MISCONFIGURATIONS: [RegExp, string, string, string][] = [
  [/ALTNAME/, "UNAUTHENTICATED", "tls", "use a name that the node's certificate has"],
  [/ALERT_(CERTIFICATE_|BAD_CERTIFICATE|UNKNOWN_CA)/, "UNAUTHENTICATED", "tls", "set tls.certFile and tls.keyFile to a client certificate that the node trusts"],
  [/CERT|UNABLE_TO_VERIFY/, "UNAUTHENTICATED", "tls", "set tls.caFile or WAYSTATION_TLS_CA to the CA of the node's certificate"],
  [/^EPROTO$|WRONG_VERSION_NUMBER/, "UNAUTHENTICATED", "tls", "check that the node serves TLS on this port, or set tls to false"],
  [/^HPE_INVALID_CONSTANT$/, "INVALID_ARGUMENT", "address", "it does not speak HTTP/1.1: use the node's HTTP port (7401), not its gRPC port (7400)"],
];

export function errorFromNetwork(address: string, failure: unknown, mayHaveArrived: boolean): WaystationError {
  const cause = (failure as { cause?: unknown } | undefined)?.cause ?? failure; // fetch wraps the cause
  const code = String((cause as { code?: string | number } | undefined)?.code ?? "");
  const text = messageOf(cause).trim() || code;
  for (const [pattern, ourCode, field, remedy] of MISCONFIGURATIONS) {
    if (pattern.test(code)) return errorOf(ourCode, `${address}: ${text}: ${remedy}`, { field, cause });
  }
  if (mayHaveArrived) return errorOf("UNKNOWN", `the connection to ${address} failed: ${text}`, { cause });
  return errorOf("UNAVAILABLE", `${address} cannot be reached: ${text}: check that a node runs there, and that this is its HTTP port`, { cause });
}
