import assert from "node:assert/strict";
import { test } from "node:test";
import { dateTime, fromField, timeOfDay, toField, utc } from "./time";

test("a time names its zone, and a field reads back what it shows", (t) => {
  const before = process.env.TZ;
  t.after(() => {
    utc.set(false);
    if (before === undefined) delete process.env.TZ;
    else process.env.TZ = before;
  });
  for (const [zone, inUtc, time, shown] of [
    ["Europe/Berlin", false, "2026-01-31T23:03:09Z", "2026-02-01 00:03:09 UTC+1"],
    ["Europe/Berlin", false, "2026-07-01T12:03:09Z", "2026-07-01 14:03:09 UTC+2"],
    ["America/St_Johns", false, "2026-01-01T12:00:01Z", "2026-01-01 08:30:01 UTC-3:30"],
    ["Europe/Berlin", true, "2026-01-31T23:03:09Z", "2026-01-31 23:03:09 UTC"],
  ] as const) {
    process.env.TZ = zone;
    utc.set(inUtc);
    const at = Date.parse(time);
    assert.deepEqual([dateTime(at), timeOfDay(at), fromField(toField(at))], [shown, shown.slice(11), at]);
    assert.deepEqual([toField(NaN), fromField("")], ["", NaN]);
  }
});
