import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { Readable } from "node:stream";
import { test } from "node:test";
import { BatchError, Client, ClosedError, FencedError, IdConflictError, InvalidArgumentError, type Receipt, UnsentError } from "../../src/node.js";
import { LIMIT, numbers, sharedTeam, stored, storedPackets } from "./support.js";

const team = sharedTeam();
/** An id that passes the client's checks, but is too long for the test node. */
const LONG_ID = "i".repeat(101);

test("pipelined packets are stored in the order of the calls", LIMIT, async () => {
  const relay = team().client();
  const repos = ["order/a", "order/b", "order/c"];
  const texts = numbers(2500); // more packets than fit into one frame
  const receipts = await Promise.all(texts.flatMap((text) => repos.map((repo) => relay.publish(repo, text))));
  assert.deepEqual(receipts.map(({ repo, sequence }) => `${repo} ${sequence - 1}`), texts.flatMap((text) => repos.map((repo) => `${repo} ${text}`)));
  for (const repo of repos) assert.deepEqual(await stored(relay, repo), texts);
});

test("all spellings of a name share one order", LIMIT, async () => {
  const relay = team().client();
  await Promise.all(numbers(20).map((text, i) => relay.publish(i % 2 ? "caf\u00e9" : "cafe\u0301", text)));
  assert.deepEqual(await stored(relay, "caf\u00e9"), numbers(20));
  // If the two spellings were numbered separately, the node would refuse packets, and the client would restart in a higher epoch.
  assert.equal((await relay.admin.lookupPacket("caf\u00e9", 20)).position?.epoch, 1);
});

test("each option reaches the node", LIMIT, async () => {
  const relay = team().client();
  const options = {
    kind: "push", metadata: { "ü": "日本", empty: "" }, priority: "high", timeToLiveMs: 90_500, deliverAfterMs: 1500, cost: 7,
    createdAt: new Date("2024-02-29T12:00:00.123Z"), traceparent: "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
  } as const;
  await relay.publish("options", "grüße 🙂", { ...options, id: "abc", checksum: true });
  const packet = await relay.admin.lookupPacket("options", "abc");
  assert.deepEqual(packet, { ...packet, ...options, priority: "HIGH", content: new TextEncoder().encode("grüße 🙂") });
});

test("an id of another kind is refused", LIMIT, async () => {
  const relay = team().client();
  await relay.publish("shop", "x", { id: "order-17", kind: "email" });
  await assert.rejects(relay.publish("shop", "x", { id: "order-17", kind: "invoice" }), IdConflictError);
  assert.equal((await relay.publish("shop", "later")).sequence, 2);
});

test("an id deduplicates, whichever client sends it", LIMIT, async () => {
  const [first, second] = [team().client(), team().client()];
  const summary = ({ sequence, duplicate, contentDiffers }: Receipt) => [sequence, duplicate, contentDiffers];
  assert.deepEqual(summary(await first.publish("ids", "one", { id: "a" })), [1, false, false]);
  assert.deepEqual(summary(await second.publish("ids", "other", { id: "a", firstWins: true })), [1, true, true]);
  assert.deepEqual(summary(await second.publish("ids", "two", { idByContent: true })), [2, false, false]);
  assert.deepEqual(summary(await first.publish("ids", "two", { idByContent: true })), [2, true, false]);
});

test("a packet carries its id window and forgetIdle", LIMIT, async () => {
  const relay = team().client();
  await relay.publish("order-1", "x", { id: "paid", idWindowMs: 300_000, forgetIdle: true });
  await relay.admin.createGroup({ name: "absent" });
  await assert.rejects(relay.call("order-2", "x", { group: "absent", timeoutMs: 1500, id: "paid", idWindowMs: 300_000, forgetIdle: true }), { name: "NoResultError" });
  for (const repo of ["order-1", "order-2"]) {
    const packet = await relay.admin.lookupPacket(repo, "paid");
    assert.deepEqual([packet.idWindowMs, packet.forgetIdle], [300_000, true]);
  }
});

test("each unordered packet is a repository of its own", LIMIT, async () => {
  const relay = team().client();
  const receipts = await Promise.all(numbers(20).map((text) => relay.publish("unordered", text, { unordered: true })));
  assert.deepEqual((await Promise.all(receipts.map(({ repo }) => stored(relay, repo)))).flat(), numbers(20));
});

test("contents of any size are copied at once", LIMIT, async () => {
  const relay = team().client();
  const contents = [0, 1, 127, 128, 16_000, 16_384, 70_000, 8 << 20, 5].map((size) => randomBytes(size));
  const sent = contents.map((content, i) => {
    const reused = Buffer.from(content);
    const receipt = relay.publish("sizes", reused, { checksum: i % 2 === 0 });
    reused.fill(0);
    return receipt;
  });
  await Promise.all(sent);
  assert.deepEqual((await storedPackets(relay, "sizes")).map(({ content }, i) => contents[i]!.equals(content)), contents.map(() => true));
});

test("a refused packet fails alone", LIMIT, async () => {
  for (const producer of [undefined, "stable"]) {
    const relay = team().client({ producer });
    const repo = `refused/${producer ?? "random"}`;
    const outcomes = await Promise.allSettled(numbers(6).map((text, i) => relay.publish(repo, text, i % 3 === 1 ? { id: LONG_ID } : {})));
    assert.deepEqual(outcomes.map((o) => o.status === "rejected" && o.reason instanceof InvalidArgumentError), [false, true, false, false, true, false]);
    assert.deepEqual(await stored(relay, repo), ["0", "2", "3", "5"]);
  }
});

test("a batch stops at its first refused packet", LIMIT, async () => {
  const relay = team().client();
  assert.deepEqual(await relay.publishBatch("batch", []), []);
  assert.deepEqual((await relay.publishBatch("batch", ["a", { content: "b", id: "x" }])).map(({ sequence }) => sequence), [1, 2]);
  const failing = relay.publishBatch("batch", ["c", { content: "refused", id: LONG_ID }, ...numbers(1500)]);
  const later = relay.publish("batch", "d");
  await assert.rejects(failing, (error) => {
    assert.ok(error instanceof BatchError);
    assert.deepEqual([error.code, error.receipts.map(({ sequence }) => sequence)], ["INVALID_ARGUMENT", [3]]);
    return true;
  });
  await later;
  await assert.rejects(relay.publishBatch("batch", ["never", { content: "x", cost: -1 }]), { field: "cost" });
  await relay.flush();
  assert.deepEqual(await stored(relay, "batch"), ["a", "b", "c", "d"]);
});

test("the window is full by count or by bytes, until receipts arrive", LIMIT, async () => {
  for (const limit of [{ window: 3 }, { windowBytes: 2500 }]) {
    const relay = team().client(limit);
    let receipts = 0;
    const full = numbers(3).map(() => {
      void relay.publish("window", new Uint8Array(1000)).then(() => receipts++);
      return relay.full;
    });
    assert.deepEqual(full, [false, false, true]);
    await relay.room();
    assert.ok(!relay.full && receipts > 0);
    await relay.flush();
    assert.equal(receipts, 3);
  }
});

test("publishMany reads its source only as the window has room", LIMIT, async () => {
  const relay = team().client({ window: 50 });
  const sequences: number[] = [];
  let receipts = 0;
  function* source() {
    for (let i = 0; i < 600; i++) {
      assert.ok(i - receipts <= 50);
      yield { repo: `all/${i % 3}`, content: String(Math.floor(i / 3)) };
    }
  }
  const onReceipt = (receipt: Receipt, index: number) => {
    receipts++;
    sequences[index] = receipt.sequence;
  };
  assert.equal(await relay.publishMany(source(), { onReceipt }), 600);
  assert.deepEqual(sequences, numbers(600).map((_, i) => Math.floor(i / 3) + 1));
  assert.equal(await relay.publishMany(Readable.from(numbers(100, 200).map((content) => ({ repo: "all/1", content })))), 100);
  assert.deepEqual(await stored(relay, "all/1"), numbers(300));
  assert.equal(await relay.publishMany([]), 0);
});

test("publishMany says which packets are stored when it fails", LIMIT, async () => {
  const relay = team().client({ window: 10 });
  for (const [repo, fault] of [["unsent/node", { id: LONG_ID }], ["unsent/client", { cost: -1 }]] as const) {
    const packets = numbers(500).map((content, i) => ({ repo: `${repo}/${i % 2}`, content, ...(i === 4 && fault) }));
    const error = await relay.publishMany(packets).catch((e: unknown) => e);
    assert.ok(error instanceof UnsentError && error.taken < 500);
    assert.deepEqual([error.code, error.failures[0]!.index], ["INVALID_ARGUMENT", 4]);
    assert.deepEqual(await stored(relay, `${repo}/0`), ["0", "2"]);
    const accounted = ["0", "2", ...(await stored(relay, `${repo}/1`)), ...error.failures.map(({ index }) => String(index))];
    assert.deepEqual(accounted.sort(), numbers(error.taken).sort());
  }
});

test("publishMany passes on the errors of its source, its callback and its signal", LIMIT, async () => {
  const relay = team().client({ window: 10 });
  const fault = new Error("mine");
  function* broken() {
    yield { repo: "thrown", content: "before" };
    throw fault;
  }
  await assert.rejects(relay.publishMany(broken()), fault);
  assert.deepEqual(await stored(relay, "thrown"), ["before"]);
  const many = numbers(100).map((content) => ({ repo: "thrown", content }));
  await assert.rejects(relay.publishMany(many, { onReceipt: () => assert.fail(fault) }), fault);
  const stop = new AbortController();
  await assert.rejects(relay.publishMany(many, { signal: stop.signal, onReceipt: () => stop.abort(fault) }), fault);
  assert.equal((await relay.publish("thrown", "after")).duplicate, false);
});

test("a packet that is aborted before it is sent is not stored", LIMIT, async () => {
  const relay = team().client();
  const stop = new AbortController();
  const sent = [relay.publish("abort", "a"), relay.publish("abort", "b", { signal: stop.signal }), relay.publish("abort", "c")];
  stop.abort();
  await assert.rejects(sent[1]!, { name: "AbortError" });
  await assert.rejects(relay.publish("abort", "d", { signal: stop.signal }), { name: "AbortError" });
  await relay.flush();
  assert.deepEqual(await stored(relay, "abort"), ["a", "c"]);
});

test("a producer's name fences its earlier process", LIMIT, async () => {
  const [old, next] = [team().client({ producer: "importer" }), team().client({ producer: "importer" })];
  await old.publish("fenced", "old");
  await next.publish("fenced", "new");
  // The old client is refused. If a leader change made it resend the packet, it reports an unknown outcome instead.
  await assert.rejects(old.publish("fenced", "late"), (error) => error instanceof FencedError || /before its producer was fenced/.test(String(error)));
  await assert.rejects(old.publish("fenced", "later"), FencedError);
  await next.publish("fenced", "newer");
  assert.deepEqual(await stored(next, "fenced"), ["old", "new", "newer"]);
});

test("close sends the queue, and refuses what follows", LIMIT, async () => {
  const relay = team().client();
  for (const text of numbers(100)) void relay.publish("close", text);
  await relay.close();
  await assert.rejects(relay.publish("close", "late"), ClosedError);
  await assert.rejects(relay.admin.listGroups(), ClosedError);
  await relay.close();
  assert.deepEqual(await stored(team().client(), "close"), numbers(100));
});

test("bad input is refused by the name of its field", LIMIT, async () => {
  const relay = team().client();
  const packets: [string, unknown, unknown, unknown?][] = [
    ["repo", "", "x"], ["repo", undefined, "x"], ["repo", "r".repeat(513), "x"], ["repo", "\ud800", "x"],
    ["content", "r", { a: 1 }], ["content", "r", undefined], ["content", "r", new Uint8Array((8 << 20) + 1)],
    ["options", "r", "x", "abc"], ["ttl", "r", "x", { ttl: 5 }], ["id", "r", "x", { id: 17 }], ["id", "r", "x", { id: "a", idByContent: true }],
    ["priority", "r", "x", { priority: "urgent" }], ["metadata.n", "r", "x", { metadata: { n: 1 } }], ["metadata", "r", "x", { metadata: new Map() }],
    ["timeToLiveMs", "r", "x", { timeToLiveMs: "5s" }], ["cost", "r", "x", { cost: 1.5 }], ["timeoutMs", "r", "x", { timeoutMs: NaN }],
    ["idWindowMs", "r", "x", { id: "a", idWindowMs: 5 }], ["idWindowMs", "r", "x", { idWindowMs: 1000 }],
    ["unordered", "r", "x", { unordered: "false" }], ["idByContent", "r", "x", { idByContent: "false" }],
    ["createdAt", "r", "x", { createdAt: new Date("never") }], ["signal", "r", "x", { signal: new AbortController() }],
  ];
  for (const [field, ...args] of packets) await assert.rejects(relay.publish(...(args as [string, string])), { name: "InvalidArgumentError", field });
  for (const items of [null, "text", new Uint8Array(1)]) await assert.rejects(relay.publishBatch("r", items as never), { field: "items" });
  await assert.rejects(relay.publishMany([{ repo: "r", text: "x" } as never]), { name: "UnsentError", message: /text: there is no such option/ });
  await assert.rejects(relay.publishMany([], { onReceipt: true as never }), { field: "onReceipt" });
  await assert.rejects(relay.flush({ timeoutMs: 5 } as never), { field: "timeoutMs" });
  await assert.rejects(relay.close({ timeout: 5 } as never), { field: "timeout" });
  await assert.rejects(relay.admin.getRepository("r"), { name: "NotFoundError" });

  const clients: [string, unknown, unknown?][] = [
    ["address", ""], ["address", "127.0.0.1:port"], ["address", "http://127.0.0.1/v1"], ["address", { address: "127.0.0.1" }],
    ["timeout", undefined, { timeout: 5 }], ["window", undefined, { window: 0 }], ["compression", undefined, { compression: "brotli" }],
    ["compression", undefined, { compression: "constructor" }], ["zstd", undefined, { zstd: () => undefined }],
    ["namespace", undefined, { namespace: "Team A" }], ["key", undefined, { key: "two\nlines" }], ["producer", undefined, { producer: "" }],
  ];
  for (const [field, ...args] of clients) assert.throws(() => new Client(...(args as [string])), { name: "InvalidArgumentError", field });
});
