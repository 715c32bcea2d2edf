import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { ApiError } from "./errors";
import { Poller, type PollState } from "./poller";

/** Starts a poller with a fake clock. The test answers the poller's requests. */
function start(t: TestContext, everyMs = 2000) {
  t.mock.timers.enable({ apis: ["setTimeout", "Date"] });
  const asked: { signal: AbortSignal; resolve: (value: string) => void; reject: (error: Error) => void }[] = [];
  let state: PollState<string> = { stale: false };
  const load = (signal: AbortSignal) => new Promise<string>((resolve, reject) => asked.push({ signal, resolve, reject }));
  const poller = new Poller(load, everyMs, (next) => (state = next));
  poller.refresh();
  async function answer(value: string | Error, request = asked.at(-1)!) {
    if (value instanceof Error) request.reject(value);
    else request.resolve(value);
    await new Promise(setImmediate);
  }
  return { poller, asked, answer, pass: (ms: number) => t.mock.timers.tick(ms), shown: () => [state.data, state.stale] };
}

test("it asks again only after an answer, and marks a value whose successor is overdue", async (t) => {
  const { asked, answer, pass, shown } = start(t);
  await answer("a");
  pass(1999);
  assert.equal(asked.length, 1);
  pass(1);
  assert.deepEqual(shown(), ["a", false]);
  pass(60_000);
  assert.equal(asked.length, 2);
  assert.deepEqual(shown(), ["a", true]);
  await answer("b");
  assert.deepEqual(shown(), ["b", false]);
});

test("it does not ask while paused, and then does not pass the old value off as current", async (t) => {
  const { poller, asked, answer, pass, shown } = start(t);
  await answer("a");
  poller.setPaused(true);
  pass(60_000);
  poller.refresh();
  assert.equal(asked.length, 1);
  poller.setPaused(false);
  assert.equal(asked.length, 2);
  assert.deepEqual(shown(), ["a", true]);
});

test("an outage keeps the value as stale and is retried after the node's delay; a refusal drops the value", async (t) => {
  const { poller, asked, answer, pass, shown } = start(t, Infinity);
  await answer("a");
  poller.refresh();
  await answer(new ApiError("RESOURCE_EXHAUSTED", "too many", "", 9000));
  assert.deepEqual(shown(), ["a", true]);
  pass(8999);
  assert.equal(asked.length, 2);
  pass(1);
  await answer(new ApiError("PERMISSION_DENIED", "no"));
  assert.deepEqual(shown(), [undefined, false]);
  pass(600_000);
  assert.equal(asked.length, 3);
});

test("a late answer does not replace a newer one, and stop ends the request", async (t) => {
  const { poller, asked, answer, pass, shown } = start(t);
  poller.refresh();
  await answer("new");
  await answer("old", asked[0]);
  assert.deepEqual(shown(), ["new", false]);
  pass(2000);
  poller.stop();
  assert.ok(asked[2]!.signal.aborted);
  await answer("late");
  pass(60_000);
  assert.equal(asked.length, 3);
});
