// Measures one contestant: reads a job from the first argument, and prints a result. See contest.go.
import process from "node:process";

import { Load } from "./load.mjs";

const job = JSON.parse(process.argv[2]);
const load = new Load(job);

/** Runs the function with this name, "module.function", and returns its times in seconds. */
async function measure(name, count) {
  const [module, run] = name.split(".");
  const contestant = await import(`./${module}.mjs`);
  load.begin(count);
  await contestant[run](load);
  return load.took;
}

async function pass(count) {
  const before = load.sent;
  const publish = await measure(job.publisher, count);
  const work = job.worker ? await measure(job.worker) : publish;
  return { sent: load.sent, handled: load.handled, timed: load.sent - before, publish, work };
}

await pass(Math.min(job.count / 10, 50_000)); // a warm-up
process.stdout.write(JSON.stringify(await pass(job.count)));
