// Connection state that every call updates: whether the node is reachable, its clock offset, and whether it accepts the viewer.
import { Store } from "../lib/store";

/** True while the node is unreachable. It becomes true when a call gets no response, and false when the next response arrives. */
export const away = new Store(false);

/** The message of the first 401 response since the last successful session check. It is empty if there was none. */
export const rejection = new Store("");

let clockOffset = 0;

/** Returns the node's time in milliseconds since 1970. The browser's clock may be wrong by hours. */
export function nodeNow(): number {
  return Date.now() + clockOffset;
}

/** Corrects the estimate of the node's clock from a response's Date header. sentAt is the browser's time of the request. */
export function observeClock(header: string | null, sentAt: number): void {
  const stamped = Date.parse(header ?? "");
  if (Number.isNaN(stamped)) return;
  // Clamp the offset to the possible range: the node wrote the header between sentAt and now, and rounded it down to a second.
  clockOffset = Math.min(Math.max(clockOffset, stamped - Date.now()), stamped + 1000 - sentAt);
}
