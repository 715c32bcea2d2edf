import { execFile, spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { Socket } from "node:net";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { text as readText } from "node:stream/consumers";
import { promisify } from "node:util";
import { freeAddress } from "./ports";

const run = promisify(execFile);
export const binary = process.env.WAYSTATION_BIN ? resolve(process.env.WAYSTATION_BIN) : "waystation";
// Remove the user's WAYSTATION_ variables, so that the tests cannot connect to a real cluster.
const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("WAYSTATION_")));

const certs = "waystation-certs";

// Calls share a few connections. On a busy machine, dozens of simultaneous TLS handshakes would exceed the node's timeout.
const agent = new https.Agent({ keepAlive: true, timeout: 5000, maxSockets: 6 });

const cleanups: (() => void)[] = [];
process.once("exit", () => cleanups.forEach((cleanup) => cleanup()));
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => process.exit(1));

interface CallOptions {
  namespace?: string;
  /** The default is the administrator's key, if the node has one. */
  key?: string;
}

/** A real node that listens on the loopback interface. It is removed at the latest when the test process ends. */
export class TestNode {
  /** The node's URL, such as http://127.0.0.1:40123. It stays the same after a restart. */
  address = "";
  grpc = "";
  gossip = "";
  pid = 0;
  /** The namespace used by api(), cli(), spawn() and opened links. Empty selects the default namespace. */
  namespace = "";
  /** The CA's certificate, if the node has TLS. */
  ca: Buffer | undefined;
  /** The other nodes of the cluster. Only the first node has this list. */
  peers: TestNode[] = [];
  /** True if the node belongs to the cluster that tests reuse, one after another. */
  shared = false;
  /** The node's files, and the working folder of commands. */
  readonly folder = mkdtempSync(join(tmpdir(), "waystation-console-"));
  readonly #ports: string[] = [];
  #child: ChildProcess | undefined;

  constructor(
    /** The administrator's key, or empty. */
    readonly key: string,
    private readonly args: string[],
  ) {
    writeFileSync(join(this.folder, "admin.key"), key, { mode: 0o600 });
    cleanups.push(() => {
      this.#child?.kill("SIGKILL");
      rmSync(this.folder, { recursive: true, force: true, maxRetries: 5 });
    });
  }

  get running(): boolean {
    return this.#child !== undefined;
  }

  /** Starts the node. It can be called again after kill(). */
  async start(): Promise<void> {
    if (this.#ports.length === 0) {
      for (const flag of ["--http", "--listen", "--gossip", "--peer"]) this.#ports.push(flag, await freeAddress());
    }
    const args = ["--data-dir", "data", ...this.#ports, ...this.args];
    const child = (this.#child = spawn(binary, args, { cwd: this.folder, env, stdio: ["ignore", "pipe", "pipe"] }));
    const [, grpc, web, gossip] = await new Promise<string[]>((started, reject) => {
      let log = "";
      for (const output of [child.stdout, child.stderr]) {
        output.setEncoding("utf8").on("data", (text: string) => {
          log = (log + text).slice(-16384);
          const banner = /gRPC +([\d.:]+).*HTTP +https?:\/\/(\S+).*gossip +(\S+), peers [\d.:]+[\s,]/s.exec(log);
          if (banner) started(banner);
        });
      }
      child.once("close", () => reject(new Error(`the node has ended:\n${log}`)));
      child.once("error", (cause) => reject(new Error(`cannot start ${binary}: set WAYSTATION_BIN to the program's path`, { cause })));
    });
    this.address = `${this.ca ? "https" : "http"}://${web!}`;
    this.grpc = grpc!;
    this.gossip = gossip!;
    this.pid = child.pid!;
    for (const handle of [child, ...child.stdio.filter((pipe) => pipe instanceof Socket)]) handle.unref();
  }

  /** Ends the node at once, as a crash would. Its data stays. */
  async kill(): Promise<void> {
    const child = this.#child;
    this.#child = undefined;
    if (!child?.kill("SIGKILL")) return;
    child.ref();
    await once(child, "exit");
  }

  /** Calls the API with JSON, and throws unless the call succeeds. */
  async api<T = unknown>(
    method: string,
    path: string,
    body?: object,
    { namespace = this.namespace, key = this.key }: CallOptions = {},
  ): Promise<T> {
    const request = (this.ca ? https : http).request(this.address + path, {
      method,
      ...(this.ca && { ca: this.ca, agent }),
      headers: {
        ...(body && { "Content-Type": "application/json" }),
        ...(key && { Authorization: `Bearer ${key}` }),
        ...(namespace && { "Waystation-Namespace": namespace }),
      },
    });
    const [response] = (await once(request.end(body && JSON.stringify(body)), "response")) as [http.IncomingMessage];
    const text = await readText(response);
    if (response.statusCode! >= 300) throw new Error(`${method} ${path}: ${response.statusCode!} ${text}`);
    return JSON.parse(text || "null") as T;
  }

  /** Publishes a packet, such as { text: "hello" }. */
  send(repo: string, packet: object, options?: CallOptions): Promise<{ sequence: string }> {
    return this.api("POST", `/v1/repos/${encodeURIComponent(repo)}/packets`, packet, options);
  }

  /** Runs a command against this node, and returns its output. */
  async cli(...args: string[]): Promise<string> {
    return (await run(binary, args, this.#commandOptions())).stdout;
  }

  /** Starts a long-running command, such as a worker. Returns a function that stops the command. */
  spawn(...args: string[]): () => void {
    const child = spawn(binary, args, { ...this.#commandOptions(), stdio: "ignore" });
    const end = () => void child.kill("SIGKILL");
    cleanups.push(end);
    return end;
  }

  /** Runs a line that the console has shown, as a user would paste it into bash. The line itself must name its namespace. */
  async paste(line: string): Promise<string> {
    return (await run("bash", ["-ec", `waystation() { "$PROGRAM" "$@"; }\n${line}`], this.#commandOptions(""))).stdout;
  }

  /** Runs `key create` with the given flags, and returns the new key's secret. */
  async createKey(name: string, ...flags: string[]): Promise<string> {
    return (await this.cli("key", "create", name, ...flags)).trim();
  }

  #commandOptions(namespace = this.namespace) {
    const own = {
      PROGRAM: binary,
      WAYSTATION_ADDR: this.address,
      ...(this.key && { WAYSTATION_KEY: this.key }),
      ...(this.ca && { WAYSTATION_TLS_CA: `${certs}/node-ca.pem` }),
      ...(namespace && { WAYSTATION_NAMESPACE: namespace }),
    };
    return { cwd: this.folder, env: { ...env, ...own }, maxBuffer: 64 << 20 };
  }
}

export interface NodeOptions {
  /** "required" refuses calls without a key. "optional" allows them, but still creates an administrator's key. */
  keys?: "required" | "optional";
  /** Enables TLS for clients and between the nodes. */
  tls?: boolean;
  args?: string[];
}

export async function startNode({ keys, tls, args = [] }: NodeOptions = {}, first?: TestNode): Promise<TestNode> {
  const flags = ["--name", "n1", "--partitions", "2", ...(args.includes("--join") ? [] : ["--join", "none"])];
  if (keys) flags.push("--admin-key-file", "admin.key", `--require-keys=${String(keys === "required")}`);
  if (tls) {
    for (const port of ["tls", "peer"]) flags.push(`--${port}-cert`, `${certs}/own.pem`, `--${port}-key`, `${certs}/own-key.pem`);
    flags.push("--peer-ca", `${certs}/node-ca.pem`, "--gossip-key-file", `${certs}/gossip.key`);
  }
  const node = new TestNode(first?.key ?? (keys ? (await run(binary, ["key", "generate"])).stdout.trim() : ""), [...flags, ...args]);
  if (tls) {
    if (first) cpSync(join(first.folder, certs), join(node.folder, certs), { recursive: true });
    else await node.paste("waystation cert ca; waystation cert node own");
    node.ca = readFileSync(join(node.folder, certs, "node-ca.pem"));
  }
  await node.start();
  return node;
}

/** Starts the nodes n1, n2 and so on, and waits until all partitions have their replicas. Each node is in a separate zone. */
export async function startCluster(size: number, { keys, tls, args = [] }: NodeOptions = {}): Promise<[TestNode, ...TestNode[]]> {
  const first = await startNode({ keys, tls, args: [...args, "--zone", "zone-1"] });
  const others = Array.from({ length: size - 1 }, (_, i) =>
    startNode({ keys, tls, args: [...args, "--name", `n${i + 2}`, "--zone", `zone-${i + 2}`, "--join", first.gossip] }, first),
  );
  first.peers = await Promise.all(others);
  await first.cli("status", "--wait", "120s", "--copies", String(Math.min(size, 3)));
  return [first, ...first.peers];
}
