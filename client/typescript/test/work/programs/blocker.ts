// A worker in a separate process. A packet with the text "block" blocks the event loop until the standard input ends.
import { readFileSync, writeSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "../../../src/node.js";

const [address, group, timeLimitMs] = process.argv.slice(2);
let blocked = false;

await new Client(address).work(
  group!,
  async ({ text, attempt }) => {
    if (text === "await and block") await sleep(1);
    writeSync(1, `${text}\n`);
    if (text.endsWith("block")) {
      readFileSync(0);
      blocked = true;
    }
    while (text === "wait" && !blocked) await sleep(10);
    return String(attempt);
  },
  { leaseMs: 2000, concurrency: 4, timeLimitMs: Number(timeLimitMs), onWarning: () => undefined },
);
