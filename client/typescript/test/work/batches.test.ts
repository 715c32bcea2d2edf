import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Dead, type Packet, Retry } from "../../src/node.js";
import { BROKEN_GZIP, eventually, groups, LIMIT, never } from "./support.js";

const texts = (packets: Packet[]) => packets.map((packet) => packet.text).join("");

describe("workBatch", () => {
  const newGroup = groups();

  it("passes consecutive packets, and charges a failure only to the first unmarked one", LIMIT, async () => {
    const g = await newGroup();
    await g.publish("a", ...Array.from("abcdef"));
    const calls: string[] = [];
    await g.client.workBatch(g.name, (packets) => {
      calls.push(texts(packets));
      for (const packet of packets) {
        if (packet.text === "c" && packet.attempt === 1) throw new Retry();
        packet.done(packet.attempt);
      }
    }, g.until(7, { maxBatch: 4 }));
    assert.equal(calls[0], "abcd");
    let attempts = "";
    for (let sequence = 1; sequence <= 6; sequence++) attempts += (await g.outcome("a", sequence)).text;
    assert.equal(attempts, "112111");
  });

  it("treats a returned error like a thrown one", LIMIT, async () => {
    const g = await newGroup();
    await g.publish("a", ...Array.from("aXbY"));
    await g.client.workBatch(g.name, (packets) => {
      if (packets.length === 1 && packets[0]?.text === "Y") return new Dead();
      return packets.map((packet) => (["X", "Y"].includes(packet.text) ? new Dead() : "ok"));
    }, g.until(4));
    for (const sequence of [1, 3]) assert.equal((await g.outcome("a", sequence)).text, "");
    for (const sequence of [2, 4]) assert.equal((await g.outcome("a", sequence)).state, "dead");
  });

  it("does not take a generator's packets for done", LIMIT, async () => {
    const g = await newGroup();
    await g.publish("a", "one");
    await g.client.workBatch(g.name, function* () { yield 1; }, g.until(1));
    assert.match((await g.outcome("a", 1)).last_error!, /is a generator/);
  });

  it("makes a dead letter only of the packet that is rejected alone", LIMIT, async () => {
    const g = await newGroup();
    await g.publish("a", ...Array.from("abcXefg"));
    let committed = "";
    await g.client.workBatch(g.name, (packets) => {
      if (texts(packets).includes("X")) throw new Dead();
      committed += texts(packets);
    }, g.until(7));
    assert.equal(committed, "abcefg");
    assert.equal((await g.outcome("a", 4)).state, "dead");
  });

  it("does not try half of a batch until a doubtful lease is renewed", LIMIT, async (t) => {
    const g = await newGroup();
    await g.publish("a", "a", "b");
    const wallClock = Date.now;
    let renewalWasAwaited: boolean | undefined;
    await g.client.workBatch(g.name, (packets) => {
      if (packets.length === 1) {
        renewalWasAwaited ??= false;
        return;
      }
      t.mock.method(Date, "now", () => wallClock() + 3_600_000); // as after a suspension of the machine
      setImmediate(() => (renewalWasAwaited ??= true)); // a renewal needs the event loop
      throw new Dead();
    }, g.until(2));
    assert.equal(renewalWasAwaited, true);
  });

  it("ends a batch before a packet that cannot be decompressed", LIMIT, async () => {
    const g = await newGroup({ max_attempts: 1 });
    await g.publish("a", "a", BROKEN_GZIP, "c");
    const calls: string[] = [];
    await g.client.workBatch(g.name, (packets) => calls.push(texts(packets)), g.until(3));
    assert.deepEqual(calls, ["a", "c"]);
  });
});

describe("workAcross", () => {
  const newGroup = groups();

  it("fills a batch with one packet of each repository, and settles each by itself", LIMIT, async () => {
    const g = await newGroup();
    for (const repo of "abc") await g.publish(repo, `${repo}1`, `${repo}2`);
    const calls: string[] = [];
    await g.client.workAcross(g.name, (packets) => {
      calls.push(packets.map((packet) => packet.text).sort().join());
      return packets.map(({ text }) => (text === "b2" ? new Dead() : text.toUpperCase()));
    }, { ...g.until(6), size: 3, waitMs: 600_000 });
    assert.deepEqual(calls, ["a1,b1,c1", "a2,b2,c2"]);
    assert.deepEqual([(await g.outcome("c", 2)).text, (await g.outcome("b", 2)).state], ["C2", "dead"]);
  });

  it("finds the packet that makes the handler throw", LIMIT, async () => {
    const g = await newGroup({ max_attempts: 1 });
    for (const repo of "abcX") await g.publish(repo, repo);
    await g.client.workAcross(g.name, (packets) => {
      if (texts(packets).includes("X")) throw new TypeError("a bug");
    }, { ...g.until(4), size: 4, waitMs: 600_000 });
    assert.deepEqual(g.settled.filter(({ dead }) => dead).map(({ repo }) => repo), [g.repo("X")]);
  });

  it("finds the packet that gets no result", LIMIT, async () => {
    const g = await newGroup({ max_attempts: 1 });
    for (const repo of "abXc") await g.publish(repo, repo);
    const handler = (packets: Packet[]) => packets.map(({ text }) => text).filter((text) => text !== "X");
    await g.client.workAcross(g.name, handler, { ...g.until(4), size: 4, waitMs: 600_000 });
    assert.deepEqual(g.settled.filter(({ dead }) => dead).map(({ repo }) => repo), [g.repo("X")]);
  });

  it("charges only the packet that hangs alone", LIMIT, async () => {
    const g = await newGroup({ max_attempts: 1 });
    for (const repo of "abXc") await g.publish(repo, repo);
    const handler = (packets: Packet[]) => (texts(packets).includes("X") ? never : packets.map(() => "ok"));
    const working = g.client.workAcross(g.name, handler, { ...g.until(Infinity), size: 4, waitMs: 500, timeLimitMs: 1000 });
    const outcomes = await Promise.all(Array.from("abXc", (repo) => g.outcome(repo)));
    g.stopper.abort();
    await working;
    assert.deepEqual(outcomes.map(({ state }) => state), ["done", "done", "dead", "done"]);
  });

  it("starts a partial batch after the wait, and goes on after a batch has hung", LIMIT, async () => {
    const g = await newGroup({ max_attempts: 1 });
    await g.publish("a", "hang", "two results", "fine");
    const answers: Record<string, unknown> = { hang: never, "two results": [1, 2], fine: ["ok"] };
    await g.client.workAcross(g.name, (packets) => answers[texts(packets)], { ...g.until(3), timeLimitMs: 100 });
    assert.match((await g.outcome("a", 1)).last_error!, /timed out/);
    assert.match((await g.outcome("a", 2)).last_error!, /one result for each/);
    assert.equal((await g.outcome("a", 3)).text, "ok");
  });

  it("releases a batch that has not started when it stops", LIMIT, async () => {
    const g = await newGroup();
    await g.publish("a", "a1");
    const working = g.client.workAcross(g.name, () => undefined, { ...g.until(1), waitMs: 600_000, drainTimeoutMs: 600_000 });
    await eventually(async () => (await g.counts()).inFlight === 1);
    g.stopper.abort();
    await working;
    assert.deepEqual(await g.remaining(1), ["a1@1"]);
  });
});
