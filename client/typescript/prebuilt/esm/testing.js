// "waystation/testing": a real node and a simulated group, for the tests of a program. It needs Node.js.
import { spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { checkOptions } from "./check.js";
import { Client } from "./node.js";
export { SimulatedGroup } from "./work/simulated.js";
const NODE_OPTIONS = new Set(["binary", "args"]);
const START_TIMEOUT_MS = 60_000;
const running = new Set();
function removeAll() {
    for (const node of running)
        node.remove();
}
/** Returns the child's handles that keep this process alive. */
function handlesOf(child) {
    return [child, ...child.stdio.filter((pipe) => pipe instanceof Socket)];
}
/** Starts a node on free loopback ports, with its data in a temporary folder. Resolves when the node serves. */
export async function temporaryNode(options = {}) {
    checkOptions(options, NODE_OPTIONS);
    const node = new TemporaryNode(options.binary ?? (process.env.WAYSTATION_BIN || "waystation"), options.args ?? []);
    try {
        await node.start();
    }
    catch (error) {
        await node.stop();
        throw error;
    }
    return node;
}
/** A node for tests. It does not keep the process alive, and is removed at the latest when the process exits. */
class TemporaryNode {
    binary;
    args;
    /** The HTTP address, such as `http://127.0.0.1:40123`. It stays the same after a restart. */
    address = "";
    /** The most recent output of the node. */
    log = "";
    #folder = mkdtempSync(join(tmpdir(), "waystation-"));
    #clients = [];
    #child;
    constructor(binary, args) {
        this.binary = binary;
        this.args = args;
        if (running.size === 0)
            process.on("exit", removeAll);
        running.add(this);
    }
    /** The id of the node's process, while it runs. */
    get pid() {
        return this.#child?.pid;
    }
    /** Returns a client that is closed when `stop` is called. It ignores the key, namespace and TLS settings of the environment. */
    client(options = {}) {
        const client = new Client(this.address, { key: "", namespace: "", tls: this.address.startsWith("https:"), ...options });
        this.#clients.push(client);
        return client;
    }
    /** Starts the node again after `kill`, with the same data and address. */
    async start() {
        if (this.#child)
            return;
        const free = "127.0.0.1:0";
        const http = this.address.replace(/^https?:\/\//, "") || free;
        const flags = ["--data-dir", this.#folder, "--http", http, "--listen", free, "--gossip", free, "--peer", free, "--join", "none"];
        // Remove the WAYSTATION_ variables, because they may be meant for a real cluster.
        const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("WAYSTATION_")));
        const child = (this.#child = spawn(this.binary, [...flags, ...this.args], { env, stdio: ["ignore", "pipe", "pipe"] }));
        child.once("close", () => (this.#child = undefined));
        this.log = "";
        this.address = await this.#awaitAddress(child);
        for (const handle of handlesOf(child))
            handle.unref();
    }
    /** Ends the node at once, as a crash would. Its data stays. */
    async kill() {
        const child = this.#child;
        if (!child)
            return;
        for (const handle of handlesOf(child))
            handle.ref();
        await new Promise((resolve) => child.once("close", resolve).kill("SIGKILL"));
    }
    /** Kills the node and starts it again. */
    async restart() {
        await this.kill();
        await this.start();
    }
    /** Closes the clients that `client()` has returned, ends the node and deletes its data. */
    async stop() {
        await Promise.allSettled(this.#clients.splice(0).map((client) => client.close({ timeoutMs: 5000 })));
        await this.kill();
        this.remove();
    }
    [Symbol.asyncDispose]() {
        return this.stop();
    }
    /** @internal */
    remove() {
        this.#child?.kill("SIGKILL");
        rmSync(this.#folder, { recursive: true, force: true, maxRetries: 5 });
        running.delete(this);
        if (running.size === 0)
            process.off("exit", removeAll);
    }
    #awaitAddress(child) {
        let timer;
        return new Promise((resolve, reject) => {
            timer = setTimeout(() => reject(new Error(`the node did not start within ${START_TIMEOUT_MS} ms:\n${this.log}`)), START_TIMEOUT_MS);
            for (const output of [child.stdout, child.stderr]) {
                output.setEncoding("utf8").on("data", (text) => {
                    this.log = (this.log + text).slice(-65536);
                    const address = /^ +HTTP +(\S+)\s/m.exec(this.log)?.[1];
                    if (address)
                        resolve(address);
                });
            }
            child.once("close", (code) => reject(new Error(`the node ended with exit code ${String(code)}:\n${this.log}`)));
            child.once("error", (cause) => {
                const remedy = "run `go install .` in a checkout of Waystation and put the program on the PATH, or set WAYSTATION_BIN to its path";
                reject(new Error(`cannot start ${this.binary} (${cause.message}): ${remedy}`, { cause }));
            });
        }).finally(() => clearTimeout(timer));
    }
}
