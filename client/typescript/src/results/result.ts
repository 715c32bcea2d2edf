import { WaystationError } from "../errors.js";
import { fromBase64 } from "../wire/bytes.js";
import { decodeText, parseJson } from "../wire/reader.js";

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
  // eslint-disable-next-line @typescript-eslint/no-explicit-any -- see above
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

export function resultOf(json: ResultJson): Result {
  const content = json.result === undefined ? undefined : fromBase64(json.result);
  const result: Result = {
    repo: json.repo_id,
    sequence: Number(json.sequence),
    group: json.group,
    state: json.state,
    content,
    get text() {
      return content ? decodeText(content) : "";
    },
    expiresAt: json.expires_at ? new Date(json.expires_at) : undefined,
    reason: json.reason ?? "",
    attempts: json.attempts ?? 0,
    lastError: json.last_error ?? "",
    supersededBy: Number(json.superseded_by ?? 0),
    id: json.packet_id ?? "",
    contentDiffers: json.content_differs ?? false,
  };
  // The method is not enumerable, so that a result can still be cloned and compared.
  return Object.defineProperty(result, "json", { value: (): unknown => (result.text ? parseJson(result.text) : undefined) });
}

/** Thrown by `call` if its packet was stored but is not done. The code is the packet's state: `DEAD`, `CANCELLED`, `SUPERSEDED` or `PENDING`. */
export class NoResultError extends WaystationError {
  override name = "NoResultError";

  constructor(readonly result: Result) {
    const { sequence, repo, group, state, id } = result;
    const details = [
      `packet ${sequence} of ${repo} is ${state} in the group ${group}`,
      result.reason,
      result.lastError,
      state === "superseded" ? `ask for the result of packet ${result.supersededBy}` : "",
      state === "pending" ? `check that the group has workers, and repeat the call with the id ${JSON.stringify(id)} or a longer timeoutMs` : "",
    ];
    super(state.toUpperCase(), details.filter(Boolean).join(": "));
  }
}
