import { useClock } from "../../components/Time";
import { count, duration } from "../../lib/format";
import { visible } from "../../lib/visible";
import { deadRoute } from "../../routes/dead";
import type { Group } from "../../services/groups";
import { can } from "../../services/session";

/** A figure that the node does not know is a dash, not 0. A zero is grey, so that the other figures stand out. */
export function known<T extends number | string>(value: T | undefined, format: (value: T) => string) {
  return value !== undefined && Number(value) !== 0 ? (
    format(value)
  ) : (
    <span class="muted">{value === undefined ? "–" : format(value)}</span>
  );
}

/** Shows a figure that may lack the share of some partitions. It is then only a lower bound, and a zero says nothing. */
export function atLeast<T extends number | string>(value: T | undefined, format: (value: T) => string, partial: boolean | undefined) {
  if (!partial) return known(value, format);
  return Number(value) ? `≥\u00a0${format(value!)}` : <span class="muted">unknown</span>;
}

export function Age({ since, partial }: { since: string | undefined; partial?: boolean }) {
  const age = useClock((now) => (since ? duration(Math.max(0, Math.floor((now - Date.parse(since)) / 1000)) * 1000) : ""));
  return <>{atLeast(since ? Date.parse(since) : undefined, () => age, partial)}</>;
}

export function DeadCount({ group: { name, counts, partial } }: { group: Group }) {
  if (!Number(counts?.dead) || !can("ListDeadLetters")) return <>{atLeast(counts?.dead, count, partial)}</>;
  return (
    <a href={deadRoute.link({ group: name })} title={`The dead letters of ${visible(name)}`}>
      {atLeast(counts?.dead, count, partial)}
    </a>
  );
}
