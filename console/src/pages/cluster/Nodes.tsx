import { ActionButton, ActionDialog } from "../../components/Action";
import { Badge, Meter } from "../../components/Figures";
import { Card } from "../../components/Page";
import { Notice } from "../../components/States";
import { Table } from "../../components/Table";
import { Text } from "../../components/Text";
import { bytes, count, duration, plural, sentence } from "../../lib/format";
import { visible } from "../../lib/visible";
import { drainNode, removeNode, type Cluster, type ClusterNode } from "../../services/cluster";
import { can, viewer } from "../../services/session";
import { atLeast } from "../groups/Counts";
import { diskTone, handleOf, maxClockOffsetMs, nodeTone, partitionsOn, votersWithout } from "./health";

interface NodeProps {
  cluster: Cluster;
  node: ClusterNode;
}

export function Nodes({ cluster, marked, full }: { cluster: Cluster; marked: string; full: boolean }) {
  const exposed = cluster.nodes.filter(({ insecure }) => insecure?.length);
  return (
    <Card title="Nodes">
      <Table
        label="Nodes"
        rows={cluster.nodes.toSorted((a, b) => a.zone.localeCompare(b.zone) || a.name.localeCompare(b.name, "en", { numeric: true }))}
        rowKey={(node) => node.id}
        current={(node) => node.name === marked}
        columns={[
          { title: "Node", kind: "name", cell: (node) => <Name node={node} /> },
          { title: "State", cell: (node) => <State cluster={cluster} node={node} /> },
          full && { title: "Zone", cell: (node) => <Text>{node.zone || "–"}</Text> },
          full && { title: "Version", cell: (node) => <Text>{node.version}</Text> },
          { title: "Leads", kind: "number", cell: (node) => count(node.leaders) },
          {
            title: "Replicas",
            kind: "number",
            cell: (node) =>
              atLeast(
                partitionsOn(cluster, node),
                count,
                cluster.partitions.some(({ voters }) => voters.length === 0),
              ),
          },
          full && { title: "Clock", kind: "number", cell: (node) => <Clock offsetMs={node.clock_offset_ms} /> },
          full && { title: "Disk", kind: "number", cell: (node) => <Disk node={node} /> },
          cluster.nodes.length > 1 &&
            can("DrainNode") && { title: "Actions", kind: "actions", cell: (node) => <Actions cluster={cluster} node={node} /> },
        ]}
      />
      {exposed.length > 0 && (
        <details>
          <summary>Open without TLS or without a key, on {plural(exposed.length, "node")}</summary>
          {exposed.map(({ name, insecure = [] }) => (
            <p>
              <Text>{`${name}: ${insecure.join("; ")}`}</Text>
            </p>
          ))}
        </details>
      )}
    </Card>
  );
}

function Name({ node }: { node: ClusterNode }) {
  return (
    <>
      <Text cut>{node.name}</Text>
      <div class="hint">
        <Text>{node.addresses.http || node.addresses.grpc}</Text>
        {node.name === viewer()?.node && " · serves this page"}
      </div>
    </>
  );
}

function State({ cluster, node }: NodeProps) {
  if (node.state.includes(" ")) {
    return (
      <span class="toned danger">
        <Text>{node.state}</Text>
      </span>
    );
  }
  const drained = node.state === "draining" && node.drain_requested && partitionsOn(cluster, node) === 0;
  return <Badge tone={nodeTone(node)}>{drained ? "drained" : node.state}</Badge>;
}

function Clock({ offsetMs }: { offsetMs: number | undefined }) {
  if (offsetMs === undefined) return <span class="muted">–</span>;
  const text = Math.abs(offsetMs) < 1 ? "in step" : `${duration(Math.round(offsetMs))} ${offsetMs > 0 ? "ahead" : "behind"}`;
  return <span class={Math.abs(offsetMs) > maxClockOffsetMs ? "toned danger" : undefined}>{text}</span>;
}

function Disk({ node }: { node: ClusterNode }) {
  if (!node.disk) return <span class="muted">–</span>;
  const { free_bytes: free, size_bytes: size } = node.disk;
  const tone = diskTone(node);
  const text = <span class={tone === "neutral" ? undefined : `toned ${tone}`}>{bytes(free)} free</span>;
  if (Number(size) === 0) return text;
  return (
    <Meter share={1 - Number(free) / Number(size)} tone={tone}>
      {text} <span class="muted">of {bytes(size)}</span>
    </Meter>
  );
}

function Actions(props: NodeProps) {
  const { name, drain_requested } = props.node;
  const drain = drain_requested ? "Undo drain" : "Drain";
  return (
    <>
      <ActionButton allowed={can("DrainNode")} look="quiet" label={`${drain} ${name}`} dialog={() => <DrainDialog {...props} />}>
        {drain}
      </ActionButton>
      <ActionButton allowed={can("RemoveNode")} look="quiet" label={`Remove ${name}`} dialog={() => <RemoveDialog {...props} />}>
        Remove
      </ActionButton>
    </>
  );
}

function DrainDialog({ cluster, node }: NodeProps) {
  const undo = node.drain_requested ?? false;
  return (
    <ActionDialog
      title={<Text>{undo ? `Undo the drain of ${node.name}` : `Drain ${node.name}`}</Text>}
      confirm={undo ? "Undo drain" : "Drain"}
      command={{ verb: "drain", args: [handleOf(cluster, node)], flags: { undo: undo || undefined }, namespace: false }}
      run={() => drainNode(node.id, undo)}
      done={() => (undo ? `${node.name} takes replicas again.` : `${node.name} is draining.`)}
    >
      {undo ? (
        <p>The node gets its share of the replicas again.</p>
      ) : (
        <>
          <p>
            The node hands over its leaderships, and then its {plural(partitionsOn(cluster, node), "replica")}. Once it is drained, stop and
            remove it. A node that you only want to restart needs no drain.
          </p>
          <FewerVoters cluster={cluster} node={node} />
          <ZoneWarning node={node} />
        </>
      )}
    </ActionDialog>
  );
}

function RemoveDialog({ cluster, node }: NodeProps) {
  const held = partitionsOn(cluster, node);
  const undrained = node.state !== "down" && held > 0;
  return (
    <ActionDialog
      title={<Text>{`Remove ${node.name}`}</Text>}
      confirm="Remove"
      danger
      typeToConfirm={node.name}
      command={{ verb: "remove", args: [handleOf(cluster, node)], flags: { yes: undrained || undefined }, namespace: false }}
      run={() => removeNode(node.id)}
      done={() => `${node.name} is removed.`}
    >
      <p>The node leaves the cluster for good, and exits if it runs. To join again, it needs an empty data folder.</p>
      {undrained && (
        <Notice tone="warning">It is running and holds {plural(held, "replica")}. Drain it first, so that no copy is lost.</Notice>
      )}
      {held > 0 && <FewerVoters cluster={cluster} node={node} />}
      <ZoneWarning node={node} />
      {node.name === viewer()?.node && <Notice>{visible(node.name)} serves this page. Continue in the console of another node.</Notice>}
    </ActionDialog>
  );
}

function FewerVoters({ cluster, node }: NodeProps) {
  const voters = votersWithout(cluster, node);
  if (voters === undefined) return null;
  return (
    <Notice tone="warning">
      Without this node, each partition has only {plural(voters, "durable copy", "durable copies")}. To avoid that, add another node first.
    </Notice>
  );
}

function ZoneWarning({ node }: { node: ClusterNode }) {
  if (!node.zone_warning) return null;
  return (
    <Notice tone="warning">
      <Text>{sentence(node.zone_warning)}</Text>
    </Notice>
  );
}
