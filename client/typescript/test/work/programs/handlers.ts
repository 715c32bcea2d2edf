// Handlers for threads and processes. The packet's text selects the handler's behaviour.
import { AsyncLocalStorage } from "node:async_hooks";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { writeSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { threadId } from "node:worker_threads";
import { type BatchPacket, Dead, extendLease, type LeaseLost, type Packet, Retry } from "../../../src/node.js";

if (import.meta.url.endsWith("?slow")) await sleep(1200);

const PROGRAM = "sleep 200 & echo started; wait";
let lastAbort = "";

export const customer = new AsyncLocalStorage<string>();

export function swapCustomer(): string {
  const found = customer.getStore() ?? "nobody";
  customer.enterWith("an earlier packet");
  return found;
}

export default async function handle(packet: Packet): Promise<unknown> {
  switch (packet.text) {
    case "spin, and say so":
      writeSync(1, "spinning\n");
      for (;;);
    case "spin":
      for (;;);
    case "block on a program":
      return spawnSync(PROGRAM, { shell: true, stdio: "inherit" });
    case "await a program":
      return once(spawn(PROGRAM, { shell: true, stdio: "inherit" }), "exit");
    case "exit":
      return process.exit(3);
    case "dead":
      throw new Dead("no such file");
    case "bad cost":
      packet.setCost(-1);
      return undefined;
    case "chain":
      packet.next("id", { kind: "second" });
      if (packet.attempt === 1) throw new Retry();
      return { attempt: packet.attempt, metadata: packet.metadata };
    case "await abort":
      packet.next("never published");
      extendLease(packet, 3_600_000);
      packet.output.write("started");
      await once(packet.signal, "abort");
      lastAbort = `revoked: ${String((packet.signal.reason as LeaseLost).revoked)}`;
      throw packet.signal.reason;
    case "last abort":
      return lastAbort;
    default:
      return `${process.pid}.${threadId}`;
  }
}

export function batch(packets: BatchPacket[]): unknown {
  for (const packet of packets) {
    if (packet.text === "dead") throw new Dead();
    packet.done(packet.text.toUpperCase());
  }
  return 1n; // a BigInt cannot be encoded as JSON, so this checks that a batch handler's return value is ignored
}

export function across(packets: Packet[]): unknown[] {
  return packets.map(({ text }) => (text === "dead" ? new Dead() : text.toUpperCase()));
}
