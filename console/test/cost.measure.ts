// Measures the load that ten open pages put on three nodes. Run `make console-cost` on an idle Linux machine. It asserts nothing.
import { execFile } from "node:child_process";
import { setMaxListeners } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { test, type TestContext } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { promisify } from "node:util";
import type { Page } from "playwright-core";
import { open, startCluster } from "./harness";

const rounds = Number(process.env.ROUNDS || 5);
const seconds = Number(process.env.DURATION || 30);
const links = ["", "", "", "groups", "groups", "groups/ci", "repos/acme%2Fr1?group=ci", "dead?group=ci", "cluster", "access"];

const nodes = await startCluster(3, { args: ["--partitions", "6"] });
const [first] = nodes;
// The filter keeps the load test's packets out of this group.
await first.cli("group", "create", "ci", "--repos", "acme/*");
await first.api("POST", "/v1/packets", { packets: Array.from({ length: 100 }, (_, i) => ({ repo_id: `acme/r${i % 20}`, text: "x" })) });

/** Returns the CPU time of all nodes so far. It reads /proc/PID/schedstat, which has nanosecond precision. */
function cpuSeconds(): number {
  const threads = nodes.flatMap(({ pid }) => readdirSync(`/proc/${pid}/task`).map((id) => `/proc/${pid}/task/${id}/schedstat`));
  return threads.reduce((sum, path) => sum + parseInt(readFileSync(path, "utf8")) / 1e9, 0);
}

/** A function that starts the load of ten open pages. It returns a function that stops this load. */
type Viewers = () => Promise<() => Promise<unknown>>;

async function openPages(t: TestContext): Promise<Page[]> {
  const pages = [];
  for (const [i, link] of links.entries()) pages.push(await open(t, nodes[i % nodes.length]!, `#/${link}`));
  return pages;
}

const closeAll = (pages: Page[]) => Promise.all(pages.map((page) => page.close()));

/**
 * Records the pages' requests, so that they can be replayed at the same pace without a browser. Browsers would distort
 * the measurement: they take CPU time from the load test, which then sends smaller and less efficient batches.
 */
async function recordedPages(t: TestContext): Promise<Viewers> {
  const [pages, periodMs] = [await openPages(t), 20_000];
  await pause(5000);
  const requests: { atMs: number; url: string; headers: Record<string, string> }[] = [];
  const began = Date.now();
  for (const page of pages) page.on("request", (r) => requests.push({ atMs: Date.now() - began, url: r.url(), headers: r.headers() }));
  await pause(periodMs);
  await closeAll(pages);
  t.diagnostic(`ten pages make ${((requests.length * 1000) / periodMs).toFixed(1)} requests a second`);
  return () => {
    const stop = new AbortController();
    setMaxListeners(0, stop.signal);
    const loops = requests.map(async ({ atMs, url, headers }) => {
      for (let due = Date.now() + atMs; ; due += periodMs) {
        if (await pause(due - Date.now(), false, { signal: stop.signal }).catch(() => true)) return;
        await (await fetch(url, { headers })).arrayBuffer();
      }
    });
    return Promise.resolve(() => (stop.abort(), Promise.all(loops)));
  };
}

/** Measures alternately with and without open pages, and prints the medians. The pages are spread over the nodes. */
async function compare(t: TestContext, unit: string, viewers: Viewers, measure: () => Promise<number>): Promise<void> {
  const results: [number[], number[]] = [[], []];
  for (let round = 0; round < rounds; round++) {
    // Alternate the order, so that a gradual change in the machine's speed affects both cases equally.
    for (const withPages of round % 2 ? [true, false] : [false, true]) {
      const leave = withPages ? await viewers() : undefined;
      // Wait until new pages have loaded, or until the nodes have stopped their background work for closed pages.
      await pause(10_000);
      results[withPages ? 1 : 0].push(await measure());
      await leave?.();
    }
  }
  const [without, withPages] = results.map((values) => values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)]!) as [
    number,
    number,
  ];
  const list = (values: number[]) => values.map((value) => value.toFixed(2)).join(" ");
  t.diagnostic(`no pages:  ${without.toFixed(2)} ${unit} (${list(results[0])})`);
  t.diagnostic(`ten pages: ${withPages.toFixed(2)} ${unit} (${list(results[1])})`);
  t.diagnostic(
    `the pages add ${(withPages - without).toFixed(2)} ${unit}, which is ${((withPages / without - 1) * 100).toFixed(1)} % more`,
  );
}

test("idle", async (t) => {
  const viewers: Viewers = async () => {
    const pages = await openPages(t);
    return () => closeAll(pages);
  };
  await compare(t, "% of a core", viewers, async () => {
    const before = cpuSeconds();
    await pause(seconds * 1000);
    return ((cpuSeconds() - before) / seconds) * 100;
  });
});

test("publishing at full speed", { skip: !process.env.LOADTEST_BIN && "LOADTEST_BIN is not set" }, async (t) => {
  const target = nodes.map(({ grpc }) => grpc).join();
  const args = ["--target", target, "--repos", "1000", "--size", "1024", "--warmup", "0s", "--duration", `${seconds}s`, "--json", "-"];
  await compare(t, "µs of CPU a packet", await recordedPages(t), async () => {
    const before = cpuSeconds();
    const { stdout } = await promisify(execFile)(process.env.LOADTEST_BIN!, args);
    return ((cpuSeconds() - before) * 1e6) / (JSON.parse(stdout) as { acked: number }).acked;
  });
});
