import assert from "node:assert/strict";
import { after, before, describe, it, type TestContext } from "node:test";
import type { Client, DeliveredPacket, Handler, Packet, Result } from "../../src/node.js";
import { processes, threads } from "../../src/pool.js";
import { temporaryNode } from "../../src/testing.js";
import { double } from "../work/programs/json.js";
import { LIMIT, stored } from "./support.js";

const MODULE = new URL("../work/programs/json.js", import.meta.url);

describe("JSON", () => {
  let node: Awaited<ReturnType<typeof temporaryNode>>;
  let client: Client;
  before(async () => {
    node = await temporaryNode();
    client = node.client();
    await client.admin.createGroup({ name: "keep" });
  });
  after(() => node.stop());

  async function serve(t: TestContext, name: string, handler: Handler<DeliveredPacket>): Promise<void> {
    await client.admin.createGroup({ name, repos: [name] });
    const stop = new AbortController();
    const worker = client.work(name, handler, { signal: stop.signal });
    t.after(() => {
      stop.abort();
      return worker;
    });
  }

  it("is taken by each way to publish", LIMIT, async () => {
    await client.publish("all", { json: { to: "Zoë", at: new Date(0), optional: undefined } });
    await client.publish("all", { json: "text", id: "a" });
    assert.ok((await client.publish("all", { json: "text" }, { id: "a" })).duplicate);
    await client.publishBatch("all", [{ json: null }, "plain"]);
    await client.publishMany([{ repo: "all", json: [0, false] }]);
    assert.deepEqual(await stored(client, "all"), ['{"to":"Zoë","at":"1970-01-01T00:00:00.000Z"}', '"text"', "null", "plain", "[0,false]"]);
    const { packet } = await client.admin.createSchedule({ name: "nightly", cron: "0 3 1 1 *", packet: { repoId: "all", json: { n: null } } });
    assert.equal(Buffer.from(packet.content).toString(), '{"n":null}');
  });

  for (const [group, handler] of Object.entries({ plain: double, threads: threads(MODULE, { export: "double" }), processes: processes(MODULE, { export: "double" }) })) {
    it(`is taken by calls, next packets and results: ${group}`, LIMIT, async (t) => {
      await serve(t, group, handler);
      /* eslint-disable @typescript-eslint/no-unsafe-call -- see Result.json */
      assert.deepEqual((await client.call(group, { json: { n: 1 } }, { group })).json(), { n: 2 });
      assert.deepEqual((await client.result(group, "next", { group, waitMs: 60_000 })).json(), { n: 20 });
      assert.equal((await client.call(group, { json: null }, { group })).json(), undefined);
      /* eslint-enable @typescript-eslint/no-unsafe-call */
    });
  }

  it("is refused together with content, and if the value would be lost", LIMIT, async () => {
    const both = /json: is set together with content/;
    await assert.rejects(client.publish("r", "", { json: 1 } as object), both);
    await assert.rejects(client.publish("r", { content: "", json: 1 } as never), both);
    await assert.rejects(client.publishBatch("r", [{ content: "", json: 1 }]), both);
    await assert.rejects(client.admin.createSchedule({ name: "s", packet: { content: "", json: 1 } }), both);
    await assert.rejects(client.publish("r", { n: 1 } as never), /content: .*\{ json: value \}/);
    const circle: unknown[] = [];
    circle.push(circle);
    for (const json of [undefined, { n: NaN }, [undefined], 1n, { m: new Map() }, Promise.resolve(), () => 1, circle]) {
      await assert.rejects(client.publish("r", { json }), { name: "InvalidArgumentError", message: /json: is not a JSON value/ });
    }
  });

  it("leaves the released types and results as they were", LIMIT, async (t) => {
    // These compile only while a program's own packets and results need no method `json`.
    const handler: Handler = (packet) => packet.text;
    assert.equal(handler({ text: "a" } as Omit<Packet, "json">), "a");
    await serve(t, "released", handler);
    const result = structuredClone<Omit<Result, "json">>(await client.call("released", "b", { group: "released" }));
    const fake: Pick<Client, "call" | "result"> = { call: () => Promise.resolve(result), result: () => Promise.resolve(result) };
    assert.equal((await fake.call("r", "", { group: "g" })).text, "b");
  });
});
