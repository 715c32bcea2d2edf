// The router sends each repository's packets to the partition's leader. That only saves a hop, because any node can forward
// packets. A leader's address is used only after the node at that address has identified itself. Behind a NAT, where the
// advertised addresses are not reachable, the client therefore keeps using the configured addresses.
import type { Connection, Request } from "../net/connection.js";
import { backoffMs } from "../timing.js";
import { toBytes } from "../wire/bytes.js";
import { readAnswer, type Routes } from "../wire/publish.js";
import { xxhash64 } from "./xxhash.js";

/** A repository and its cached partition. `layout` records the hash seed and partition count for which the cache is valid. */
export interface Routed {
  /** The repository's name, or "" for a packet that may go to any node. */
  readonly repo: string;
  partition: number;
  layout: string;
}

interface Target {
  /** The id of the node at this address, or "" if no node has answered since the last failure. */
  nodeId: string;
  failures: number;
  probeAt: number;
}

export const ASK_FOR_ROUTES = { "waystation-routes": "true" };
const PROBE: Request = { method: "POST", path: "/v1/packets", body: new Uint8Array(), headers: ASK_FOR_ROUTES, silenceMs: 2000, background: true };
const REFRESH_MS = 1000;
const PROBE_INTERVAL_MS = 250;

export class Router {
  /** A counter that changes whenever the address for a repository may have changed. */
  version = 0;
  private readonly targets = new Map<string, Target>();
  private readonly addressOfNode = new Map<string, string>();
  private advertised: string[] = [];
  private clusterId = "";
  private seed = 0n;
  /** The hash seed and the number of partitions, as text. Cached partitions are invalid once it changes. */
  private layout = "";
  private leaders: { nodeId: string; term: number }[] = [];
  private refreshAt = 0;

  constructor(private readonly connection: Connection) {}

  /** Whether the next request should ask which nodes lead the partitions. */
  get stale(): boolean {
    return performance.now() >= this.refreshAt;
  }

  addressFor(lane: Routed): string {
    if (this.addressOfNode.size > 1 && lane.repo !== "") {
      if (lane.layout !== this.layout) {
        lane.layout = this.layout;
        lane.partition = Number((xxhash64(toBytes(lane.repo), this.seed) * BigInt(this.leaders.length)) >> 64n);
      }
      const leader = this.addressOfNode.get(this.leaders[lane.partition]?.nodeId ?? "");
      if (leader !== undefined) return leader;
    }
    const { address, nodes } = this.connection;
    return this.targets.get(address)?.nodeId || nodes.at(address).inOrder ? address : (this.addressOfNode.values().next().value ?? address);
  }

  /** Records the partitions' leaders, as reported by the node at `address`. */
  learn(address: string, routes: Routes): void {
    // Trust a new cluster id only from a configured address. Behind a NAT, a discovered address may lead to another cluster.
    const given = this.connection.settings.addresses.includes(address);
    if (routes.clusterId !== this.clusterId && !given) {
      this.failed(address);
      return;
    }
    this.refreshAt = performance.now() + REFRESH_MS;
    this.mergeLeaders(routes);
    this.identify(address, routes.nodeId);
    this.connection.add(address);
    this.advertised = routes.nodes.flatMap((node) => (this.addressOfNode.has(node.id) ? [] : (this.connection.advertised(node.http, address) ?? [])));
    if (routes.nodes.length > this.addressOfNode.size) this.probe((target) => target.nodeId === "");
  }

  /** Marks an address as unreachable. The address is not used until it answers a probe, unless no other node is known. */
  failed(address: string): void {
    const target = this.target(address);
    this.identify(address, "");
    target.probeAt = performance.now() + backoffMs(5 + ++target.failures, 0, 30_000);
    this.doubt(address);
    this.version++;
  }

  /** Records that a node could not reach a packet's leader. The node may be cut off from the cluster, so its routes may be outdated. */
  doubt(address: string): void {
    this.refreshAt = 0;
    this.connection.failed(address);
    this.probe((target) => target !== this.targets.get(address));
  }

  /** For each partition, keeps the leader that has the higher term, because a node may report outdated leaders. */
  private mergeLeaders(routes: Routes): void {
    const layout = `${routes.clusterId} ${routes.hashSeed} ${routes.partitions.length}`;
    if (layout !== this.layout) {
      [this.layout, this.clusterId, this.seed] = [layout, routes.clusterId, routes.hashSeed];
      this.leaders = routes.partitions.map(() => ({ nodeId: "", term: -1 }));
    }
    routes.partitions.forEach(({ leader, term }, partition) => {
      const nodeId = routes.nodes[leader - 1]?.id;
      if (nodeId === undefined || term <= this.leaders[partition]!.term) return;
      this.leaders[partition] = { nodeId, term };
      this.version++;
    });
  }

  private identify(address: string, nodeId: string): void {
    const target = this.target(address);
    if (target.nodeId === nodeId) return;
    target.nodeId = nodeId;
    if (nodeId) target.failures = 0;
    this.addressOfNode.clear();
    for (const [known, { nodeId: id }] of this.targets) if (id) this.addressOfNode.set(id, known);
    this.version++;
  }

  /** Asks the selected addresses for their node ids and the partitions' leaders, by sending each a request without packets. */
  private probe(select: (target: Target) => boolean): void {
    for (const address of new Set([...this.connection.addresses, ...this.advertised])) {
      const target = this.target(address);
      const isBack = target.nodeId === "" && target.probeAt < Infinity && this.connection.nodes.at(address).inOrder;
      if (isBack) target.probeAt = Math.min(target.probeAt, performance.now() + REFRESH_MS);
      if (!select(target) || performance.now() < target.probeAt) continue;
      target.probeAt = Infinity;
      this.connection
        .send(address, PROBE)
        .then((body) => {
          const { routes } = readAnswer(body, []);
          target.probeAt = performance.now() + PROBE_INTERVAL_MS;
          if (routes) this.learn(address, routes);
        })
        .catch(() => {
          this.identify(address, "");
          target.probeAt = performance.now() + backoffMs(5 + ++target.failures, 0, 30_000);
        });
    }
  }

  private target(address: string): Target {
    let target = this.targets.get(address);
    if (!target) this.targets.set(address, (target = { nodeId: "", failures: 0, probeAt: 0 }));
    return target;
  }
}
