// Times of day are shown in the browser's time zone or in UTC, as the viewer chooses. Each time names its zone.
import { Store } from "./store";

/** True if times are shown in UTC. */
export const utc = new Store(false);

const storageKey = "waystation-utc";

/** Restores the viewer's choice of zone, and saves it whenever it changes. */
export function rememberZone(): void {
  try {
    utc.set(localStorage.getItem(storageKey) !== null);
    utc.subscribe(() => (utc.value ? localStorage.setItem(storageKey, "true") : localStorage.removeItem(storageKey)));
  } catch {
    // The browser forbids storage. The choice then lasts until the page is reloaded.
  }
}

/** Returns how many minutes the chosen zone is ahead of UTC. Because of summer time, this depends on the date. */
function offsetAt(at: number): number {
  return utc.value ? 0 : -new Date(at).getTimezoneOffset();
}

/** Names the chosen zone at a given time, such as "UTC", "UTC-8" or "UTC+5:30". Abbreviations such as IST would be ambiguous. */
export function zoneAt(at: number): string {
  const offset = offsetAt(at);
  if (!offset) return "UTC";
  const [hours, minutes] = [Math.floor(Math.abs(offset) / 60), Math.abs(offset) % 60];
  return `UTC${offset < 0 ? "-" : "+"}${hours}${minutes ? `:${String(minutes).padStart(2, "0")}` : ""}`;
}

/** Formats a time as "2026-03-01T14:03:09" in the chosen zone, as a datetime-local field needs it. Returns "" for NaN. */
export function toField(at: number): string {
  return Number.isNaN(at) ? "" : new Date(at + offsetAt(at) * 60_000).toISOString().slice(0, 19);
}

/** Reads the value of a datetime-local field as a time in the chosen zone. Returns NaN for an empty field. */
export function fromField(value: string): number {
  return Date.parse(utc.value ? `${value}Z` : value);
}

/** Formats a time as "14:03:09 UTC+1". */
export function timeOfDay(at: number): string {
  return `${toField(at).slice(11)} ${zoneAt(at)}`;
}

/** Formats a time as "2026-03-01 14:03:09 UTC+1". */
export function dateTime(at: number): string {
  return `${toField(at).replace("T", " ")} ${zoneAt(at)}`;
}
