// A worker in a separate process. Its handler prints the attempt number, and then performs the action named in the packet's text.
import { once } from "node:events";
import { Client, type WorkOptions } from "../../../src/node.js";
import { processes } from "../../../src/pool.js";

const [address, group, mode] = process.argv.slice(2);

const OPTIONS: Record<string, WorkOptions> = {
  crashing: { leaseMs: 1000, concurrency: 2, exitWhenEmptyMs: 3000 },
  brief: { leaseMs: 2000, concurrency: 4 },
  limited: { leaseMs: 1000, timeLimitMs: 500 },
};

await new Client(address).work(
  group!,
  mode === "processes"
    ? processes(new URL("handlers.js", import.meta.url))
    : async ({ text, attempt }) => {
        const signalled = text.endsWith("SIGTERM") ? once(process, "SIGTERM") : undefined;
        console.log(String(attempt));
        if (text === "crash") process.kill(process.pid, "SIGKILL");
        if (text === "spin") for (;;);
        await (text === "hang" ? new Promise(() => undefined) : signalled);
        if (text === "fail at SIGTERM") throw new Error("the subprocess was killed");
        return "ok";
      },
  OPTIONS[mode!] ?? { drainTimeoutMs: 600_000 },
);
