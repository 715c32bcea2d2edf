import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, Dead, NoResultError, NotFoundError, type OutputEvent, Retry } from "../../src/node.js";
import { eventually, gate, LIMIT, listen, numbers, proxy, serve, sharedTeam, stored } from "./support.js";

const team = sharedTeam({ ownCluster: true });

test("a call returns the worker's result, and a repeated call the stored one", LIMIT, async (t) => {
  const relay = team().client();
  let runs = 0;
  await serve(t, relay, "calls", ({ text, kind, metadata }) => `${++runs} ${text} ${kind} ${metadata.a ?? ""}`);
  const options = { group: "calls", id: "17", kind: "k", metadata: { a: "ü" }, timeToLiveMs: 600_000, createdAt: new Date(), checksum: true };
  const result = await relay.call("calls", "日本", options);
  assert.deepEqual([result.state, result.text, result.sequence, result.id], ["done", "1 日本 k ü", 1, "17"]);
  await assert.rejects(relay.call("calls", "other", options), { name: "IdConflictError" });
  const again = await relay.call("calls", "other", { ...options, firstWins: true });
  assert.deepEqual([again.text, again.contentDiffers], [result.text, true]);
  for (const packet of [1, "17"]) assert.equal((await relay.result("calls", packet, { group: "calls" })).text, result.text);
  await assert.rejects(relay.result("calls", 17, { group: "calls" }), NotFoundError);
});

test("a call takes every kind of packet", LIMIT, async (t) => {
  const relay = team().client({ compression: "gzip" });
  await serve(t, relay, "kinds", ({ content }) => (content.length === 0 ? undefined : String(content.length)));
  const group = "kinds";
  assert.equal((await relay.call("kinds", "", { group })).content, undefined);
  assert.equal((await relay.result("kinds", 1, { group })).state, "done");
  assert.equal((await relay.call("kinds", "x".repeat(50_000), { group })).text, "50000");
  assert.equal((await relay.call("kinds", "ab", { group, unordered: true, timeoutMs: Infinity })).text, "2");
  assert.equal((await relay.call("kinds", "abc", { group, idByContent: true, priority: "low", deliverAfterMs: 1 })).text, "3");
});

test("a call whose answer is lost stores one packet", LIMIT, async (t) => {
  await serve(t, team().client(), "lost", () => "done");
  let calls = 0;
  const address = await proxy(t, team(), (pass, body) => pass().then((answer) => (body.length > 0 && ++calls === 1 ? undefined : answer)));
  assert.equal((await new Client(address).call("lost", "x", { group: "lost" })).text, "done");
  assert.ok(calls > 0);
  assert.deepEqual(await stored(team().client(), "lost"), ["x"]);
});

test("a call without a result says why", LIMIT, async (t) => {
  const relay = team().client();
  await serve(t, relay, "fails", () => assert.fail(new Dead("not a diff")));
  await assert.rejects(relay.call("fails", "x", { group: "fails" }), { name: "NoResultError", code: "DEAD", message: /not a diff/ });

  const error = await relay.call("idle", "x", { group: "keep", timeoutMs: 1500 }).catch((e: unknown) => e);
  assert.ok(error instanceof NoResultError, String(error));
  assert.match(error.message, /pending.*check that the group has workers/);
  const waiting = assert.rejects(relay.call("idle", "x", { group: "keep", id: error.result.id }), { code: "CANCELLED" });
  assert.equal((await relay.cancel("idle", error.result.id)).cancelled, true);
  await waiting;

  await assert.rejects(relay.call("idle", "x", { group: "keep", signal: AbortSignal.timeout(20) }), { name: "TimeoutError" });
  await assert.rejects(relay.call("idle", "x", { group: "typo", timeoutMs: 1500 }), { name: "NotFoundError", field: "group" });
  for (const options of [{}, undefined]) {
    await assert.rejects(relay.call("idle", "x", options as never), { field: "group" });
    await assert.rejects(relay.result("idle", 1, options as never), { field: "group" });
    await assert.rejects(relay.follow("idle", 1, options as never).next(), { field: "group" });
  }
});

test("result waits for a pending packet, after which it is too late to cancel", LIMIT, async (t) => {
  const relay = team().client();
  const release = gate();
  await serve(t, relay, "waits", () => release.opened.then(() => "late"));
  await relay.publish("waits", "x");
  assert.equal((await relay.result("waits", 1, { group: "waits" })).state, "pending");
  const waiting = relay.result("waits", 1, { group: "waits", waitMs: Infinity });
  release.open();
  assert.equal((await waiting).text, "late");
  assert.equal((await relay.cancel("waits", 1, { group: "waits" })).cancelled, false);
});

function summary(event: OutputEvent): string {
  if (event.type === "output") return Buffer.from(event.data).toString("hex");
  return event.type === "outcome" ? `${event.result.state} ${event.result.text}` : `${event.type} ${event.attempt}`;
}

test("follow yields each attempt's output, and then the outcome", LIMIT, async (t) => {
  const relay = team().client();
  const seen = [gate(), gate()];
  await serve(t, relay, "live", async ({ attempt, output }) => {
    output.write(attempt === 1 ? "é" : Uint8Array.of(0xff, 0));
    await seen[attempt - 1]!.opened;
    if (attempt === 1) throw new Retry();
    return "fine";
  });
  await relay.publish("live", "x", { id: "a/b?" });
  const events: string[] = [];
  for await (const event of relay.follow("live", "a/b?", { group: "live" })) {
    events.push(summary(event));
    if (event.type === "output") seen[event.attempt - 1]!.open();
  }
  assert.deepEqual(events, ["attempt 1", "c3a9", "attempt 2", "ff00", "done fine"]);
  await assert.rejects(relay.follow("live", "typo", { group: "live" }).next(), NotFoundError);
});

test("follow continues after a restart, and repeats no byte", LIMIT, async (t) => {
  const relay = team().client();
  const [restarted, complete] = [gate(), gate()];
  await serve(t, relay, "resumed", async ({ output }) => {
    output.write("one ");
    await restarted.opened;
    output.write("two");
    await complete.opened;
  });
  await relay.publish("resumed", "x");
  let text = "";
  for await (const event of relay.follow("resumed", 1, { group: "resumed" })) {
    if (event.type !== "output") continue;
    text += event.text;
    if (text === "one ") await team().restart().then(restarted.open);
    else complete.open();
  }
  assert.equal(text, "one two");
});

test("follow ends with its signal, and with the client", LIMIT, async () => {
  const relay = team().client();
  await relay.publish("quiet", "x");
  await assert.rejects(relay.follow("quiet", 1, { group: "keep", signal: AbortSignal.timeout(100) }).next(), { name: "TimeoutError" });
  const following = assert.rejects(relay.follow("quiet", 1, { group: "keep" }).next(), { name: "ClosedError" });
  await relay.close();
  await following;
});

test("follow waits for a silent node only until its timeout", LIMIT, async (t) => {
  const relay = new Client(await listen(t, () => undefined), { key: "", tls: false });
  t.after(() => relay.close());
  await assert.rejects(relay.follow("quiet", 1, { group: "keep", timeoutMs: 100 }).next(), /no answer for 1000 ms/);
});

test("dead letters are listed over several pages, redriven and discarded", LIMIT, async (t) => {
  const relay = team().client();
  let mended = false;
  await serve(t, relay, "dead", ({ text }) => (mended ? "mended" : assert.fail(new Dead(`bad ${text}`))));
  await relay.publishBatch("dead", numbers(5));
  const errors = async () => {
    const all: string[] = [];
    for await (const letter of relay.deadLetters("dead", { limit: 2, since: new Date(Date.now() - 3_600_000) })) all.push(letter.lastError);
    return all;
  };
  await eventually(async () => (await errors()).length === 5);
  assert.deepEqual(await errors(), numbers(5).map((text) => `bad ${text}`));
  mended = true;
  assert.equal((await relay.admin.redriveDeadLetters("dead", { repoId: "dead", sequence: 2 })).redriven, 1);
  assert.equal((await relay.result("dead", 2, { group: "dead", waitMs: 60_000 })).text, "mended");
  assert.equal((await relay.admin.discardDeadLetters("dead", { repoId: "dead" })).discarded, 4);
  assert.deepEqual(await errors(), []);
});
