import assert from "node:assert/strict";
import { subscribe } from "node:diagnostics_channel";
import type { ClientRequest } from "node:http";
import { test } from "node:test";
import { Client } from "../../src/node.js";
import { xxhash64 } from "../../src/publish/xxhash.js";
import { temporaryNode } from "../../src/testing.js";
import { readAnswer } from "../../src/wire/publish.js";
import { eventually, freeAddress, LIMIT, numbers, stored } from "./support.js";

test("three nodes", LIMIT, async (t) => {
  const seed = await freeAddress();
  const flags = ["--bootstrap-expect", "3", "--join", seed, "--partitions", "4"];
  const nodes = await Promise.all([0, 1, 2].map((n) => temporaryNode({ args: [...flags, "--name", `n${n}`, ...(n === 0 ? ["--gossip", seed] : [])] })));
  t.after(() => Promise.all(nodes.map((node) => node.stop())));
  const { admin } = nodes[2]!.client();
  await eventually(async () => (await admin.describeCluster()).update.safe); // wait until the new cluster is replicated
  await admin.createGroup({ name: "keep" });

  await t.test("the client's hash selects the partition that the nodes do", async () => {
    const headers = { "content-type": "application/x-protobuf", "waystation-routes": "true" };
    const response = await fetch(`${nodes[2]!.address}/v1/packets`, { method: "POST", headers });
    const { hashSeed } = readAnswer(new Uint8Array(await response.arrayBuffer()), []).routes!;
    const names = [1, 4, 7, 8, 15, 31, 32, 33, 45, 64, 100, 510].flatMap((length) => ["x".repeat(length), `é${"y".repeat(length)}`]);
    await nodes[2]!.client().publishMany(names.map((repo) => ({ repo, content: "" })));
    for (const name of names) assert.equal(Number(xxhash64(Buffer.from(name), hashSeed) >> 62n), (await admin.getRepository(name)).partition, name);
  });

  await t.test("a client with one address survives a paused and a killed node", async () => {
    const relay = new Client(nodes[0]!.address, { timeoutMs: 120_000 });
    const repos = numbers(12).map((n) => `r/${n}`);
    const publish = (from: number) => numbers(100, from).flatMap((text) => repos.map((repo) => relay.publish(repo, text)));
    const answered = new Set();
    subscribe("http.client.response.finish", (message) => answered.add((message as { request: ClientRequest }).request.getHeader("host")));
    await eventually(() => relay.publish("until the client has found the other nodes", "").then(() => answered.size === 3));

    const first = publish(0);
    await Promise.race(first);
    process.kill(nodes[0]!.pid!, "SIGSTOP");
    await Promise.all([...first, ...publish(100)]);
    process.kill(nodes[0]!.pid!, "SIGCONT");

    const second = publish(200);
    await Promise.race(second);
    await nodes[1]!.kill();
    await Promise.all([...second, ...publish(300)]);
    for (const repo of repos) assert.deepEqual(await stored(relay, repo), numbers(400));
    await relay.close();
  });
});
