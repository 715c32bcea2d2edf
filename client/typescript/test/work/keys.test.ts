import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import type { ServerResponse } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it, type TestContext } from "node:test";
import { Client } from "../../src/node.js";
import { listen } from "../core/support.js";
import { useTeam } from "../production.js";
import { eventually, LIMIT } from "./support.js";

function temporaryFile(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), "waystation-key-"));
  t.after(() => rmSync(folder, { recursive: true }));
  return join(folder, "key");
}

describe("a client whose key is revoked", { concurrency: true }, () => {
  const team = useTeam();

  /** Creates a key file, and a group for the repository of the same name. */
  async function setUp(t: TestContext, name: string) {
    const { admin } = team().client();
    const keyFile = temporaryFile(t);
    let count = 0;
    const create = async () => (await admin.createKey({ name: `${name}-${++count}`, allow: ["admin"] })).secret!;
    const revoke = (number: number) => admin.revokeKey(`${name}-${number}`);
    const replace = async () => {
      writeFileSync(keyFile, await create());
      await revoke(count - 1);
    };
    await admin.createGroup({ name, repos: [name] });
    writeFileSync(keyFile, await create());
    return { admin, keyFile, create, revoke, replace, client: () => team().client({ key: undefined, keyFile }) };
  }

  it("keeps its lease, its call and its output with the file's new key", LIMIT, async (t) => {
    const { admin, client, replace } = await setUp(t, "streams");
    const stop = new AbortController();
    const attempts: number[] = [];
    let output = "";
    const follow = async () => {
      await eventually(() => admin.getRepository("streams").then(({ head }) => head === 1, () => false));
      for await (const event of client().follow("streams", 1, { group: "streams" })) if (event.type === "output") output += event.text;
    };
    const work = client().work("streams", async (packet) => {
      attempts.push(packet.attempt);
      packet.output.write("before ");
      await eventually(() => output !== "");
      await replace();
      packet.output.write("after");
    }, { signal: stop.signal, onSettled: () => stop.abort() });
    const [result] = await Promise.all([client().call("streams", "text", { group: "streams" }), follow(), work]);
    assert.deepEqual([attempts, result.sequence, output], [[1], 1, "before after"]);
  });

  it("sends its requests with the file's new key", LIMIT, async (t) => {
    const keys = await setUp(t, "requests");
    const [old, next] = [readFileSync(keys.keyFile), await keys.create()];
    await keys.revoke(1);
    const stale = () => {
      writeFileSync(keys.keyFile, old);
      const client = keys.client(); // it has just read the file, so it sends the old key first
      writeFileSync(keys.keyFile, next);
      return client;
    };
    assert.equal((await stale().publish("requests", "text")).sequence, 1);
    await stale().admin.createGroup({ name: "another", repos: ["another"] });
    await stale().admin.redriveDeadLetters("requests", { repoId: "requests" });
  });

  /** Returns a client of a stand-in for a node. The key file changes during the first POST request. */
  async function changingMidway(t: TestContext, answer: (response: ServerResponse, first: boolean) => void) {
    const keyFile = temporaryFile(t);
    const sent: unknown[] = [];
    writeFileSync(keyFile, "old");
    const address = await listen(t, (request, response) => {
      if (request.method !== "POST") return void response.writeHead(404).end();
      writeFileSync(keyFile, "new");
      answer(response, sent.push(request.headers.authorization) === 1);
    });
    const client = new Client(address, { keyFile, tls: false });
    t.after(() => client.close());
    return { client, sent };
  }

  it("resends a packet that was refused while it waited for the old key's rate", LIMIT, async (t) => {
    const field = (number: number, value: Buffer) => Buffer.concat([Buffer.of((number << 3) | 2, value.length), value]);
    const refusal = (code: string) => field(1, field(3, field(1, Buffer.from(code))));
    const { client, sent } = await changingMidway(t, (response, first) => response.end(refusal(first ? "UNAUTHENTICATED" : "PERMISSION_DENIED")));
    await assert.rejects(client.publish("r", "text"), { code: "PERMISSION_DENIED" });
    assert.deepEqual(sent, ["Bearer old", "Bearer new"]);
  });

  it("does not repeat a redrive that may have begun", LIMIT, async (t) => {
    const { client, sent } = await changingMidway(t, (response) => response.writeHead(401).end());
    await assert.rejects(client.admin.redriveDeadLetters("g", { repoId: "r" }), { code: "UNKNOWN" });
    assert.deepEqual(sent, ["Bearer old"]);
  });

  for (const file of ["unchanged", "empty", "revoked"]) {
    it(`gives up if the file is ${file}`, LIMIT, async (t) => {
      const keys = await setUp(t, file);
      const client = keys.client();
      const refusal = { name: "UnauthenticatedError", message: /revoked/ };
      await client.publish(file, "text");
      await assert.rejects(client.work(file, async () => {
        if (file === "empty") writeFileSync(keys.keyFile, "");
        if (file === "revoked") {
          const secret = await keys.create();
          await keys.revoke(2);
          writeFileSync(keys.keyFile, secret);
        }
        await keys.revoke(1);
      }), refusal);
      await assert.rejects(client.admin.listGroups(), refusal);
    });
  }
});
