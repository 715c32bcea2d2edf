// The driver of the TypeScript client. ../README.md describes its commands and events.
import { createRequire } from "node:module";
import process from "node:process";
import { createInterface } from "node:readline";

// From inside its own folder, a package can be loaded by its name.
const require = createRequire(import.meta.resolve("../../typescript/package.json"));
const { Client, Dead, HoldGroup, HoldTenant, IdConflictError, Retry } = require("waystation");

const [addresses, producer] = process.argv.slice(2);
const relay = new Client(addresses, { producer, wireCompression: true }); // never closed: the program's end must send the queue
const outcomes = new Map(); // for each running handler, by the packet's name
const failures = {
  error: new Error("scripted"),
  retry: new Retry({ afterMs: 60_000 }),
  uncharged: new Retry({ uncharged: true }),
  dead: new Dead("scripted"),
  hold: new HoldGroup({ afterMs: 60_000 }),
  "hold-tenant": new HoldTenant({ afterMs: 60_000 }),
  unstarted: new Retry({ uncharged: true, started: false }),
};
const textOf = (bytes) => new TextDecoder().decode(bytes);
const actions = {
  append: (packet, name) => packet.setState(textOf(packet.state) + name),
  clear: (packet) => packet.setState(""),
  send: (packet) => packet.next("", { repo: "other" }),
  save: (packet, name) => packet.saveCheckpoint(name).then(() => report(`saved ${name} checkpoint=${textOf(packet.checkpoint)}`), () => report(`unsaved ${name}`)),
};

function report(event) {
  process.stdout.write(`${event}\n`);
}

async function handle(packet) {
  const name = packet.text;
  const command = await new Promise((resolve) => {
    outcomes.set(name, resolve);
    packet.signal.addEventListener("abort", () => (name === "stubborn" ? report(`cancelled ${name}`) : resolve("cancelled")));
    const stored = `state=${textOf(packet.state)} checkpoint=${textOf(packet.checkpoint)}`;
    report(`handle ${name} sequence=${packet.sequence} attempt=${packet.attempt} token=${packet.leaseToken} ${stored}`);
  });
  const steps = command.split(",");
  const how = steps.pop();
  for (const step of steps) await actions[step](packet, name);
  if (how === "done") return `result-of-${name}`;
  if (how === "empty") return undefined;
  if (how === "cancelled") report(`cancelled ${name}`);
  throw failures[how] ?? packet.signal.reason;
}

async function handleEach(batch) {
  const results = [];
  for (const packet of batch) results.push(await handle(packet));
  return results;
}

async function handleBatch(batch, whole) {
  report(`batch ${batch.map((packet) => packet.text).join()}`);
  for (const packet of whole ? batch.slice(0, 1) : batch) packet.done(await handle(packet));
}

function reportEnd(name, request) {
  request.then(() => report(`answered ${name}`), () => report(`gave-up ${name}`));
}

function timed(method, name, ownMs, defaultMs) {
  const client = new Client(addresses, { timeoutMs: Number(defaultMs) });
  if (method === "call") return client.call(name, name, { group: "workers", timeoutMs: Number(ownMs) });
  if (method === "result") return client.result(name, 1, { group: "workers", waitMs: Number(ownMs) });
  return client.publish(name, name, { timeoutMs: Number(ownMs) });
}

for await (const line of createInterface({ input: process.stdin })) {
  const [command, first, ...rest] = line.split(" ");
  if (command === "publish" || command === "publish-large") {
    for (const name of rest) {
      relay.publish(first, command === "publish" ? name : name + " ".repeat(8192)).then(
        (receipt) => report(`receipt ${name} sequence=${receipt.sequence}`),
        (error) => report(`failed ${name} code=${error.code} id_conflict=${error instanceof IdConflictError}`),
      );
    }
  } else if (command === "work") {
    const concurrency = Number(first.replace("concurrency=", ""));
    relay.work("workers", handle, { concurrency, credit: 16, drainTimeoutMs: rest.length > 0 ? 100 : 30_000 }).then(() => report("stopped"));
  } else if (command === "work-filtered") {
    const [repos, kinds] = [first, rest[0]].map((text) => (text === "-" ? [] : text.split(",")));
    relay.work("workers", handle, { repos, kinds }).catch((error) => report(`refused ${error.code} ${error.message}`)).then(() => report("stopped"));
  } else if (command === "work-across") {
    relay.workAcross("workers", handleEach, { size: 2, waitMs: 0, drainTimeoutMs: 100 }).then(() => report("stopped"));
  } else if (command === "work-batch") {
    relay.workBatch("workers", (batch) => handleBatch(batch, first === "whole")).then(() => report("stopped"));
  } else if (command === "call") {
    reportEnd(rest[0], relay.call(first, rest[0], { group: "workers", timeoutMs: Number(rest[1]) }));
  } else if (command === "timed") {
    reportEnd(rest[0], timed(first, ...rest));
  } else if (command === "clock-jump") {
    const before = Date.now;
    Date.now = () => before() + 3_600_000;
    report("clock-jumped");
  } else if (command === "finish") {
    outcomes.get(first)(rest[0]);
  }
}
