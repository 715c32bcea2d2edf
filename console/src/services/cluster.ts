import { call, type Schemas } from "../api/call";

export type Cluster = Schemas["DescribeClusterResponse"];
export type ClusterNode = Schemas["Node"];
export type Partition = Schemas["Partition"];
export type Zone = Schemas["Zone"];

/** This call is expensive because it queries every node, so only the Cluster page uses it. */
export async function describeCluster(signal: AbortSignal): Promise<Cluster> {
  const cluster = await call("DescribeCluster", { signal, namespace: "" });
  // In the middle of a doubling, a partition that is not split yet is listed twice.
  return { ...cluster, partitions: cluster.partitions.filter(({ id }, i, all) => id !== all[i - 1]?.id) };
}

export function drainNode(node: string, undo: boolean) {
  return call("DrainNode", { path: { node }, body: { undo }, namespace: "" });
}

export function removeNode(node: string) {
  return call("RemoveNode", { path: { node }, namespace: "" });
}
