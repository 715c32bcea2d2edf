import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { gzipSync } from "node:zlib";
import type { Client, GroupCounts, Settled, WorkOptions } from "../../src/node.js";
import { type Team, type TeamOptions, useTeam } from "../production.js";

export interface Outcome {
  state: string;
  text: string;
  reason?: string;
  attempts?: number;
  last_error?: string;
}

/** A group that takes only its own repositories, so that tests can share a namespace. */
export class Group {
  readonly client: Client;
  readonly settled: Settled[] = [];
  readonly warnings: string[] = [];
  readonly stopper = new AbortController();

  constructor(readonly team: Team, readonly name: string) {
    this.client = team.client();
  }

  repo(name: string): string {
    return `${this.name}/${name}`;
  }

  /** Publishes packets. Each packet is given either as its text or as an object of JSON fields. */
  async publish(repo: string, ...packets: (string | object)[]): Promise<void> {
    const all = packets.map((packet) => ({ repo_id: this.repo(repo), packet_id: crypto.randomUUID(), ...(typeof packet === "string" ? { text: packet } : packet) }));
    // On a busy machine a leader may change, and then the packets must be sent again.
    await eventually(async () => {
      const { results } = await this.api<{ results: { error?: { retry_after_ms: string } }[] }>("POST", "/v1/packets", { packets: all });
      for (const { error } of results) assert.notEqual(error?.retry_after_ms, "0", JSON.stringify(error));
      return results.every(({ error }) => !error);
    });
  }

  /** Returns options that stop a worker once the node has answered the given number of settlements. */
  until(settlements: number, options: WorkOptions = {}): WorkOptions {
    return {
      signal: this.stopper.signal,
      onSettled: (settled) => {
        if (this.settled.push(settled) >= settlements) this.stopper.abort();
      },
      onWarning: (message) => this.warnings.push(message),
      ...options,
    };
  }

  async outcome(repo: string, sequence = 1): Promise<Outcome> {
    const outcome = await this.api<Outcome & { result?: string }>("GET", `${this.resultPath(repo, sequence)}?group=${this.name}&wait_ms=20000`);
    return { ...outcome, text: Buffer.from(outcome.result ?? "", "base64").toString() };
  }

  resultPath(repo: string, sequence: number): string {
    return `/v1/repos/${encodeURIComponent(this.repo(repo))}/results/${sequence}`;
  }

  /** Reports whether a lease lasts for more than half an hour. */
  async isExtended(repo: string, token: number): Promise<boolean> {
    const leases = [{ repo_id: repo, lease_token: token }];
    const { results } = await this.api<{ results: { lease_expires_at: string }[] }>("POST", `/v1/groups/${this.name}/renew`, { leases });
    return Date.parse(results[0]!.lease_expires_at) > Date.now() + 1_800_000;
  }

  async counts(): Promise<GroupCounts> {
    const { groups } = await this.client.admin.listGroups({ counts: true });
    return groups.find(({ name }) => name === this.name)!.counts!;
  }

  /** Processes `count` packets with a new worker, and returns them as a sorted list of "text@attempt". */
  async remaining(count: number): Promise<string[]> {
    const seen: string[] = [];
    const stop = new AbortController();
    await this.team.client().work(this.name, (packet) => {
      if (seen.push(`${packet.text}@${packet.attempt}`) === count) stop.abort();
    }, { signal: stop.signal });
    return seen.sort();
  }

  async api<T>(method: string, path: string, body?: object): Promise<T> {
    const response = await this.team.fetch(path, method, body);
    const text = await response.text();
    assert.ok(response.ok, text);
    return JSON.parse(text) as T;
  }
}

/** Creates a namespace for the tests of one suite. The returned function creates a group in it. */
export function groups(options?: TeamOptions): (settings?: object) => Promise<Group> {
  const team = useTeam(options);
  let count = 0;
  return async (settings = {}) => {
    const group = new Group(team(), `g${++count}`);
    // The lease is long, so that a test times out if a worker fails to release its lease. With skip, one repository can show several failures.
    const usual = { lease: "10m", backoff_base: "10ms", max_attempts: 5, ...(!("stateful" in settings) && { order_policy: "skip" }) };
    await group.api("POST", "/v1/groups", { name: group.name, repos: [group.repo("*")], ...usual, ...settings });
    return group;
  };
}

/** Truncated gzip content. The node accepts it, because it checks only the first bytes. */
export const BROKEN_GZIP = { content: gzipSync("some text").subarray(0, 20).toString("base64"), content_encoding: "gzip" };

/** The timeout for each test. Do not pass it to `describe`, where it would limit the total time of all its tests. */
export const LIMIT = { timeout: 240_000 };

export const LONG = process.env.WAYSTATION_LONG_TESTS === "1";

export async function eventually(condition: () => boolean | Promise<boolean>): Promise<void> {
  const deadline = performance.now() + 60_000;
  while (!(await condition())) {
    assert.ok(performance.now() < deadline, `still false: ${condition.toString()}`);
    await sleep(20);
  }
}

/** A promise that the test resolves. */
export function gate(): { opened: Promise<void>; open: () => void } {
  let open!: () => void;
  return { opened: new Promise<void>((resolve) => (open = resolve)), open };
}

export function aborted(signal: AbortSignal): Promise<unknown> {
  return new Promise((resolve) => (signal.aborted ? resolve(signal.reason) : signal.addEventListener("abort", () => resolve(signal.reason))));
}

export function blockEventLoop(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

export const never = new Promise<never>(() => undefined);
