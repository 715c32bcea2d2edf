"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.startPulseThread = startPulseThread;
exports.repeatInThread = repeatInThread;
// Sends pulses: messages that tell a node that a worker's process still runs. A separate thread sends the pulses of all
// streams. The thread keeps running while the event loop is blocked, but stops when the whole process is suspended.
// It also warns of a blocked loop. It writes to the file descriptor, because a thread's console needs the main event loop.
const node_worker_threads_1 = require("node:worker_threads");
/** The thread's source code. It is a string, so that bundlers neither drop nor rewrite it. */
const PROGRAM = `
const { parentPort } = require("node:worker_threads");
const clients = { "http:": require("node:http"), "https:": require("node:https") };
const stops = new Map();
// Appends the field WorkRequest.progress.
function withProgress(body, progress) {
  if (progress === undefined) return body;
  const [blocker, unlisted] = progress;
  if (unlisted > 0) return body;
  const field = (tag, key) => [tag, key, key >> 8, key >> 16, key >> 24];
  const fields = [...progress.subarray(2).filter(Boolean)].flatMap((key) => field(0x0d, key)).concat(field(0x15, blocker));
  const length = [];
  for (let rest = fields.length; rest > 0; rest >>= 7) length.push(rest > 0x7f ? rest | 0x80 : rest);
  return Uint8Array.from([...body, 0x4a, ...length, ...fields]);
}
// Warns once about a blocked loop, and once more at the time limit. It counts its own ticks, so a suspension does not count.
function watchLoop({ group, timeLimitMs, cells, numbers, repo }) {
  let lastTicks, seconds, advised;
  return setInterval(() => {
    const [ticks, sequence, repoLength] = numbers;
    if (ticks !== lastTicks) return void ([lastTicks, seconds, advised] = [ticks, 0, ""]);
    const overdue = ++seconds * 1000 >= timeLimitMs;
    const advice = overdue ? "The worker cannot stop that code: restart the process" : "Move blocking calls to a worker thread";
    if ((seconds < 10 && !overdue) || advice === advised) return;
    advised = advice;
    const blocker = cells[0] === 0 ? "a handler or callback" : "the handler of " + String.fromCharCode(...repo.subarray(0, repoLength)) + "#" + sequence;
    const text = blocker + " has blocked the event loop for " + seconds + " s, so the worker does no work. " + advice;
    require("node:fs").write(2, "waystation: group " + group + ": " + text + "\\n", () => {});
  }, 1000);
}
parentPort.on("message", ({ path, address, method, headers, body, progress, certificates, intervalMs }) => {
  if (address === undefined) return stops.get(path)?.();
  const client = clients[new URL(address).protocol];
  const agent = new client.Agent({ keepAlive: true, ...certificates });
  let first = true;
  const send = () => {
    const request = client.request(address, { method, path, headers, agent, timeout: intervalMs + 2000 }, (response) => response.resume());
    request.on("timeout", () => request.destroy()).on("error", () => {}).end(withProgress(body, progress?.cells));
    if (first) request.on("close", () => parentPort.postMessage(path));
    first = false;
  };
  const timer = setInterval(send, intervalMs);
  const watch = progress && watchLoop(progress);
  stops.set(path, () => {
    stops.delete(path);
    clearInterval(timer);
    clearInterval(watch);
    agent.destroy();
  });
  send();
});
parentPort.postMessage("");
`;
let thread;
let started;
/** Maps a stream's path to the callback that waits for the stream's first pulse. */
const waiting = new Map();
/** Starts the pulse thread if it is not running yet. The thread does not keep the process alive. */
function startPulseThread() {
    return (started ??= new Promise((resolve, reject) => {
        // Clear the flags and NODE_OPTIONS, so that the application's loaders and preloaded modules do not run again in the thread.
        thread = new node_worker_threads_1.Worker(PROGRAM, { eval: true, execArgv: [], env: { ...process.env, NODE_OPTIONS: "" } });
        thread.on("message", (path) => (path === "" ? resolve() : waiting.get(path)?.()));
        thread.on("error", reject).on("exit", () => (thread = started = undefined));
        thread.unref();
    }));
}
/** Repeats the request in the pulse thread until `signal` aborts. Resolves after the first request. The certificates are PEM texts. */
function repeatInThread(request, certificates, intervalMs, signal) {
    const { path } = request;
    if (thread === undefined || signal.aborted)
        return Promise.resolve();
    thread.postMessage({ ...request, certificates, intervalMs });
    return new Promise((resolve) => {
        waiting.set(path, resolve);
        signal.addEventListener("abort", () => {
            waiting.delete(path);
            thread?.postMessage({ path });
            resolve();
        });
    });
}
