import assert from "node:assert/strict";
import { request as forward } from "node:http";
import { after, before, describe, it } from "node:test";
import { Client, type DeliveredPacket, type PacketOptions, type WorkOptions } from "../../src/node.js";
import { processes, threads } from "../../src/pool.js";
import { SimulatedGroup, type TemporaryNode, temporaryNode } from "../../src/testing.js";
import { listen } from "../core/support.js";
import * as handlers from "./programs/stateful.js";
import { eventually, LIMIT } from "./support.js";

const MODULE = new URL("programs/stateful.js", import.meta.url);
const OLD_CLUSTER = JSON.stringify({ cluster_id: "c", nodes: [], feature_level: 18, supported_feature_level: 18 });
const HOUR = 3_600_000;

let node: TemporaryNode;
let client: Client;
let groups = 0;

before(async () => {
  node = await temporaryNode({ args: ["--partitions", "2"] });
  client = node.client();
});
after(() => node.stop());

/** Creates a group that takes the repositories below its name. */
async function newGroup(settings: object = {}): Promise<string> {
  const name = `g${++groups}`;
  await client.admin.createGroup({ name, repos: [`${name}/*`], stateful: true, backoffBaseMs: 10, leaseMs: 600_000, ...settings });
  return name;
}

/** Publishes packets that are written as "text" or "text:kind". */
function publish(repo: string, packets: string[], options: PacketOptions = {}): Promise<unknown> {
  return client.publishBatch(repo, packets.map((packet) => ({ content: packet.split(":")[0]!, kind: packet.split(":")[1], ...options })));
}

/** Returns options that stop a worker once the given number of packets is done or dead. */
function until(count: number, options: WorkOptions = {}): WorkOptions {
  const stop = new AbortController();
  const onSettled: WorkOptions["onSettled"] = ({ outcome, dead, error }) => {
    if (!error && (outcome === "done" || dead) && --count === 0) stop.abort();
  };
  return { signal: stop.signal, onSettled, onWarning: () => undefined, ...options };
}

/** Returns the state that a new worker gets with a repository's next packet. */
async function stateOf(group: string, repo: string): Promise<unknown> {
  let state: unknown;
  await client.publish(repo, "");
  await client.work(group, (packet) => void (state = packet.stateJson("none")), until(1));
  return state;
}

describe("state", () => {
  const workers: Record<string, (group: string, options: WorkOptions) => Promise<void>> = {
    "work": (group, options) => client.work(group, handlers.append, options),
    "workBatch": (group, options) => client.workBatch(group, handlers.appendAll, options),
    "workBatch with marks": (group, options) => client.workBatch(group, handlers.appendAndMark, options),
    "workAcross": (group, options) => client.workAcross(group, handlers.appendAll, { ...options, waitMs: 1 }),
    "threads": (group, options) => client.work(group, threads(MODULE, { export: "append" }), options),
    "batches in processes": (group, options) => client.workBatch(group, processes(MODULE, { export: "appendAndMark" }), options),
  };
  for (const [name, work] of Object.entries(workers)) {
    it(`is what the done packets have made of it, under ${name}`, LIMIT, async () => {
      const g = await newGroup();
      const many = Array.from({ length: 70 }, (_, i) => String(i));
      await publish(`${g}/a`, ["a", "b", "c:flaky", "d", "e", ...many, "x:dead"]);
      await publish(`${g}/b`, ["a", "x:forget", "b", "y:large"]);
      await publish(`${g}/c`, ["a", "x:forget"]);
      await work(g, until(82));
      assert.deepEqual((await client.admin.listDeadLetters(g)).dead.map(({ sequence }) => sequence).sort((a, b) => a - b), [4, 76]);
      await client.admin.discardDeadLetters(g, { all: true });
      assert.deepEqual(await stateOf(g, `${g}/a`), ["a", "b", "c", "d", "e", ...many]);
      assert.deepEqual(await stateOf(g, `${g}/b`), ["b"]);
      assert.equal(await stateOf(g, `${g}/c`), "none");
    });
  }

  it("counts each packet once through a crash of the node", LIMIT, async () => {
    const g = await newGroup({ leaseMs: 3000, maxAttempts: 10 });
    await publish(`${g}/a`, Array.from({ length: 300 }, () => ""));
    const stop = new AbortController();
    let restarted: Promise<void> | undefined;
    const worker = client.work(g, async (packet) => {
      const count = packet.stateJson(0) + 1;
      if (packet.text === "report") return String(count);
      packet.setState({ json: count });
      if (count === 100) restarted ??= node.restart();
      return new Promise((resolve) => setImmediate(resolve));
    }, { signal: stop.signal, onWarning: () => undefined });
    await eventually(() => restarted !== undefined);
    await restarted;
    assert.equal((await client.call(`${g}/a`, "report", { group: g })).text, "301");
    stop.abort();
    await worker;
  });

  it("is not changed by a batch that is interrupted", LIMIT, async () => {
    const g = await newGroup();
    await publish(`${g}/a`, ["a", "b", "c"]);
    const stop = new AbortController();
    await client.workBatch(g, (packets) => {
      handlers.appendAndMark(packets.slice(0, 2));
      stop.abort();
      throw stop.signal.reason;
    }, { signal: stop.signal, onWarning: () => undefined });
    await client.work(g, handlers.append, until(3));
    assert.deepEqual(await stateOf(g, `${g}/a`), ["a", "b", "c"]);
  });

  it("cannot be set in another group", LIMIT, async () => {
    const g = await newGroup({ stateful: false, maxAttempts: 1, orderPolicy: "skip" });
    await publish(`${g}/a`, ["a"]);
    await client.work(g, handlers.append, until(1));
    assert.match(JSON.stringify(await client.admin.listDeadLetters(g)), /group create --stateful/);
  });
});

for (const [name, handlerOf] of Object.entries({
  "the worker's process": (name: "resume" | "order"): ((packet: DeliveredPacket) => unknown) => handlers[name],
  "a child process": (name: string) => processes(MODULE, { export: name }),
})) {
  describe(`a handler in ${name}`, () => {
    it("gets the last checkpoint in its next attempt", LIMIT, async () => {
      const g = await newGroup({ stateful: false });
      await publish(`${g}/a`, ["a"]);
      await client.work(g, handlerOf("resume"), until(1));
      assert.equal((await client.result(`${g}/a`, 1, { group: g })).text, '{"page":2}');
    });

    it("sets and cancels timers, and sends to another repository", LIMIT, async () => {
      const g = await newGroup();
      const metadata = { ledger: `${g}/ledger` };
      await publish(`${g}/paid`, [`${HOUR}:placed`, ":paid"], { metadata });
      await publish(`${g}/late`, ["1:placed"], { metadata });
      await client.work(g, handlerOf("order"), until(6));
      assert.deepEqual(await stateOf(g, `${g}/late`), ["placed", "timeout"]);
      assert.deepEqual((await stateOf(g, metadata.ledger) as string[]).sort(), ["paid at depth 0", "timeout at depth 0"]);
    });

    it("never gets a cancelled timer that has fired behind its packet", LIMIT, async () => {
      const g = await newGroup();
      const metadata = { ledger: `${g}/ledger` };
      await publish(`${g}/a`, [":paid"], { metadata });
      await publish(`${g}/a`, [":timeout"], { metadata, timer: "payment", timerAt: new Date("2020-01-01") });
      await eventually(async () => (await client.admin.getRepository(`${g}/a`)).head === 2);
      await client.work(g, handlerOf("order"), until(2));
      assert.deepEqual(await stateOf(g, `${g}/a`), ["paid"]);
    });
  });
}

describe("an effect after the handler has returned", () => {
  const workers: Record<string, (group: string, options: WorkOptions) => Promise<void>> = {
    work: (group, options) => client.work(group, handlers.late, options),
    workBatch: (group, options) => client.workBatch(group, handlers.late, { ...options, maxBatch: 1 }),
    workAcross: (group, options) => client.workAcross(group, handlers.late, { ...options, waitMs: 1 }),
    threads: (group, options) => client.work(group, threads(MODULE, { export: "late" }), options),
    processes: (group, options) => client.work(group, processes(MODULE, { export: "late" }), options),
  };
  for (const [name, work] of Object.entries(workers)) {
    it(`is dropped with one warning, under ${name}`, LIMIT, async () => {
      const g = await newGroup();
      await publish(`${g}/a`, ["next", "setState", "cancelTimer:flaky", "last"]);
      const warnings: string[] = [];
      await work(g, until(4, { concurrency: 1, onWarning: (message) => warnings.push(message) }));
      assert.deepEqual(warnings, ["next", "setState", "cancelTimer"].map((method, i) =>
        `${method} was called on packet ${g}/a#${i + 1} after the handler returned, and has no effect: await all work before returning`));
      assert.equal(await stateOf(g, `${g}/a`), "none");
    });
  }

  it("gets no warning if the handler was abandoned", LIMIT, async () => {
    const g = await newGroup({ maxAttempts: 1 });
    await publish(`${g}/a`, ["a"]);
    const packets: DeliveredPacket[] = [];
    const warnings: string[] = [];
    await client.work(g, (packet) => new Promise(() => packets.push(packet)), until(1, { timeLimitMs: 10, onWarning: (message) => warnings.push(message) }));
    packets[0]!.next("");
    assert.deepEqual(warnings, [`packet ${g}/a#1 has failed`]);
  });

  it("gets a warning in a simulated group", async (t) => {
    const warn = t.mock.method(console, "warn", () => undefined);
    const group = new SimulatedGroup((packet) => void Promise.resolve().then(() => packet.setState("late")));
    await group.publish("a", "");
    assert.equal(group.state("a").length, 0);
    assert.match(String(warn.mock.calls[0]?.arguments[0]), /setState was called on packet a#1 after the handler returned/);
  });
});

describe("a next packet", () => {
  it("sets no timer in an old cluster, and uses no attempt", LIMIT, async (t) => {
    const g = await newGroup({ stateful: false });
    await publish(`${g}/a`, ["first"]);
    let updated = false;
    const worker = new Client(await listen(t, (request, response) => {
      const { method, url, headers } = request;
      if (url === "/v1/cluster" && !updated) response.end(OLD_CLUSTER);
      else request.pipe(forward(node.address + url!, { method, headers }, (answer) => answer.pipe(response.writeHead(answer.statusCode!, answer.headers))));
    }));
    t.after(() => worker.close());
    const seen: string[] = [];
    await worker.work(g, (packet) => {
      updated = seen.push(`${packet.text}@${packet.attempt}`) > 1;
      if (packet.text === "first") packet.next("fired", { timerInMs: 1 });
    }, until(2));
    assert.deepEqual(seen, ["first@1", "first@1", "fired@1"]);
  });

  it("stops at the group's depth, unless it is a timer", LIMIT, async () => {
    const g = await newGroup({ stateful: false, maxDepth: 20 });
    await publish(`${g}/a`, ["chain"]);
    const depths: number[] = [];
    await client.work(g, (packet) => {
      depths.push(packet.depth);
      if (packet.depth === 20 && packet.text === "chain") packet.next("again", { timerInMs: -5000 });
      else packet.next(packet.text);
    }, until(42));
    assert.deepEqual(depths, [...Array(42).keys()].map((i) => i % 21));
    assert.match(JSON.stringify(await client.admin.listDeadLetters(g)), /depth 20 .*--max-depth/);
  });

  it("is removed if the same call cancels its timer, and is one of at most 1,000", LIMIT, async () => {
    const g = await newGroup();
    await publish(`${g}/a`, ["first"]);
    await client.work(g, (packet) => {
      packet.next("", { repo: packet.repo, timer: "t", timerInMs: 0 });
      packet.cancelTimer("t");
      for (let i = 0; i < 1000; i++) packet.next("", { repo: `${g}-target` });
      assert.throws(() => packet.next(""), { field: "next" });
    }, until(1));
    await eventually(async () => (await client.admin.getRepository(`${g}-target`).catch(() => undefined))?.head === 1000);
    assert.equal((await client.admin.getRepository(`${g}/a`)).head, 1);
  });
});

describe("a published timer", () => {
  it("has no sequence, delays nothing, and is replaced by its name", LIMIT, async () => {
    const g = await newGroup();
    const receipts = await client.publishBatch(`${g}/a`, [{ content: "old", timer: "t", timerInMs: HOUR }, "plain", { content: "new", timer: "t", timerInMs: 1 }]);
    assert.deepEqual(receipts.map(({ sequence }) => sequence), [0, 1, 0]);
    await client.work(g, handlers.append, until(2));
    assert.deepEqual(await stateOf(g, `${g}/a`), ["plain", "new"]);
  });

  it("is checked before it is sent", LIMIT, async () => {
    const refused: [PacketOptions, string][] = [
      [{ timer: "t" }, "timer"],
      [{ timerInMs: 1, timerAt: new Date() }, "timer"],
      [{ timerInMs: 1, timer: "~t" }, "timer"],
      [{ timerInMs: 1, timer: "t", unordered: true }, "timer"],
      [{ timerInMs: 367 * 24 * HOUR }, "timerInMs"],
      [{ timerInMs: null as never }, "timerInMs"],
      [{ timerInMs: 1, deliverAfterMs: 1 }, "deliverAfterMs"],
    ];
    for (const [options, field] of refused) await assert.rejects(client.publish("a", "", options), { field });
    for (const timerAt of [null, 0, 1.9e9, Date.now(), "2030-01-01", new Date(NaN), new Date(0), new Date(1.9e9)] as Date[]) {
      const refusal = { field: "timerAt", message: /must be a Date/ };
      await assert.rejects(client.publish("a", "", { timerAt }), refusal);
      await assert.rejects(new SimulatedGroup((packet) => packet.next("", { timerAt, repo: "b" })).publish("a", ""), refusal);
    }
    await assert.rejects(client.publish("a", new Uint8Array((1 << 20) + 1), { timerInMs: 1 }), { field: "content" });
    await assert.rejects(client.call("a", "", { group: "g", timerInMs: 1 }), { field: "timer" });
  });

  it("is not sent to a cluster that would deliver it at once", LIMIT, async (t) => {
    const paths: string[] = [];
    const sender = new Client(await listen(t, (request, response) => {
      paths.push(request.url!);
      response.end(OLD_CLUSTER);
    }));
    t.after(() => sender.close());
    await assert.rejects(sender.publish("a", "", { timerInMs: 1 }), { code: "UNIMPLEMENTED", message: /feature level 18.*upgrade --yes/ });
    assert.ok(!paths.includes("/v1/packets"));
  });
});
