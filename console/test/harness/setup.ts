// Cluster set-ups for the tests. Use production(), unless the test is about another set-up.
import type { TestContext } from "node:test";
import { startCluster, startNode, type NodeOptions, type TestNode } from "./node";

const traceUrl = "https://traces.example/trace/{trace_id}";
export const secured: NodeOptions = { keys: "required", tls: true, args: ["--partitions", "3", "--trace-url", traceUrl] };

let shared: Promise<[TestNode, ...TestNode[]]> | undefined;
let tests = 0;

/**
 * Creates a new namespace in the shared cluster, and returns one of the cluster's three nodes. The cluster uses keys and TLS, and has
 * been restarted. Only one test uses the cluster at a time. A test need not restart the nodes that it kills.
 */
export async function production(): Promise<TestNode> {
  const [node] = await (shared ??= startCluster(3, secured).then(async (nodes) => {
    await Promise.all(nodes.map((one) => one.kill()));
    nodes[0].shared = true;
    return nodes;
  }));
  await revive(node);
  node.namespace = "";
  // Delete the namespaces of earlier tests, so that the overview does not show their findings.
  const { namespaces } = await node.api<{ namespaces: { name: string }[] }>("GET", "/v1/namespaces");
  await Promise.all(namespaces.filter(({ name }) => name !== "default").map(({ name }) => node.api("DELETE", `/v1/namespaces/${name}`)));
  const name = `test-${++tests}`;
  await node.api("POST", "/v1/namespaces", { name });
  node.namespace = name;
  return node;
}

/** Restarts each node of the cluster that is down, and waits until all partitions have their replicas. */
export async function revive(node: TestNode): Promise<void> {
  const down = [node, ...node.peers].filter(({ running }) => !running);
  if (down.length === 0) return;
  await Promise.all(down.map((one) => one.start()));
  await node.cli("status", "--wait", "120s", "--copies", "3", "--safe-to-update");
}

/** Starts a node without TLS for a single test. The test uses the default namespace. */
export async function singleNode(t: TestContext, options?: NodeOptions): Promise<TestNode> {
  const node = await startNode(options);
  t.after(() => node.kill());
  return node;
}
