import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { useTeam } from "../production.js";
import { eventually, LIMIT } from "./support.js";

describe("a client whose token expires", { concurrency: true }, () => {
  const team = useTeam();

  for (const source of ["keyFile", "token"]) {
    it(`keeps its lease until its ${source} has a new one`, LIMIT, async (t) => {
      const folder = mkdtempSync(join(tmpdir(), "waystation-token-"));
      t.after(() => rmSync(folder, { recursive: true }));
      await team().client().admin.createGroup({ name: source.toLowerCase(), repos: [source] });
      const file = join(folder, "token");
      const runs: string[] = [];
      let last = await team().token(5);
      writeFileSync(file, last);
      // On a busy machine, the first token can expire before the worker has its packet.
      const renewing = (async () => {
        while (runs.length === 0 && !t.signal.aborted) {
          last = await team().token(5);
          writeFileSync(file, last);
          await sleep(1000);
        }
      })();
      const client = team().client({ key: undefined, ...(source === "token" ? { token: () => Promise.resolve(readFileSync(file, "utf8")) } : { keyFile: file }) });
      const stop = new AbortController();
      await client.publish(source, "first");
      await client.work(source.toLowerCase(), async (packet) => {
        runs.push(`${packet.text} ${packet.attempt}`);
        if (packet.text !== "first") return;
        await renewing;
        await eventually(async () => (await fetch(`${team().address}/v1/cluster`, { headers: { authorization: `Bearer ${last}` } })).status === 401);
        writeFileSync(file, "null"); // as from a script whose issuer is down
        await sleep(3000); // the worker tries to reconnect with the expired token
        writeFileSync(file, await team().token(600));
        await client.publish(source, "second");
      }, { signal: stop.signal, onSettled: () => {
        if (runs.length >= 2) stop.abort();
      }, onWarning: () => undefined });
      assert.deepEqual(runs, ["first 1", "second 1"]);
    });
  }

  it("calls a function that fails less often", LIMIT, async () => {
    const calls: number[] = [];
    const good = await team().token(600);
    const token = () => (calls.push(performance.now()) > 1 ? Promise.reject(new Error("the issuer is down")) : good);
    const client = team().client({ key: undefined, token });
    await eventually(() => client.admin.listGroups().then(() => calls.length >= 4));
    assert.ok(calls[2]! - calls[1]! >= 2000 && calls[3]! - calls[2]! >= 4000, String(calls));
  });

  it("says why it has no token", LIMIT, async () => {
    const client = team().client({ key: undefined, timeoutMs: 500, token: () => Promise.reject(new Error("the vault is sealed")) });
    await assert.rejects(client.admin.listGroups(), /get a token: the vault is sealed/);
  });
});
