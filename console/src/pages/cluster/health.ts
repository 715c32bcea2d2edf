import type { Tone } from "../../components/Figures";
import type { Cluster, ClusterNode, Partition } from "../../services/cluster";

/** Returns the colour for a node's state. The state is either a single keyword or the description of a problem. */
export function nodeTone({ state }: ClusterNode): Tone {
  if (state === "up") return "good";
  return ["starting", "joining", "draining"].includes(state) ? "info" : "danger";
}

export function diskTone({ disk }: ClusterNode): Tone {
  const free = Number(disk?.free_bytes ?? Infinity);
  const reserve = Number(disk?.reserve_bytes ?? 0);
  return free <= reserve ? "danger" : free <= 2 * reserve ? "warning" : "neutral";
}

/** A node may not lead partitions if its clock offset exceeds this limit. */
export const maxClockOffsetMs = 1000;

/** The states of a partition, worst first. */
export const partitionStates = [
  { label: "no leader", tone: "danger" },
  { label: "lacks a copy", tone: "warning" },
  { label: "moving", tone: "info" },
  { label: "healthy", tone: "good" },
] as const;

export function partitionState({ leader, durable_copies, voters, moving }: Partition) {
  return partitionStates[!leader ? 0 : durable_copies < voters.length ? 1 : moving ? 2 : 3];
}

export function worstFirst(partitions: Partition[]): Partition[] {
  const rank = (partition: Partition) => partitionStates.indexOf(partitionState(partition));
  return partitions.toSorted((a, b) => rank(a) - rank(b) || a.id - b.id);
}

/** Counts the partitions that have a replica on the node. The node's own count is not enough, because it is 0 while the node is down. */
export function partitionsOn({ partitions }: Cluster, { id, replicas }: ClusterNode): number {
  const listed = partitions.filter(({ voters, learners }) => voters.includes(id) || learners.includes(id)).length;
  // A partition without a leader lists no replicas, so `listed` may be too low. Then also use the node's own count.
  return partitions.every(({ leader }) => leader) ? listed : Math.max(listed, replicas);
}

/** Returns how many voters (1, 3 or 5) each partition has after the node is removed. Returns undefined if the number does not drop. */
export function votersWithout(cluster: Cluster, node: ClusterNode): number | undefined {
  const staying = cluster.nodes.filter((other) => other.id !== node.id && !other.drain_requested).length;
  const now = Math.max(0, ...cluster.partitions.map(({ voters }) => voters.length));
  return staying > 0 && staying < now ? staying - ((staying + 1) % 2) : undefined;
}

/** Returns the node's identifier for commands: its name if that is unique, and otherwise its id. */
export function handleOf({ nodes }: Cluster, { id, name }: ClusterNode): string {
  return nodes.some((other) => other.name === name && other.id !== id) ? id : name;
}
