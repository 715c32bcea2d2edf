// Tests that a worker does not disturb its program's signal handlers, async context and child processes.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { describe, it, type TestContext } from "node:test";
import { threads } from "../../src/pool.js";
import { customer, swapCustomer } from "./programs/handlers.js";
import { type Group, groups, LIMIT } from "./support.js";

const MODULE = new URL("programs/handlers.js", import.meta.url);

/** Runs a program in which `work(handler, options)` is defined. `closed` resolves when the program and its child processes have exited. */
function start(t: TestContext, g: Group, source: string) {
  const script = `
    import { createServer } from "node:http";
    import { Client } from "${new URL("../../src/node.js", import.meta.url).href}";
    import { processes } from "${new URL("../../src/pool.js", import.meta.url).href}";
    const work = (handler, options) => new Client("${g.team.address}").work("${g.name}", handler, options);
    ${source}`;
  const child = spawn(process.execPath, ["--input-type=module", "--eval", script], { stdio: ["ignore", "pipe", "inherit"] });
  t.after(() => child.kill("SIGKILL"));
  child.stdout.resume();
  return { child, closed: once(child, "close", { signal: AbortSignal.timeout(90_000) }) };
}

describe("a worker in a program", { concurrency: 4 }, () => {
  const newGroup = groups();

  const SERVER = 'createServer().listen(0, "127.0.0.1");';
  const SLOW_CLEANUP = "setTimeout(() => process.exit(7), 6000);";
  for (const [name, before, after, end] of [
    ["ends a server without a signal listener after the drain", SERVER, "", [null, "SIGTERM"]],
    ["leaves the end to a server that listens to the signal", `${SERVER} process.once("SIGTERM", () => {});`, SLOW_CLEANUP, [7, null]],
    ["lets any other program clean up", "", SLOW_CLEANUP, [7, null]],
  ] as const) {
    it(name, LIMIT, async (t) => {
      const g = await newGroup();
      await g.publish("a", "a1");
      assert.deepEqual(await start(t, g, `${before} await work(() => process.kill(process.pid)); ${after}`).closed, end);
      assert.equal((await g.outcome("a")).state, "done");
    });
  }

  for (const method of ["work", "workBatch", "workAcross"] as const) {
    it(`begins each call with the context of ${method}`, LIMIT, async () => {
      const g = await newGroup();
      await g.publish("a", "1", "2", "3");
      const seen: string[] = [];
      await customer.run("host", () => g.client[method](g.name, () => void seen.push(swapCustomer()), g.until(3, method === "workBatch" ? { maxBatch: 1 } : {})));
      assert.deepEqual(seen, ["host", "host", "host"]);
    });
  }

  it("begins each call in a pool with an empty context", LIMIT, async () => {
    const g = await newGroup();
    await g.publish("a", "1", "2");
    await g.client.work(g.name, threads(MODULE, { export: "swapCustomer" }), g.until(2));
    assert.equal((await g.outcome("a", 2)).text, "nobody");
  });

  for (const [signal, text] of [["SIGTERM", "block on a program"], ["SIGKILL", "block on a program"], ["SIGKILL", "await a program"]] as const) {
    it(`kills the programs of a handler with it: ${text}, ${signal}`, { ...LIMIT, skip: process.platform !== "linux" }, async (t) => {
      const g = await newGroup();
      await g.publish("a", text);
      const { child, closed } = start(t, g, `await work(processes("${MODULE.href}"), { drainTimeoutMs: 1 });`);
      await once(child.stdout, "data");
      child.kill(signal);
      await closed;
    });
  }
});
