import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type IncomingHttpHeaders, type RequestListener } from "node:http";
import { request } from "node:https";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import type { TestContext } from "node:test";
import type { Client, Packet, StoredPacket } from "../../src/index.js";
import { type Team, type TeamOptions, useTeam } from "../production.js";

export { freeAddress } from "../production.js";
export { eventually, gate, LIMIT, LONG } from "../work/support.js";

for (const name of Object.keys(process.env)) {
  if (name.startsWith("WAYSTATION_") && name !== "WAYSTATION_BIN") Reflect.deleteProperty(process.env, name);
}

/** Creates a namespace for the tests of one file. Its group "keep" has no workers, so that all packets stay stored. */
export function sharedTeam(options: TeamOptions = {}): () => Team {
  return useTeam({ ...options, groups: ["keep"] });
}

export async function storedPackets(relay: Client, repo: string): Promise<StoredPacket[]> {
  const all: StoredPacket[] = [];
  for (;;) {
    const { packets, head } = await relay.admin.readPackets(repo, { from: all.length + 1, limit: 1000 });
    all.push(...packets);
    if (all.length >= head) return all;
    assert.notEqual(packets.length, 0, `${repo} has only ${all.length} of ${head} packets`);
  }
}

/** The contents of a repository, in order. */
export async function stored(relay: Client, repo: string): Promise<string[]> {
  return (await storedPackets(relay, repo)).map((packet) => Buffer.from(packet.content).toString());
}

/** The texts "0", "1" and so on. */
export function numbers(count: number, from = 0): string[] {
  return Array.from({ length: count }, (_, i) => String(from + i));
}

/** Creates a group that takes only the repository `name`, and runs a worker for that group until the test ends. */
export async function serve(t: TestContext, relay: Client, name: string, handler: (packet: Packet) => unknown): Promise<void> {
  await relay.admin.createGroup({ name, repos: [name], backoffBaseMs: 10, maxAttempts: 2, orderPolicy: "skip" });
  const stop = new AbortController();
  const worker = relay.work(name, handler, { signal: stop.signal, onWarning: () => undefined });
  t.after(() => {
    stop.abort();
    return worker;
  });
}

/** Returns the address of a server that runs until the test ends. */
export async function listen(t: TestContext, listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, "127.0.0.1");
  t.after(() => server.close().closeAllConnections());
  await once(server, "listening");
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

export interface Answer {
  status: number;
  headers?: IncomingHttpHeaders;
  body: Uint8Array | string;
}

/**
 * Starts a proxy in front of a node. `decide` can forward a request by calling `pass`. It returns the answer, or undefined to
 * break the connection. The proxy hides the cluster's routes, so that the client cannot connect to the nodes directly.
 */
export function proxy(t: TestContext, team: Team, decide: (pass: () => Promise<Answer>, body: Buffer) => Promise<Answer | undefined>): Promise<string> {
  return listen(t, (incoming, outgoing) => {
    const { method, url = "", headers } = incoming;
    delete headers["waystation-routes"];
    const pass = (body: Buffer) => new Promise<Answer>((resolve, reject) => {
      request(team.address + url, { method, headers, agent: false }, (response) => {
        buffer(response).then((bytes) => resolve({ status: response.statusCode!, headers: response.headers, body: bytes }), reject);
      }).on("error", reject).end(body);
    });
    buffer(incoming)
      .then((body) => decide(() => pass(body), body))
      .then((answer) => (answer ? outgoing.writeHead(answer.status, answer.headers).end(answer.body) : outgoing.destroy()))
      .catch(() => outgoing.destroy());
  });
}

/** Returns a generator of random integers below a limit. The same seed gives the same sequence. */
export function seeded(seed: number): (below: number) => number {
  let state = Math.imul(seed, 0x9e3779b9) | 1;
  return (below) => {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    return Math.floor(((state >>> 0) / 2 ** 32) * below);
  };
}
