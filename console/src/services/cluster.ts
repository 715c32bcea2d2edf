import { call, type Schemas } from "../api/call";

export type Cluster = Schemas["DescribeClusterResponse"];
export type ClusterNode = Schemas["Node"];
export type Partition = Schemas["Partition"];
export type Zone = Schemas["Zone"];

/** This call is expensive because it queries every node, so only the Cluster page uses it. */
export function describeCluster(signal: AbortSignal) {
  return call("DescribeCluster", { signal, namespace: "" });
}

export function drainNode(node: string, undo: boolean) {
  return call("DrainNode", { path: { node }, body: { undo }, namespace: "" });
}

export function removeNode(node: string) {
  return call("RemoveNode", { path: { node }, namespace: "" });
}
