// The load test's sender or worker with the TypeScript client. process.go describes the messages.
import { Buffer } from "node:buffer";
import { createRequire } from "node:module";
import process from "node:process";
import { createInterface } from "node:readline";
import { setImmediate } from "node:timers";

// The package finds itself by its name, through the exports that its users get.
const { Client } = createRequire(new URL("../../client/typescript/package.json", import.meta.url))("waystation");

let unwritten = "";

/** Sends a message. The messages of one turn of the event loop share a write. */
function report(message) {
  if (unwritten === "") {
    setImmediate(() => {
      process.stdout.write(unwritten);
      unwritten = "";
    });
  }
  unwritten += JSON.stringify(message) + "\n";
}

const describe = (error) => (error ? { code: error.code ?? "", message: error.detail ?? error.message } : undefined);

/** Starts a sender, and returns the function that takes its messages. */
function send({ producer, window, window_bytes: windowBytes }) {
  const relay = new Client(undefined, { producer, window, windowBytes, timeoutMs: Infinity });
  return ({ ref, repo, content = "", id, metadata }) =>
    relay.publish(repo, Buffer.from(content, "base64"), { id, metadata }).then(
      ({ sequence, duplicate }) => report({ op: "receipt", ref, sequence, duplicate }),
      (error) => report({ op: "receipt", ref, error: describe(error) }),
    );
}

/** Starts a worker, and returns the function that takes its messages. */
function work({ group, name, concurrency, credit, lease_ms: leaseMs }) {
  const relay = new Client();
  const stop = new AbortController();
  const running = new Map();
  let ref = 0;
  const handle = ({ repo, sequence, leaseToken: token, attempt, content, metadata }) =>
    new Promise((handled) => {
      running.set(++ref, handled);
      report({ op: "delivery", ref, repo, sequence, token, attempt, content: Buffer.from(content).toString("base64"), metadata });
    });
  const onSettled = ({ repo, sequence, leaseToken: token, error }) =>
    report({ op: "settled", repo, sequence, token, error: describe(error) });
  const options = { name, concurrency, credit, leaseMs, signal: stop.signal, handleSignals: false, onSettled };
  // A rejection ends the process with exit code 1. Otherwise it must end because nothing is left open.
  void relay
    .work(group, handle, options)
    .then(() => relay.close())
    .then(() => process.stdin.destroy());
  return (message) => {
    if (message.op === "stop") {
      stop.abort();
    } else {
      running.get(message.ref)();
      running.delete(message.ref);
    }
  };
}

process.on("SIGINT", () => {}); // the load test acts on Ctrl-C
process.stdin.on("end", () => process.exit(1)); // the load test is gone
let take;
createInterface({ input: process.stdin }).on("line", (line) => {
  const message = JSON.parse(line);
  if (take) {
    take(message);
  } else {
    take = { send, work }[message.op](message[message.op]);
  }
});
report({ op: "ready" });
