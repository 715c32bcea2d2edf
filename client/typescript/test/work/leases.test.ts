import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { pipeline } from "node:stream";
import { describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Compression } from "../../src/compression.js";
import { Connection } from "../../src/net/connection.js";
import { nodePlatform } from "../../src/net/node-platform.js";
import { Settings } from "../../src/net/settings.js";
import { Client, extendLease, LeaseLost, TimeLimitExceeded } from "../../src/node.js";
import { Workers } from "../../src/work/work.js";
import { aborted, blockEventLoop, eventually, gate, groups, LIMIT, never } from "./support.js";

const LEASE_MS = 2000;

describe("a worker's leases", () => {
  const newGroup = groups({ ownCluster: true });

  it("grow for a busy repository", LIMIT, async () => {
    const g = await newGroup();
    const numbers = Array.from({ length: 3000 }, (_, i) => String(i));
    await g.client.publishBatch(g.repo("a"), numbers);
    const seen: string[] = [];
    const sizes = new Map<number, number>();
    await g.client.work(g.name, ({ text, leaseToken }) => {
      seen.push(text);
      sizes.set(leaseToken, (sizes.get(leaseToken) ?? 0) + 1);
    }, g.until(numbers.length, { concurrency: 8 }));
    assert.deepEqual(seen, numbers);
    assert.ok(Math.max(...sizes.values()) > 32, [...sizes.values()].join());
  });

  it("last while a handler blocks the event loop, and while it waits", LIMIT, async () => {
    const g = await newGroup();
    await g.publish("a", "slow", "next");
    const seen: string[] = [];
    await g.client.work(g.name, async (packet) => {
      if (packet.text === "slow") {
        blockEventLoop(1.5 * LEASE_MS);
        await sleep(1.2 * LEASE_MS);
      }
      seen.push(`${packet.text}@${packet.attempt} ${String(packet.signal.aborted)}`);
    }, g.until(2, { leaseMs: LEASE_MS }));
    assert.deepEqual(seen, ["slow@1 false", "next@1 false"]);
    assert.deepEqual(g.warnings, []);
  });

  it("are settled although the handlers never yield", LIMIT, async () => {
    const g = await newGroup({ max_batch: 256 });
    await g.publish("a", ...Array.from({ length: 1000 }, String));
    let calls = 0;
    await g.client.work(g.name, () => {
      if (++calls > 10) blockEventLoop(30); // the first ten calls are fast, so that the worker is granted a full-size lease
      return Promise.resolve();
    }, g.until(11, { maxBatch: 256, credit: 256 }));
    assert.ok(calls < 250, "the first slow packet was answered only after the whole lease");
  });

  it("fail at the time limit, and the worker keeps its concurrency", LIMIT, async () => {
    const g = await newGroup({ max_attempts: 1 });
    await g.publish("a", "hang", "hang", "fine");
    const signals: AbortSignal[] = [];
    await g.client.work(g.name, (packet) => (signals.push(packet.signal) < 3 ? never : "ok"), g.until(3, { timeLimitMs: 100 }));
    assert.ok(signals[0]!.reason instanceof TimeLimitExceeded);
    assert.match((await g.outcome("a", 2)).last_error!, /timed out after 100 ms/);
    assert.equal((await g.outcome("a", 3)).text, "ok");
  });

  it("abort the handler's signal when they are revoked", LIMIT, async () => {
    const g = await newGroup({ newest_by: "repo", stop_superseded: true });
    await g.publish("a", "old");
    let reason: unknown;
    await g.client.work(g.name, async (packet) => {
      if (packet.text === "new") return packet.attempt;
      await g.publish("a", "new");
      throw (reason = await aborted(packet.signal));
    }, g.until(1));
    assert.ok(reason instanceof LeaseLost && reason.revoked);
    assert.equal((await g.outcome("a", 2)).text, "1");
    assert.deepEqual(g.warnings, []);
  });

  it("are not taken in advance before the first packet, and are returned when they wait in vain", LIMIT, async () => {
    const g = await newGroup();
    await g.publish("a", "quick");
    const stuck = gate();
    let calls = 0;
    const working = g.client.work(g.name, async () => {
      if (++calls > 1) return stuck.opened;
      await g.publish("b", "b");
      await g.publish("c", "c");
      return (await g.counts()).inFlight;
    }, g.until(2));
    assert.equal((await g.outcome("a")).text, "1");
    await eventually(() => calls === 2);
    assert.match((await g.remaining(1))[0]!, /^[bc]@1$/);
    stuck.open();
    await working;
  });

  it("survive a restart of the node, behind an address that is down", LIMIT, async () => {
    const g = await newGroup();
    await g.publish("a", "1", "2", "3");
    const client = new Client(["127.0.0.1:1", g.team.address]);
    const seen: string[] = [];
    let restarted: Promise<void> | undefined;
    await client.work(g.name, async (packet) => {
      seen.push(`${packet.text}@${packet.attempt}`);
      if (packet.text !== "2") return;
      await g.team.kill();
      restarted = g.team.start(); // not awaited, so that the nodes are still down when the worker tries to settle
    }, g.until(3));
    await restarted;
    assert.deepEqual(seen, ["1@1", "2@1", "3@1"]);
    assert.equal((await g.counts()).inFlight, 0);
  });

  it("are settled after an outage that ends within the drain's timeout", LIMIT, async () => {
    const g = await newGroup();
    await g.publish("a", "");
    let restarted: Promise<void> | undefined;
    let warnings = 0;
    const onWarning = () => {
      if (++warnings === 3) restarted = g.team.start(); // the third warning follows 32 failed connects, which take more than five seconds
    };
    await g.client.work(g.name, async () => {
      await g.team.kill();
      g.stopper.abort();
      return "once";
    }, g.until(1, { drainTimeoutMs: 600_000, onWarning })).finally(() => restarted ?? g.team.start());
    assert.equal((await g.outcome("a")).text, "once");
  });

  it("move to an address that the worker has discovered", LIMIT, async () => {
    const g = await newGroup();
    await g.publish("a", "1", "2");
    const sockets: Socket[] = [];
    const proxy = createServer((socket) => {
      sockets.push(socket);
      pipeline(socket, connect(Number(new URL(g.team.address).port), "127.0.0.1"), socket, () => undefined);
    });
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    const connection = new Connection(new Settings(`https://127.0.0.1:${(proxy.address() as AddressInfo).port}`, {}, nodePlatform), nodePlatform, 60_000);
    const seen: string[] = [];
    await new Workers(connection, new Compression({}, nodePlatform), () => Promise.resolve()).work(g.name, async (packet) => {
      seen.push(`${packet.text}@${packet.attempt}`);
      await eventually(() => connection.addresses.length > 1).finally(() => proxy.close());
      for (const socket of sockets) socket.destroy();
    }, g.until(2));
    assert.deepEqual(seen, ["1@1", "2@1"]);
  });

  it("last through a longer outage if the handler has extended them", LIMIT, async () => {
    const g = await newGroup();
    await g.publish("a", "");
    await g.client.work(g.name, async (packet) => {
      assert.throws(() => extendLease(packet, 13 * 3_600_000), { field: "ms" });
      extendLease(packet, 3_600_000);
      extendLease(packet, 0);
      await eventually(() => g.isExtended(packet.repo, packet.leaseToken));
      await g.team.kill();
      await sleep(1.5 * LEASE_MS);
      await g.team.start();
      return `${packet.attempt} ${String(packet.signal.aborted)}`;
    }, g.until(1, { leaseMs: LEASE_MS }));
    assert.equal((await g.outcome("a")).text, "1 false");
  });

  it("are lost after their length without a node, and their packets run again", LIMIT, async () => {
    const g = await newGroup();
    await g.publish("a", "");
    const steps: string[] = [];
    let reason: unknown;
    await g.client.work(g.name, async (packet) => {
      if (packet.depth > 0) return steps.push(packet.text);
      packet.next(reason === undefined ? "of the lost run" : "of the second run");
      if (reason !== undefined) return "again";
      await g.team.kill();
      reason = await aborted(packet.signal);
      await g.team.start();
      // Wait until the worker has reconnected. The node then delivers the packet again, under the same lease.
      await eventually(async () => (await g.counts()).workers === 1);
      await sleep(100);
      throw reason;
    }, g.until(2, { leaseMs: 1000 }));
    assert.deepEqual(steps, ["of the second run"]);
    assert.ok(reason instanceof LeaseLost && !reason.revoked);
    assert.match(g.warnings.join(), /\/a has lost its lease and is aborted/);
    assert.equal((await g.outcome("a")).text, "again");
  });

  for (const method of ["work", "workBatch", "workAcross"] as const) {
    it(`are not settled as done if a handler of ${method} returns because of its signal`, LIMIT, async () => {
      const g = await newGroup();
      await g.publish("a", "");
      let runs = 0;
      let restarted: Promise<void> | undefined;
      const handler = async (given: { signal: AbortSignal } | { signal: AbortSignal }[]): Promise<undefined> => {
        if (++runs > 1) return;
        await g.team.kill();
        await aborted([given].flat()[0]!.signal);
        restarted = g.team.start();
      };
      await g.client[method](g.name, handler, g.until(1, { leaseMs: 1000 }));
      await restarted;
      assert.equal(runs, 2);
    });
  }
});
