import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtemp, rename, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { build } from "esbuild";
import { processes, threads } from "../../src/pool.js";
import { eventually, groups, LIMIT } from "./support.js";

const MODULE = new URL("programs/handlers.js", import.meta.url);
const NODE = new URL("../../src/node.js", import.meta.url);
const POOL = new URL("../../src/pool.js", import.meta.url);

describe("a pool", { concurrency: 3 }, () => {
  const newGroup = groups();

  for (const pool of [threads, processes]) {
    describe(`of ${pool.name}`, { concurrency: 1 }, () => {
      it("passes on results, failures and next packets", LIMIT, async () => {
        const g = await newGroup({ max_attempts: 2 });
        await g.publish("a", { text: "chain", metadata: { a: "b" } }, "dead", "bad cost");
        await g.client.work(g.name, pool(MODULE), g.until(6));
        assert.equal((await g.outcome("a", 1)).text, '{"attempt":2,"metadata":{"a":"b"}}');
        assert.equal((await g.outcome("a", 2)).reason, "rejected");
        assert.match((await g.outcome("a", 3)).last_error!, /cost: must be a number/);
        assert.notEqual((await g.outcome("a", 4)).text, `${process.pid}.0`);
      });

      it("replaces a member that dies or spins", LIMIT, async () => {
        const g = await newGroup({ max_attempts: 1 });
        await g.publish("a", "id", "id", "exit", "id", "spin", "id");
        await g.client.work(g.name, pool(MODULE), g.until(6, { timeLimitMs: 1500 }));
        const [first, same, exited, second, spun, third] = await Promise.all([1, 2, 3, 4, 5, 6].map((sequence) => g.outcome("a", sequence)));
        assert.match(exited!.last_error!, /ended with exit code 3/);
        assert.match(spun!.last_error!, /timed out/);
        assert.equal(first!.text, same!.text);
        assert.equal(new Set([first!.text, second!.text, third!.text, ""]).size, 4);
      });

      it("passes on live output, an extension and a revoked lease", LIMIT, async () => {
        const g = await newGroup();
        await g.publish("a", "await abort", "last abort");
        const working = g.client.work(g.name, pool(MODULE), g.until(1));
        const response = await g.team.fetch(`${g.resultPath("a", 1)}/output?group=${g.name}`);
        for await (const text of response.body!.pipeThrough(new TextDecoderStream())) if (text.includes("event: output")) break;
        const { groups: [lane] } = await g.api<{ groups: { lease_token: string }[] }>("GET", `/v1/repos/${encodeURIComponent(g.repo("a"))}?group=${g.name}`);
        await eventually(() => g.isExtended(g.repo("a"), Number(lane!.lease_token)));
        await g.api("DELETE", `/v1/repos/${encodeURIComponent(g.repo("a"))}/packets/1`);
        await working;
        assert.equal((await g.outcome("a", 2)).text, "revoked: true");
      });

      it("fails at the start if the handler cannot be loaded", LIMIT, async () => {
        const g = await newGroup();
        await assert.rejects(g.client.work(g.name, pool("./missing.js"), { concurrency: 2 }), { field: "handler", message: /missing\.js/ });
        await assert.rejects(g.client.work(g.name, pool(MODULE, { export: "typo" })), { message: /no function as "typo"/ });
      });
    });
  }

  it("does not count the loading of a new member against the time limit", LIMIT, async () => {
    const g = await newGroup({ max_attempts: 1 });
    await g.publish("a", "exit", "id");
    await g.client.work(g.name, threads(`${MODULE.href}?slow`), g.until(2, { timeLimitMs: 1000 }));
    assert.deepEqual(g.settled.map(({ outcome }) => outcome), ["retry", "done"]);
  });

  it("warns and keeps the packets while its module is gone", LIMIT, async (t) => {
    const folder = await mkdtemp(join(tmpdir(), "pool-"));
    t.after(() => rm(folder, { recursive: true }));
    const module = join(folder, "handler.mjs");
    await writeFile(module, `import { rmSync } from "node:fs"; export default () => { rmSync(new URL(import.meta.url)); process.exit(3); };`);
    const g = await newGroup({ max_attempts: 1 });
    await g.publish("a", "crash", "next");
    const working = g.client.work(g.name, processes(module), g.until(Infinity));
    await eventually(() => g.warnings.includes("the handler cannot be started"));
    await writeFile(`${module}.new`, `export default () => "back";`);
    await rename(`${module}.new`, module);
    assert.equal((await g.outcome("a", 2)).text, "back");
    g.stopper.abort();
    await working;
  });

  it("starts its own program, also from a worker that runs with --eval", LIMIT, async () => {
    const g = await newGroup();
    await g.publish("a", "id");
    const script = `if (process.send) process.exit(1);
      const [{ Client }, { processes }] = await Promise.all([import("${NODE.href}"), import("${POOL.href}")]);
      await new Client("${g.team.address}").work("${g.name}", processes("${MODULE.href}"), { exitWhenEmptyMs: 0 });`;
    await promisify(execFile)(process.execPath, ["--input-type", "module", "--eval", script]);
    assert.equal((await g.outcome("a")).state, "done");
  });

  it("names the remedy if it was bundled", LIMIT, async () => {
    const { outputFiles } = await build({ entryPoints: [fileURLToPath(POOL)], bundle: true, platform: "node", format: "esm", write: false });
    const bundle = (await import(`data:text/javascript,${encodeURIComponent(outputFiles[0]!.text)}`)) as { threads: typeof threads };
    assert.throws(() => bundle.threads(MODULE), /--external:waystation\/pool/);
  });

  for (const [method, name] of [["workBatch", "batch"], ["workAcross", "across"]] as const) {
    it(`serves ${method}`, LIMIT, async () => {
      const g = await newGroup();
      await g.publish("a", "one", "dead", "three");
      await g.client[method](g.name, threads(MODULE, { export: name }), g.until(3));
      const outcomes = await Promise.all([1, 2, 3].map((sequence) => g.outcome("a", sequence)));
      assert.deepEqual(outcomes.map(({ text, state }) => text || state), ["ONE", "dead", "THREE"]);
    });
  }
});
