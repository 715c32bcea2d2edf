import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { Client, OutcomeUnknownError, WaystationError } from "../../src/node.js";
import { freeAddress, gate, LIMIT, listen, LONG, numbers, proxy, seeded, sharedTeam, stored } from "./support.js";

const team = sharedTeam({ ownCluster: true });

test("a node that is killed and restarted stores each packet once and in order", LIMIT, async () => {
  const relay = team().client({ timeoutMs: Infinity });
  const repos = ["restart/a", "restart/b"];
  const publish = (texts: string[]) => texts.flatMap((text) => repos.map((repo) => relay.publish(repo, text)));
  const early = publish(numbers(4000));
  await early[0];
  await team().kill();
  const late = publish(numbers(500, 4000));
  await team().start();
  await Promise.all([...early, ...late]);
  for (const repo of repos) assert.deepEqual(await stored(relay, repo), numbers(4500));
});

for (const [seed, producer] of [[1], [2], [3, "stable"]] as const) {
  if (seed === 2 && !LONG) continue;
  test(`lost, late and refused requests neither double nor reorder packets (seed ${seed})`, LIMIT, async (t) => {
    const [network, program] = [seeded(seed), seeded(seed + 100)];
    const delayed: (() => Promise<unknown>)[] = [];
    const address = await proxy(t, team(), async (pass, body) => {
      if (network(3) === 0) await delayed.shift()?.();
      switch (network(10)) {
        case 0: return undefined;
        case 1: return pass().then(() => undefined);
        // Do not delay a request that opens the producer name. If it arrived late, another process would seem to have taken the name.
        case 2: if (!body.includes('{"producer"')) delayed.push(pass); return undefined;
        case 3: return { status: 429, body: "slow down" };
        default: return pass();
      }
    });
    const relay = new Client(address, { producer, window: 24, timeoutMs: Infinity });
    const repos = numbers(3).map((n) => `faults/${seed}/${n}`);
    const packets: { repo: string; text: string; sequence?: number; error?: unknown }[] = [];
    const aborts: AbortController[] = [];
    for (const text of numbers(500)) {
      await relay.room();
      const packet: (typeof packets)[number] = { repo: repos[program(3)]!, text };
      const stop = new AbortController();
      packets.push(packet);
      aborts.push(stop);
      relay.publish(packet.repo, text, { signal: stop.signal, id: program(40) === 0 ? "i".repeat(101) : undefined }).then(
        ({ sequence }) => (packet.sequence = sequence),
        (error: unknown) => (packet.error = error),
      );
      if (program(15) === 0) aborts.at(-1 - program(24))?.abort();
    }
    await relay.close();
    for (const pass of delayed) await pass();

    for (const repo of repos) {
      const texts = await stored(team().client(), repo);
      assert.deepEqual(texts, numbers(500).filter((text) => texts.includes(text)), "doubled or reordered");
      for (const { text, sequence, error } of packets.filter((packet) => packet.repo === repo)) {
        if (sequence) assert.equal(texts[sequence - 1], text);
        else if (error instanceof OutcomeUnknownError) assert.ok(producer, error.message); // a stable producer's new epoch can leave an outcome unknown
        else if (error instanceof WaystationError) assert.deepEqual([error.code, texts.includes(text)], ["INVALID_ARGUMENT", false], error.message);
        else assert.equal((error as Error).name, "AbortError");
      }
    }
    assert.ok(packets.filter(({ sequence }) => sequence).length > 350);
  });
}

test("a producer whose new epoch was lost on the way does not take it for another process's", LIMIT, async (t) => {
  const issued = gate();
  let opens = 0;
  let losing = true;
  const address = await proxy(t, team(), async (pass, body) => {
    const answer = await pass();
    if (body.includes("after the loss")) losing = false;
    if (!body.includes('{"producer"')) return answer;
    // The proxy reserves no further epochs.
    const { epoch } = JSON.parse(String(answer.body)) as { epoch?: string };
    if (++opens === 1 || !losing) return { status: answer.status, body: JSON.stringify({ epoch }) };
    issued.open();
    return { status: 503, headers: { "retry-after": "1" }, body: "" };
  });
  const relay = new Client(address, { producer: "unlucky" });
  await relay.publish("unlucky/b", "before");
  await assert.rejects(relay.publish("unlucky/a", "leaves a hole", { id: "i".repeat(101) }));
  const needsEpoch = relay.publish("unlucky/a", "needs an epoch");
  await issued.opened;
  await Promise.all([needsEpoch, relay.publish("unlucky/b", "after the loss")]);
  assert.deepEqual(await stored(relay, "unlucky/b"), ["before", "after the loss"]);
});

test("frames shrink to what a proxy accepts", LIMIT, async (t) => {
  const address = await proxy(t, team(), async (pass, body) => (body.length > 4000 ? { status: 413, body: "too large" } : pass()));
  const relay = new Client(address);
  await Promise.all(numbers(400).map((text) => relay.publish("proxy", text)));
  await assert.rejects(relay.publish("proxy", "x".repeat(5000)), /413 "too large"/);
  await relay.publish("proxy", "400");
  assert.deepEqual(await stored(relay, "proxy"), numbers(401));
});

test("an error says whether the packet may be stored", LIMIT, async (t) => {
  const nowhere = new Client(await freeAddress(), { timeoutMs: 200 });
  await assert.rejects(nowhere.admin.listGroups(), /cannot be reached.*check that a node runs there/);
  // If the timeout expires during a connection attempt, the outcome is unknown. Retry until it expires between two attempts.
  const publishBetweenAttempts = (tries: number): Promise<unknown> =>
    nowhere.publish("r", "x").catch((error: unknown) => {
      if (error instanceof OutcomeUnknownError && tries > 1) return publishBetweenAttempts(tries - 1);
      throw error;
    });
  await assert.rejects(publishBetweenAttempts(10), { name: "UnavailableError", message: /was not accepted in time.*cannot be reached/ });

  const busy = new Client(await listen(t, (_, response) => response.writeHead(429, { "retry-after": "600" }).end()));
  await assert.rejects(busy.publish("r", "x", { timeoutMs: 3000 }), { name: "ResourceExhaustedError", retryAfterMs: 600_000 });

  const silent = new Client(await listen(t, () => undefined));
  await assert.rejects(silent.publish("r", "x", { timeoutMs: 200 }), { name: "OutcomeUnknownError", message: /may be stored/ });
});

test("close gives up on a silent node, and ends the other calls", LIMIT, async (t) => {
  const arrived = gate();
  const relay = new Client(await listen(t, ({ method }) => method === "POST" && arrived.open()));
  const ended = [assert.rejects(relay.publish("r", "x"), OutcomeUnknownError), assert.rejects(relay.admin.listGroups(), { name: "ClosedError" })];
  await arrived.opened;
  ended.push(assert.rejects(relay.publish("r", "queued"), { name: "ClosedError" }));
  await relay.close({ timeoutMs: 10 });
  await Promise.all(ended);
});

test("a change whose answer is lost is not repeated, but a read is", LIMIT, async (t) => {
  let requests = 0;
  const relay = new Client(await proxy(t, team(), (pass) => pass().then((answer) => (++requests <= 2 ? undefined : answer))));
  await assert.rejects(relay.admin.createGroup({ name: "once" }), OutcomeUnknownError);
  assert.equal((await relay.admin.getGroup("once")).name, "once");
  assert.equal(requests, 3);
});

test("a dead first address is skipped", LIMIT, async () => {
  const addresses = `${await freeAddress()}, ${team().address}`;
  assert.equal((await new Client(addresses).publish("second", "x")).sequence, 1);
  assert.equal((await new Client(addresses).admin.createGroup({ name: "second" })).name, "second");
});

test("a wrong port gets its remedy", LIMIT, async (t) => {
  const { nodes } = await team().client().admin.describeCluster();
  const web = await listen(t, (_, response) => response.writeHead(404).end("<html>"));
  for (const address of [nodes[0]!.addresses.grpc, web]) {
    await assert.rejects(new Client(address).publish("r", "x"), /HTTP port/);
    await assert.rejects(new Client(address).admin.listGroups(), /HTTP port/);
  }
});

test("a large packet gets through a slow link, while small ones keep getting answers", LIMIT, async (t) => {
  const slowNode = () => proxy(t, team(), async (pass, body) => {
    if (body.length === 0) return { status: 404, body: "" }; // so that the client finds no direct way
    if (body.length > 50_000) await setTimeout(4500);
    return pass();
  });
  const relay = new Client([await slowNode(), await slowNode()].join(","), { timeoutMs: 40_000 });
  t.after(() => relay.close());
  const large = relay.publish("slow/large", randomBytes(100_000));
  for (let n = 0; !(await Promise.race([large, setTimeout(200)])); n++) relay.publish(`slow/${n}`, "").catch(() => undefined);
  assert.equal((await large).sequence, 1);
});
