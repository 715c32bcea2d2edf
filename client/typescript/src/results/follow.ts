import { WaystationError } from "../errors.js";
import { parseJson, type CallOptions, type Connection } from "../net/connection.js";
import { errorFromJson, type JsonError } from "../net/failures.js";
import { backoffMs, sleep } from "../timing.js";
import { fromBase64, toBytes } from "../wire/bytes.js";
import { decodeText } from "../wire/reader.js";
import { serverEvents } from "./events.js";
import { resultOf, type Result, type ResultJson } from "./result.js";

/** One event of a packet's live output. Two attempts can have the same number, if the first was not counted as a failure. */
export type OutputEvent =
  /** The output of a new attempt begins. The reader should discard all earlier output. */
  | { type: "attempt"; attempt: number }
  /** The next bytes. If the worker writes text, no character is split between two events. */
  | { type: "output"; attempt: number; data: Uint8Array; text: string }
  /** The end of the attempt's output may be missing. */
  | { type: "truncated"; attempt: number }
  /** The last event. It is also sent if the packet is dead, cancelled or superseded; no error is thrown in those cases. */
  | { type: "outcome"; attempt: number; result: Result };

/** The timeout for a silent stream. The node sends a heartbeat every 15 s. */
const SILENCE_MS = 25_000;
/** The shortest time that a node gets to begin its answer. */
const MIN_HEAD_MS = 1000;

/** Reads the events at a URL path. After a failure, it connects to any node and resumes after the last event, so each byte arrives once. */
export async function* follow(connection: Connection, path: string, options: CallOptions): AsyncGenerator<OutputEvent, void> {
  const { signal } = options;
  let lastId = "";
  let attempt = 0;
  let truncated = false;
  connection.discover();
  for (let failures = 1; ; failures++) {
    const headers: Record<string, string> = lastId ? { "last-event-id": lastId } : {};
    const { address, body, sent } = await connection.retry({ ...options, repeatable: true }, async (address, leftMs) => {
      const headMs = Math.min(Math.max(leftMs, MIN_HEAD_MS), SILENCE_MS);
      return { address, ...(await connection.stream(address, { method: "GET", path, headers, signal, headMs, silenceMs: SILENCE_MS })) };
    });
    let askedMs = 0;
    try {
      for await (const { name, data, id } of serverEvents(body, lastId)) {
        if (id !== lastId) failures = 1;
        lastId = id;
        if (name === "attempt") {
          ({ attempt } = parseJson(data) as { attempt: number });
          truncated = false;
          yield { type: name, attempt };
        } else if (name === "output") {
          const output = parseJson(data) as { text?: string; data?: string };
          const bytes = output.data ? fromBase64(output.data) : toBytes(output.text ?? "");
          yield { type: name, attempt, data: bytes, text: output.text ?? decodeText(bytes) };
        } else if (name === "truncated" && !truncated) {
          truncated = true; // report this event only once, although the node repeats it after a reconnect
          yield { type: name, attempt };
        } else if (name === "outcome") {
          yield { type: name, attempt, result: resultOf(parseJson(data) as ResultJson) };
          return;
        } else if (name === "interrupted") {
          throw connection.settings.reconsider(errorFromJson(parseJson(data) as JsonError), sent);
        }
      }
    } catch (error) {
      if (!(error instanceof WaystationError) || !(error.retriable || error.retryAfterMs > 0)) throw error;
      askedMs = error.retryAfterMs;
    }
    connection.failed(address);
    await sleep(backoffMs(failures, askedMs), signal, connection.closed);
  }
}
