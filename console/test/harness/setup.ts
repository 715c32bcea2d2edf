// The set-ups of the tests. A test uses production, unless it is about another set-up.
import type { TestContext } from "node:test";
import { startCluster, startNode, type NodeOptions, type TestNode } from "./node";

export const secured: NodeOptions = { keys: "required", tls: true, args: ["--partitions", "3"] };

let shared: Promise<[TestNode, ...TestNode[]]> | undefined;
let tests = 0;

/**
 * Returns one of three nodes with keys and TLS, which have been restarted, and gives it a new namespace.
 * The tests share these nodes, one test after the other. A test may leave nodes down.
 */
export async function production(): Promise<TestNode> {
  const [node] = await (shared ??= startCluster(3, secured).then(async (nodes) => {
    await Promise.all(nodes.map((one) => one.kill()));
    return nodes;
  }));
  await revive(node);
  node.namespace = "";
  // The overview would show the findings of earlier tests.
  const { namespaces } = await node.api<{ namespaces: { name: string }[] }>("GET", "/v1/namespaces");
  await Promise.all(namespaces.filter(({ name }) => name !== "default").map(({ name }) => node.api("DELETE", `/v1/namespaces/${name}`)));
  const name = `test-${++tests}`;
  await node.api("POST", "/v1/namespaces", { name });
  node.namespace = name;
  return node;
}

/** Starts those nodes of a cluster that are down, and waits until the partitions have their copies. */
export async function revive(node: TestNode): Promise<void> {
  const down = [node, ...node.peers].filter(({ running }) => !running);
  if (down.length === 0) return;
  await Promise.all(down.map((one) => one.start()));
  await node.cli("status", "--wait", "120s", "--copies", "3", "--safe-to-update");
}

/** Starts a node without TLS for one test, which uses the namespace default. */
export async function singleNode(t: TestContext, options?: NodeOptions): Promise<TestNode> {
  const node = await startNode(options);
  t.after(() => node.kill());
  return node;
}
