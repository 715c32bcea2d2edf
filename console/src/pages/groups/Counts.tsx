import { useClock } from "../../components/Time";
import { count, duration } from "../../lib/format";
import { visible } from "../../lib/visible";
import { deadRoute } from "../../routes/dead";
import type { Group } from "../../services/groups";
import { can } from "../../services/session";

/** Shows an unknown value as a dash. Shows a zero in grey, so that the other values stand out. */
export function known<T extends number | string>(value: T | undefined, format: (value: T) => string) {
  return value !== undefined && Number(value) !== 0 ? (
    format(value)
  ) : (
    <span class="muted">{value === undefined ? "–" : format(value)}</span>
  );
}

/** Shows a value as a lower bound if some partitions did not answer. In that case a zero is shown as unknown. */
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
