import assert from "node:assert/strict";
import { hostname } from "node:os";
import { describe, it } from "node:test";
import { setImmediate } from "node:timers/promises";
import { inspect } from "node:util";
import { gzipSync } from "node:zlib";
import { Client as FetchClient } from "../../src/index.js";
import { Dead, HoldGroup, type Packet, Retry } from "../../src/node.js";
import { BROKEN_GZIP, eventually, gate, groups, LIMIT, LONG } from "./support.js";

describe("work", () => {
  const newGroup = groups();

  for (const transport of ["node:http", "fetch"]) {
    it(`runs each repository in order, and no more handlers than allowed, over ${transport}`, LIMIT, async () => {
      const g = await newGroup();
      const client = transport === "fetch" ? new FetchClient(g.team.address) : g.client;
      const texts = Array.from({ length: LONG ? 100 : 25 }, (_, i) => String(i));
      const seen = new Map(["a", "b", "c", "d", "e"].map((repo) => [repo, [] as string[]]));
      for (const repo of seen.keys()) await g.publish(repo, ...texts);
      const running = new Set<string>();
      const full = gate();
      await client.work(g.name, async (packet) => {
        assert.ok(!running.has(packet.repo));
        assert.ok(running.add(packet.repo).size <= 3);
        if (running.size === 3) full.open();
        await full.opened;
        await setImmediate();
        seen.get(packet.repo.slice(-1))!.push(packet.text);
        running.delete(packet.repo);
      }, g.until(seen.size * texts.length, { concurrency: 3 }));
      assert.deepEqual(g.warnings, []);
      for (const list of seen.values()) assert.deepEqual(list, texts);
    });
  }

  it("names its machine and process by default", LIMIT, async () => {
    const g = await newGroup();
    await g.publish("a", "");
    await g.client.work(g.name, async () => (await g.client.admin.listGroupWorkers(g.name)).workers[0]!.name, g.until(1));
    assert.equal((await g.outcome("a")).text.slice(0, -12), `${hostname().slice(0, 64)}-${process.pid}-`);
  });

  it("shows the packet's fields, and decompresses its content", LIMIT, async () => {
    const g = await newGroup();
    const content = gzipSync("größer").toString("base64");
    await g.publish("ä ?", { content, content_encoding: "gzip", packet_id: "p", kind: "diff", priority: "high", cost: 7, metadata: { a: "b" } });
    await g.publish("u", { text: "x", unordered: true });
    const packets = new Map<string, Packet>();
    await g.team.client({ namespace: g.team.namespace }).work(g.name, (packet) => void packets.set(packet.baseRepo, packet), g.until(2));
    const packet = packets.get(g.repo("ä ?"))!;
    const { text, id, kind, priority, cost, metadata, key, attempt } = packet;
    assert.deepEqual(
      { text, id, kind, priority, cost, metadata, key: key.replace(/@\d+$/, "@SCOPE"), attempt },
      { text: "größer", id: "p", kind: "diff", priority: "high", cost: 7, metadata: { a: "b" }, key: `${g.repo("ä ?")}#1@SCOPE`, attempt: 1 },
    );
    assert.ok(Math.abs(Date.now() - packet.acceptedAt.getTime()) < LIMIT.timeout);
    assert.match(packets.get(g.repo("u"))!.repo, /~unordered-/);
    assert.doesNotMatch(inspect(packet, { depth: 9 }), /namespace/, "printing a packet must not print the client's settings");
  });

  it("handles a packet of 8 MiB, and fails one that cannot be decompressed", LIMIT, async () => {
    const g = await newGroup({ max_attempts: 1 });
    await g.publish("a", { content: Buffer.alloc(8 << 20, 1).toString("base64") });
    await g.publish("b", BROKEN_GZIP);
    await g.client.work(g.name, (packet) => packet.content.reduce((sum, byte) => sum + byte), g.until(2));
    assert.equal((await g.outcome("a")).text, String(8 << 20));
    assert.match((await g.outcome("b")).last_error!, /not valid gzip/);
  });

  it("stores the handler's value as the result, or says why it cannot", LIMIT, async () => {
    const g = await newGroup();
    const values = ["text", new TextEncoder().encode("bytes"), { a: 1 }, undefined, new Uint8Array((1 << 20) + 1), 1n, (function* () { yield 1; })()];
    await g.publish("a", ...values.map(() => ""));
    await g.client.work(g.name, (packet) => values[packet.sequence - 1], g.until(values.length));
    for (const [i, text] of ["text", "bytes", '{"a":1}'].entries()) assert.equal((await g.outcome("a", i + 1)).text, text);
    assert.equal((await g.outcome("a", 4)).text, "");
    assert.match((await g.outcome("a", 5)).last_error!, /too large.*store it elsewhere/);
    assert.match((await g.outcome("a", 6)).last_error!, /not text, bytes or JSON/);
    assert.match((await g.outcome("a", 7)).last_error!, /is a generator/);
  });

  it("charges only the packet that failed, and keeps the order", LIMIT, async () => {
    const g = await newGroup({ max_attempts: 2 });
    await g.publish("a", "bug", "later", "dead", "fine");
    const seen: string[] = [];
    const laterAt: number[] = [];
    await g.client.work(g.name, (packet) => {
      seen.push(`${packet.text}@${packet.attempt}`);
      if (packet.text === "bug") throw new RangeError("€".repeat(5000));
      if (packet.text === "later" && laterAt.push(Date.now()) === 1) throw new Retry({ afterMs: 300, uncharged: true });
      if (packet.text === "dead") throw new Dead("no such file");
    }, g.until(6));
    assert.deepEqual(seen, ["bug@1", "bug@2", "later@1", "later@1", "dead@1", "fine@1"]);
    assert.ok(laterAt[1]! - laterAt[0]! >= 250);
    assert.match((await g.outcome("a", 1)).last_error!, /^RangeError: €€€/);
    const { reason, last_error } = await g.outcome("a", 3);
    assert.deepEqual([reason, last_error], ["rejected", "no such file"]);
    assert.equal(g.warnings.length, 2, "only the unexpected error is worth a warning");
  });

  it("fails a packet whose handler returns an error, or misspells an option of Retry", LIMIT, async () => {
    const g = await newGroup({ max_attempts: 1 });
    await g.publish("a", "returned", "typo");
    await g.client.work(g.name, ({ text }) => {
      if (text === "returned") return new Dead("not thrown");
      throw new Retry({ after: 60 } as object);
    }, g.until(2));
    assert.equal((await g.outcome("a", 1)).last_error, "not thrown");
    assert.match((await g.outcome("a", 2)).last_error!, /after: there is no such option: use afterMs/);
  });

  it("does not charge a packet whose codec it lacks", LIMIT, async () => {
    const g = await newGroup({ max_attempts: 1 });
    await g.publish("a", { content: Buffer.from("28b52ffd200109000078", "hex").toString("base64"), content_encoding: "zstd" });
    await new FetchClient(g.team.address).work(g.name, () => undefined, g.until(1));
    assert.deepEqual([g.settled[0]!.outcome, g.settled[0]!.dead], ["retry", false]);
    assert.deepEqual(g.warnings, [`packet ${g.repo("a")}#1 cannot be read`]);
  });

  it("publishes next packets only with the attempt that succeeds", LIMIT, async () => {
    const g = await newGroup();
    await g.publish("a", "first");
    const seen: string[] = [];
    await g.client.work(g.name, (packet) => {
      seen.push(`${packet.text} ${packet.kind} ${packet.depth}`);
      if (packet.depth > 0) return;
      assert.throws(() => packet.next(new Uint8Array(4 << 20)), { field: "next" });
      packet.next(`of attempt ${packet.attempt}`, { kind: "summary" });
      if (packet.attempt === 1) throw new Retry();
    }, g.until(3));
    assert.deepEqual(seen, ["first  0", "first  0", "of attempt 2 summary 1"]);
  });

  it("ends no chain by default", LIMIT, async () => {
    const g = await newGroup();
    await g.publish("a", "");
    await g.client.work(g.name, (packet) => packet.next(""), g.until(20));
    assert.equal((await g.outcome("a", 20)).state, "done");
  });

  it("refunds the budget by the reported cost", LIMIT, async () => {
    const g = await newGroup({ budget: 10, budget_period: "1h" });
    await g.publish("a", { cost: 10 }, { cost: 10 }, { cost: 10 });
    await g.client.work(g.name, (packet) => packet.setCost(0), g.until(3));
  });

  it("sends live output while the handler runs, and all of it before the settlement", LIMIT, async () => {
    const g = await newGroup();
    await g.publish("a", "");
    const read = gate();
    const working = g.client.work(g.name, async (packet) => {
      packet.output.write("first ");
      await read.opened;
      packet.output.write(new Uint8Array(600_000).fill(0x78));
      packet.output.write(" last");
    }, g.until(1));
    const response = await g.team.fetch(`${g.resultPath("a", 1)}/output?group=${g.name}`);
    let events = "";
    for await (const text of response.body!.pipeThrough(new TextDecoderStream())) if ((events += text).includes("event: output")) read.open();
    await working;
    const pieces = [...events.matchAll(/event: output\n(?:id: .*\n)?data: (.*)/g)].map((match) => JSON.parse(match[1]!) as { text?: string; data?: string });
    assert.equal(pieces.map(({ text, data }) => text ?? atob(data!)).join(""), `first ${"x".repeat(600_000)} last`);
  });

  it("holds the group, and starts none of the packets that it has read ahead", LIMIT, async () => {
    const g = await newGroup();
    await g.publish("a", "a1", "a2");
    await g.publish("b", "b1", "b2");
    let calls = 0;
    const working = g.client.work(g.name, async () => {
      if (++calls === 1) return;
      await eventually(async () => (await g.counts()).inFlight >= 2);
      throw new HoldGroup({ afterMs: 600_000 });
    }, g.until(Infinity));
    await eventually(async () => {
      const { heldUntil, inFlight } = await g.counts();
      return heldUntil !== undefined && inFlight === 0;
    });
    g.stopper.abort();
    await working;
    assert.equal(calls, 2);
  });

  it("holds only the tenant whose packets keep failing", LIMIT, async () => {
    const g = await newGroup({ fair_by: "meta:customer" });
    for (let i = 0; i < 6; i++) await g.publish(`r${i}`, { metadata: { customer: "acme" } });
    const working = g.client.work(g.name, (packet) => {
      if (packet.tenant === "acme") throw new Retry("429");
      return "reviewed";
    }, { ...g.until(Infinity), breaker: { failures: 3, restMs: 600_000 } });
    await eventually(async () => (await g.counts()).limitedBy === "tenant_held");
    await g.publish("api", { metadata: { customer: "beta" } });
    assert.equal((await g.outcome("api", 1)).state, "done");
    g.stopper.abort();
    await working;
  });

  it("describes the packets that a packet replaces", LIMIT, async () => {
    const g = await newGroup({ newest_by: "repo" });
    for (const base of ["1", "2", "3"]) await g.publish("a", { metadata: { base } });
    await g.client.work(g.name, (packet) => [packet.superseded, packet.supersededMetadata], g.until(1));
    assert.equal((await g.outcome("a", 3)).text, '[2,{"base":"1"}]');
  });

  it("opens the breaker, returns its packets uncharged, and closes it after a trial", LIMIT, async () => {
    const g = await newGroup({ max_attempts: 9 });
    await g.publish("a", "a1", "a2");
    await g.publish("b", "b1", "b2");
    const events: string[] = [];
    let charged = 0;
    await g.client.work(g.name, (packet) => {
      if (events.push("call") <= 5) throw new Retry("the service is down");
      charged += packet.attempt - 1;
    }, g.until(7, { breaker: { failures: 2, restMs: 200, onChange: (state) => events.push(state) } }));
    assert.equal(events.join(" "), "call call open half-open call open half-open call closed call call call");
    assert.equal(charged, 3);
  });

  it("is listed with its open breaker, and can be stopped during the rest", LIMIT, async () => {
    const g = await newGroup();
    await g.publish("a", "a1");
    const working = g.client.work(g.name, () => Promise.reject(new Retry()), g.until(Infinity, { breaker: { failures: 1, restMs: 600_000 } }));
    await eventually(async () => (await g.counts()).openBreakers === 1);
    g.stopper.abort();
    await working;
    assert.deepEqual(await g.remaining(1), ["a1@2"]);
  });

  it("asks for packets only after the warm-up, and describes itself", LIMIT, async () => {
    const g = await newGroup();
    await g.publish("a", "");
    const workers = async () => (await g.api<{ workers: Record<string, unknown>[] }>("GET", `/v1/groups/${g.name}/workers`)).workers;
    const about = { name: "gpu", version: "1.2", weight: 3, variant: "canary", metadata: { model: "m" } };
    await g.api("POST", `/v1/groups/${g.name}`, { variant: "canary", variant_share: "100%" });
    const seen: Record<string, unknown>[][] = [];
    const look = async () => void seen.push(await workers());
    await g.client.work(g.name, look, g.until(1, { ...about, warmUp: look }));
    assert.deepEqual(seen[0], []);
    assert.deepEqual(seen[1]![0], { ...seen[1]![0], ...about });
    await assert.rejects(g.client.work(g.name, look, { warmUp: () => Promise.reject(new Error("no model")) }), /no model/);
  });

  it("starts slowly with one packet", LIMIT, async () => {
    const g = await newGroup();
    for (const repo of "abcd") await g.publish(repo, "");
    const held: number[] = [];
    await g.client.work(g.name, async () => void held.push((await g.counts()).inFlight), g.until(4, { concurrency: 4, slowStart: true }));
    assert.equal(held[0], 1);
  });

  it("ends when it is empty, and survives a callback that throws", LIMIT, async () => {
    const g = await newGroup();
    await g.publish("a", "1", "2");
    const onSettled = () => assert.fail("a bug in the callback");
    await g.client.work(g.name, () => "ok", g.until(Infinity, { exitWhenEmptyMs: 1000, onSettled }));
    assert.equal((await g.outcome("a", 2)).text, "ok");
    assert.equal(g.warnings.length, 2);
  });

  it("creates its group only if its key may, and warns of a comma in the filter", LIMIT, async () => {
    const g = await newGroup();
    const { secret } = await g.client.admin.createKey({ name: "worker", allow: ["work"], groups: ["new"] });
    const refused = g.team.client({ key: secret! }).work("new", () => undefined, { repos: ["a/*", "it's"], kinds: ["a"] });
    await assert.rejects(refused, { code: "NOT_FOUND", message: /`waystation group create new --repos 'a\/\*,it'\\''s' --kinds a`/ });
    await g.client.work("new", () => undefined, g.until(1, { kinds: ["email,invoice"], exitWhenEmptyMs: 0 }));
    assert.match(g.warnings.join(), /a comma in its filter \(repos: all; kinds: "email,invoice" \(one pattern\)\)/);
  });

  it("names the missing permission, not the filter, if its key only publishes", LIMIT, async () => {
    const g = await newGroup();
    const { secret } = await g.client.admin.createKey({ name: "sender", allow: ["publish"] });
    for (const group of [g.name, "missing"]) {
      await assert.rejects(g.team.client({ key: secret! }).work(group, () => undefined, { kinds: ["zzz"] }), { code: "PERMISSION_DENIED", message: /permission work/ });
    }
  });

  it("names a wrong argument, and a group that is missing or deleted", LIMIT, async () => {
    const g = await newGroup();
    const work = (options: object, group = g.name) => g.client.work(group, () => undefined, options);
    await assert.rejects(work({ concurency: 2 }), { field: "concurency" });
    await assert.rejects(work({ leaseMs: 30 }), { field: "leaseMs", message: /from 1000/ });
    await assert.rejects(work({ signal: g.stopper }), { field: "signal" });
    await assert.rejects(work({ breaker: { failures: 0 } }), { field: "breaker.failures" });
    await assert.rejects(work({}, "x".repeat(1000)), { code: "INVALID_ARGUMENT" });
    await assert.rejects(g.client.work(g.name, "./handler.js" as never), { field: "handler", message: /waystation\/pool/ });
    await assert.rejects(work({ existingGroup: true, kinds: ["a"] }, "typo"), { code: "NOT_FOUND" });
    await assert.rejects(work({}, "typo"), { code: "NOT_FOUND", message: /existing groups are .*repos: \["\*"\]/ });
    await assert.rejects(work({ repos: "emails" }), { field: "repos" });
    await assert.rejects(work({ repos: ["emails"] }), { code: "INVALID_ARGUMENT", message: /asks for \(repos: emails; kinds: all\)/ });
    await work({ repos: [g.repo("*")], exitWhenEmptyMs: 0 });
    await g.publish("a", "");
    await assert.rejects(g.client.work(g.name, () => g.api("DELETE", `/v1/groups/${g.name}`)), { code: "NOT_FOUND" });
  });
});
