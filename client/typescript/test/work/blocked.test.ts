import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { describe, it, type TestContext } from "node:test";
import { fileURLToPath } from "node:url";
import { eventually, type Group, groups, LIMIT } from "./support.js";

const newGroup = groups();

/** Starts a worker, and blocks its event loop while the repository "neighbour" is running. */
async function startBlocked(t: TestContext, g: Group, text: string, timeLimitMs = 3_600_000) {
  const program = fileURLToPath(new URL("programs/blocker.js", import.meta.url));
  const child = spawn(process.execPath, [program, g.team.address, g.name, String(timeLimitMs)]);
  t.after(() => child.kill("SIGKILL"));
  const started: string[] = [];
  createInterface(child.stdout).on("line", (line) => started.push(line));
  const logged: string[] = [];
  createInterface(child.stderr).on("line", (line) => logged.push(line));
  await g.publish("neighbour", "wait");
  await eventually(() => started.length === 1);
  await g.publish("blocker-é😀", text);
  await eventually(() => started.length === 2);
  return { started, logged, unblock: () => child.stdin.end() };
}

/** Acts as another worker, and returns the packets that arrive within the time as "repository@attempt". */
async function pull(g: Group, waitMs: number): Promise<string[]> {
  const body = { max: 10, wait_ms: waitMs };
  const { deliveries } = await g.api<{ deliveries: { repo_id: string; attempt: number }[] }>("POST", `/v1/groups/${g.name}/pull`, body);
  return deliveries.map((delivery) => `${delivery.repo_id.slice(g.name.length + 1)}@${delivery.attempt}`);
}

describe("a worker whose event loop is blocked", { concurrency: 4 }, () => {
  it("names the blocking packet in its log, and asks for a restart at the time limit", LIMIT, async (t) => {
    const g = await newGroup();
    const { logged } = await startBlocked(t, g, "block", 12_000);
    await eventually(() => logged.length === 2);
    assert.match(logged[0]!, /blocker-é😀#1 has blocked the event loop for 10 s.*worker thread$/);
    assert.match(logged[1]!, /blocker-é😀#1 has blocked the event loop for 12 s.*restart the process$/);
  });

  it("loses its other packets if the blocking packet is cancelled", LIMIT, async (t) => {
    const g = await newGroup();
    const { unblock } = await startBlocked(t, g, "block");
    await g.client.cancel(g.repo("blocker-é😀"), 1, { group: g.name });
    assert.deepEqual(await pull(g, 20_000), ["neighbour@2"]);
    unblock();
    await g.publish("later", "later");
    assert.equal((await g.outcome("later")).text, "1");
  });

  it("keeps the blocking packet if another one is cancelled", LIMIT, async (t) => {
    const g = await newGroup();
    const { unblock } = await startBlocked(t, g, "await and block");
    await g.client.cancel(g.repo("neighbour"), 1, { group: g.name });
    assert.deepEqual(await pull(g, 7000), []);
    unblock();
    assert.equal((await g.outcome("blocker-é😀")).text, "1");
  });

  it("loses only the packets that it has not started, uncharged, and does not start them later", LIMIT, async (t) => {
    const g = await newGroup();
    const { started, unblock } = await startBlocked(t, g, "await and block");
    await g.publish("unread", "unread");
    assert.deepEqual(await pull(g, 20_000), ["unread@1"]);
    assert.deepEqual(await pull(g, 3000), []);
    unblock();
    await g.publish("later", "later");
    for (const repo of ["blocker-é😀", "neighbour", "later"]) assert.equal((await g.outcome(repo)).text, "1");
    assert.deepEqual(started, ["wait", "await and block", "later"]);
  });
});
