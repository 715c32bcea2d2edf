// Keeps a client in one cluster.
//
// The client begins with the cluster that most of the given addresses have stated by its first request. Each request then names that
// cluster, and the nodes of other clusters refuse it. Such a refusal starts a roll call of all known nodes. If no node of the client's
// cluster answers, the client chooses again. internal/nearby has the same rule for the Go client.
import type { NodeState } from "./nodes.js";

export const CLUSTER_HEADER = "x-waystation-cluster";
/** Behind a load balancer, each new connection may reach another node. */
const ROLL_CALL_TRIES = 8;

/** The answer to a probe. `stated` is the id of the node's cluster. A proxy states none. */
export interface Probed {
  state: NodeState;
  stated: string | undefined;
}

/** Remembers the client's cluster. */
export class Cluster {
  id: string | undefined;
  /** The id that each address has stated last. */
  private readonly stated = new Map<string, string>();
  /** The other clusters that a warning has named. */
  private readonly reported = new Set<string>();
  private calling = false;

  /** `probe` never rejects. */
  constructor(private readonly given: readonly string[], private readonly probe: (address: string) => Promise<Probed>) {}

  /** Records the id that a node has stated. */
  heard(address: string, stated: string | undefined): void {
    if (!stated) return;
    this.stated.set(address, stated);
    this.reportOthers();
  }

  /** Chooses a cluster, unless the client has one. */
  choose(): void {
    if (this.id !== undefined) return;
    this.id = this.commonest();
    this.reportOthers();
  }

  /** Leaves the cluster unless one of its nodes answers. Earlier probes do not count: they may have failed while the client's own network was down. */
  async rollCall(addresses: readonly string[], closed: AbortSignal): Promise<void> {
    if (this.calling) return;
    this.calling = true;
    const present = await Promise.all(addresses.map((address) => this.answers(address)));
    this.calling = false;
    const chosen = this.commonest();
    if (present.includes(true) || closed.aborted || chosen === undefined || chosen === this.id) return;
    console.warn(`waystation: changed from cluster ${this.id} to cluster ${chosen}, because no node of the former answers`);
    this.id = chosen;
  }

  /** Whether a node of the cluster answers, even if it is not ready. */
  private async answers(address: string): Promise<boolean> {
    for (let tries = 0; tries < ROLL_CALL_TRIES; tries++) {
      const { stated } = await this.probe(address);
      if (stated === this.id) return true;
      if (stated) continue;
      this.stated.delete(address);
      break;
    }
    return false;
  }

  /** The id that most of the given addresses have stated. In a tie, the earlier address wins. */
  private commonest(): string | undefined {
    const ids = this.given.flatMap((address) => this.stated.get(address) ?? []);
    const votes = ids.map((id) => ids.filter((other) => other === id).length);
    return ids[votes.indexOf(Math.max(...votes))];
  }

  private reportOthers(): void {
    for (const address of this.given) {
      const other = this.stated.get(address);
      if (this.id === undefined || other === undefined || other === this.id || this.reported.has(other)) continue;
      this.reported.add(other);
      console.warn(`waystation: ${address} belongs to cluster ${other}, but cluster ${this.id} is in use: give the addresses of one cluster only`);
    }
  }
}
