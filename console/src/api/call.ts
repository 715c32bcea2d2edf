// All requests to the node go through this module. The names and types of the calls come from docs/openapi.json.
import { currentNamespace } from "../routes/location";
import { away, observeClock, rejection } from "./connection";
import { ApiError } from "./errors";
import { routes } from "./generated/routes";
import type { components, operations } from "./generated/schema";

export type Schemas = components["schemas"];
export type CallName = keyof typeof routes;

type Json<T> = T extends { content: { "application/json": infer Body } } ? Body : never;
export type Answer<N extends CallName> = operations[N]["responses"] extends { 200: infer R } ? Json<R> : undefined;
export type Query<N extends CallName> = NonNullable<operations[N]["parameters"]["query"]>;
export type Body<N extends CallName> = Json<NonNullable<operations[N]["requestBody"]>>;

export interface Options<N extends CallName> {
  path?: operations[N]["parameters"]["path"];
  /** Parameters that are undefined or empty are left out. */
  query?: Query<N>;
  body?: Body<N>;
  /** A body that is not JSON. */
  raw?: BodyInit;
  headers?: Record<string, string>;
  /** The namespace of the call. The default is the namespace in the page's URL. */
  namespace?: string;
  signal?: AbortSignal;
  /** The timeout. For a JSON call it covers the whole response. For a stream or download it covers only the wait for the headers. */
  timeoutMs?: number;
}

const readTimeoutMs = 15_000;
const changeTimeoutMs = 60_000;

/** Makes a call and returns its JSON answer. It throws an ApiError if the call fails, and the signal's reason if it is aborted. */
export function call<N extends CallName>(name: N, options: Options<N> = {}): Promise<Answer<N>> {
  return exchange(name, options, async (response) => (response.status === 204 ? undefined : await response.json()) as Answer<N>);
}

/** Makes a call and returns the unread response, for streams and downloads. The signal also aborts the reading of the body. */
export function request<N extends CallName>(name: N, options: Options<N> = {}): Promise<Response> {
  return exchange(name, options, (response) => Promise.resolve(response));
}

async function exchange<N extends CallName, T>(name: N, options: Options<N>, read: (response: Response) => Promise<T>): Promise<T> {
  const { method, path } = routes[name];
  const timeout = new AbortController();
  const signal = AbortSignal.any(options.signal ? [options.signal, timeout.signal] : [timeout.signal]);
  const body = options.raw ?? (options.body === undefined ? undefined : JSON.stringify(options.body));
  // Build the request outside the try block. Otherwise an invalid name in a URL or header would be reported as an unreachable node.
  const target = url(path, options.path, options.query);
  const init: RequestInit = { method, headers: headers(options), body, signal, cache: "no-store" };
  const timer = setTimeout(() => timeout.abort(), options.timeoutMs ?? (method === "GET" ? readTimeoutMs : changeTimeoutMs));
  try {
    const sentAt = Date.now();
    const response = await globalThis.fetch(target, init);
    if (!response.ok) throw await refusal(response);
    observeClock(response.headers.get("Date"), sentAt);
    const answer = await read(response);
    away.set(false);
    return answer;
  } catch (thrown) {
    options.signal?.throwIfAborted();
    const silence = timeout.signal.aborted ? "The node did not answer in time." : "The node cannot be reached.";
    const error = thrown instanceof ApiError ? thrown : new ApiError("AWAY", silence);
    away.set(error.code === "AWAY");
    if (error.code === "UNAUTHENTICATED" && path !== "/v1/session" && name !== "FinishSignIn")
      rejection.set(rejection.value || error.message);
    throw error;
  } finally {
    clearTimeout(timer);
  }
}

/** Returns a relative URL, so that the console works under any path prefix. */
function url(template: string, path: object = {}, query: object = {}): string {
  const filled = template.slice(1).replace(/\{(\w+)\}/g, (_, name: string) => {
    const value = String((path as Record<string, unknown>)[name]);
    // Reject "", "." and "..", because the request would reach another route. Browsers resolve dots even if they are escaped.
    if (/^\.{0,2}$/.test(value))
      throw new ApiError("INVALID_ARGUMENT", `A browser cannot ask for the name "${value}". Use the command line.`);
    return encodeURIComponent(value);
  });
  const search = new URLSearchParams();
  for (const [name, value] of Object.entries(query)) {
    for (const item of [value].flat()) if (item !== undefined && item !== "") search.append(name, String(item));
  }
  return search.size > 0 ? `${filled}?${search.toString()}` : filled;
}

function headers<N extends CallName>(options: Options<N>): Headers {
  const namespace = options.namespace ?? currentNamespace();
  try {
    return new Headers({
      "Waystation-Console": "1",
      ...(namespace && { "Waystation-Namespace": namespace }),
      ...(options.body !== undefined && { "Content-Type": "application/json" }),
      ...options.headers,
    });
  } catch {
    throw new ApiError("INVALID_ARGUMENT", "The namespace or the key has a character that is not allowed. Check it for typos.");
  }
}

async function refusal(response: Response): Promise<ApiError> {
  const answer = (await response.json().catch(() => undefined)) as Partial<Schemas["ErrorResponse"]> | null | undefined;
  const error = answer?.error;
  if (error?.code) return new ApiError(error.code, error.message, error.field, Number(error.retry_after_ms));
  // A response without an error code comes from a proxy, not from the node.
  const code = response.status >= 500 ? "AWAY" : "INTERNAL";
  return new ApiError(code, `A proxy in front of the node answered with status ${response.status}.`);
}
