import { Filter } from "../../components/Fields";
import { Icon } from "../../components/Icon";
import { useStore } from "../../lib/store";
import { fromField, toField, utc, zoneAt } from "../../lib/time";
import { deadRoute } from "../../routes/dead";
import type { Filter as DeadFilter } from "../../services/dead";

const reasons = ["attempts", "poison", "rejected", "expired", "retention", "parked", "budget"];

const set = (change: DeadFilter) => deadRoute.set({ ...change, cursor: "" });

export function DeadFilters({ filter }: { filter: DeadFilter }) {
  return (
    <div class="row dead-filters" role="group" aria-label="Filter">
      <Filter label="Text in the error" value={filter.error_text ?? ""} onChange={(error_text) => set({ error_text })} />
      <Filter label="Exact repository" value={filter.repo ?? ""} onChange={(repo) => set({ repo })} />
      <select aria-label="Reason" value={filter.reason} onChange={(event) => set({ reason: event.currentTarget.value })}>
        <option value="">Any reason</option>
        {reasons.map((reason) => (
          <option value={reason}>{reason}</option>
        ))}
      </select>
      <details open={Boolean(filter.since) || Boolean(filter.until) || undefined}>
        <summary>Time</summary>
        <div class="row">
          <TimeField label="From" value={filter.since} onChange={(since) => set({ since })} />
          <TimeField label="To" value={filter.until} onChange={(until) => set({ until })} />
        </div>
      </details>
      {filter.error_group && (
        <a class="button" href={deadRoute.with({ error_group: "", cursor: "" })} aria-label="One error: show all errors">
          One error <Icon name="close" />
        </a>
      )}
    </div>
  );
}

/** The field shows the time in the chosen zone. The URL stores it in UTC, so that a link means the same for everybody. */
function TimeField({ label, value = "", onChange }: { label: string; value: string | undefined; onChange: (value: string) => void }) {
  const at = Date.parse(value);
  const change = (typed: number) => onChange(Number.isNaN(typed) ? "" : new Date(typed).toISOString());
  return (
    <label class="row muted" key={useStore(utc)}>
      {label}{" "}
      <input type="datetime-local" step={1} defaultValue={toField(at)} onChange={(event) => change(fromField(event.currentTarget.value))} />
      {zoneAt(at || Date.now())}
    </label>
  );
}
