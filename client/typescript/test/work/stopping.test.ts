import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { describe, it, type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { Client, DrainTimedOut } from "../../src/node.js";
import { eventually, type Group, groups, LIMIT, never } from "./support.js";

function startWorker(t: TestContext, g: Group, mode = "") {
  const program = fileURLToPath(new URL("programs/worker.js", import.meta.url));
  const child = spawn(process.execPath, [program, g.team.address, g.name, mode], { stdio: ["ignore", "pipe", "inherit"] });
  t.after(() => child.kill("SIGKILL"));
  const started = once(child.stdout, "data").then(([line]) => {
    child.stdout.resume();
    return parseInt(String(line));
  });
  // "close" also waits for the worker's own children, which share its output.
  return { child, started, closed: once(child, "close") };
}

const newGroup = groups();

it("a worker listens to signals only while it works, and only if it may", LIMIT, async () => {
  const g = await newGroup();
  const listeners = () => process.listenerCount("SIGTERM") + process.listenerCount("SIGINT");
  const before = listeners();
  const added: number[] = [];
  for (const handleSignals of [true, false]) {
    await g.client.work(g.name, () => undefined, { handleSignals, exitWhenEmptyMs: 0, warmUp: () => added.push(listeners() - before) });
  }
  assert.deepEqual([...added, listeners() - before], [2, 0, 0]);
});

/** Simulates two workers that die, each with all of the group's packets. */
async function loseTwice(g: Group, count: number): Promise<void> {
  for (const round of [1, 2]) {
    let pulled = 0;
    await eventually(async () => {
      const pull = { worker: `dead-${round}-${pulled}`, lease_ms: 2000, max: count - pulled };
      return (pulled += (await g.api<{ deliveries: unknown[] }>("POST", `/v1/groups/${g.name}/pull`, pull)).deliveries.length) >= count;
    });
    await eventually(async () => (await g.counts()).inFlight === 0);
  }
}

describe("a stopping worker", { concurrency: 3 }, () => {
  it("finishes the running packet at SIGTERM, returns the others uncharged, and lets the process exit", LIMIT, async (t) => {
    const g = await newGroup();
    await g.publish("a", "await SIGTERM", "a2", "a3");
    const { child, started, closed } = startWorker(t, g);
    await started;
    child.kill("SIGTERM");
    assert.deepEqual(await closed, [0, null]);
    assert.deepEqual(await g.remaining(2), ["a2@1", "a3@1"]);
  });

  it("counts no attempt for a handler that fails after SIGTERM", LIMIT, async (t) => {
    const g = await newGroup();
    await g.publish("a", "fail at SIGTERM");
    const { child, started, closed } = startWorker(t, g);
    await started;
    child.kill("SIGTERM");
    await closed;
    assert.deepEqual(await g.remaining(1), ["fail at SIGTERM@1"]);
  });

  it("skips the wait at a second signal", LIMIT, async (t) => {
    const g = await newGroup();
    await g.publish("a", "hang");
    const { child, started, closed } = startWorker(t, g);
    await started;
    const impatience = setInterval(() => child.kill("SIGINT"), 600);
    t.after(() => clearInterval(impatience));
    await closed;
    assert.deepEqual(await g.remaining(1), ["hang@1"]);
  });

  it("aborts a handler at the drain's timeout, and does not charge it", LIMIT, async () => {
    const g = await newGroup();
    await g.publish("a", "hang");
    let signal: AbortSignal | undefined;
    await g.client.work(g.name, (packet) => {
      g.stopper.abort();
      signal = packet.signal;
      assert.ok(!signal.aborted);
      return never;
    }, g.until(1, { drainTimeoutMs: 50 }));
    assert.ok(signal?.reason instanceof DrainTimedOut);
    assert.deepEqual(await g.remaining(1), ["hang@1"]);
  });

  it("does not charge a handler that used the worker's own signal", LIMIT, async () => {
    const g = await newGroup();
    await g.publish("a", "a1");
    await g.client.work(g.name, () => {
      g.stopper.abort();
      return sleep(600_000, undefined, { signal: g.stopper.signal });
    }, g.until(1));
    assert.deepEqual(await g.remaining(1), ["a1@1"]);
  });

  it("releases its packets when the client is closed", LIMIT, async () => {
    const g = await newGroup();
    await g.publish("a", "a1");
    await g.client.work(g.name, () => g.client.close());
    assert.deepEqual(await g.remaining(1), ["a1@1"]);
    await assert.rejects(g.client.work(g.name, () => undefined), { code: "CLOSED" });
  });

  it("says so if no node has ever answered", LIMIT, async () => {
    const stop = new AbortController();
    const working = new Client("127.0.0.1:1").work("g", () => undefined, { signal: stop.signal, onWarning: () => stop.abort() });
    await assert.rejects(working, { code: "UNAVAILABLE", message: /127\.0\.0\.1:1 cannot be reached/ });
  });

  it("leaves no hanging child process behind when it is killed", LIMIT, async (t) => {
    const g = await newGroup();
    await g.publish("a", "spin, and say so");
    const { child, started, closed } = startWorker(t, g, "processes");
    await started;
    child.kill("SIGKILL");
    await closed;
  });

  it("loses its packet after the time limit if its event loop never runs again", LIMIT, async (t) => {
    const g = await newGroup();
    await g.publish("a", "spin");
    const attempt = await startWorker(t, g, "limited").started; // on a busy machine, the first lease may expire unused
    assert.deepEqual(await g.remaining(1), [`spin@${attempt + 1}`]);
  });

  it("is listed as busy while its event loop is blocked, and loses its packet once it is suspended", LIMIT, async (t) => {
    const g = await newGroup();
    await g.publish("a", "spin");
    const { child, started } = startWorker(t, g, "brief");
    const attempt = await started;
    const isListedAs = (state: string) => async () => (await g.client.admin.listGroupWorkers(g.name)).workers.some((w) => w.state === state);
    await eventually(isListedAs("busy"));
    child.kill("SIGSTOP");
    await eventually(isListedAs("unhealthy"));
    assert.deepEqual(await g.remaining(1), [`spin@${attempt + 1}`]);
  });

  it("starts the packets of dead workers together", LIMIT, async () => {
    const g = await newGroup({ backoff_base: "0.01s" });
    const count = 100; // one by one, the first handler would give up waiting for the last
    for (let n = 0; n < count; n++) await g.publish(`r${n}`, "x");
    await loseTwice(g, count);
    let running = 0;
    const handle = async () => {
      running++;
      await eventually(() => running >= count);
    };
    await g.client.work(g.name, handle, { ...g.until(count), concurrency: count });
    assert.equal(running, count);
  });

  it("gets one last attempt at a time, so that only the one that kills workers becomes a dead letter", LIMIT, async (t) => {
    const g = await newGroup({ max_attempts: 3, backoff_base: "0.01s" });
    await g.publish("a", "crash");
    await g.publish("b", "harmless");
    await loseTwice(g, 2);
    await startWorker(t, g, "crashing").closed;
    const survivor = g.client.work(g.name, () => "ok", g.until(Infinity));
    assert.equal((await g.outcome("a")).reason, "poison");
    assert.equal((await g.outcome("b")).state, "done");
    g.stopper.abort();
    await survivor;
  });
});
