import { Card } from "../../components/Page";
import { Notice } from "../../components/States";
import { Table } from "../../components/Table";
import { Text } from "../../components/Text";
import { bytes, count } from "../../lib/format";
import type { Cluster } from "../../services/cluster";

/** Shows how far a doubling of the partitions is. */
export function Doubling({ doubling }: { doubling: NonNullable<Cluster["doubling"]> }) {
  const { state, partitions, target = 0, splitting, waiting_for = "", nodes = [] } = doubling;
  const reached = `${count(partitions)} of ${count(target)} partitions`;
  if (state === "stopped") {
    return (
      <Notice>
        The doubling was stopped at {reached}. <code>waystation partitions double</code> completes it.
      </Notice>
    );
  }
  if (state !== "running") return null;
  return (
    <Card title="Doubling" hint={reached}>
      <div class="row">
        <progress aria-label="Partitions that are split" value={(2 * partitions) / target - 1} />
        <span>
          The split of partition {splitting} waits for <Text>{waiting_for}</Text>.
        </span>
      </div>
      {nodes.length > 0 && (
        <Table
          label="Progress of the split"
          rows={nodes}
          rowKey={({ node }) => node}
          columns={[
            { title: "Node", cell: ({ node }) => <Text>{node}</Text> },
            { title: "State", cell: (node) => node.state },
            { title: "Copied", kind: "number", cell: (node) => `${bytes(node.copied_bytes)} of ${bytes(node.total_bytes)}` },
            nodes.some(({ problem }) => problem) && {
              title: "Problem",
              kind: "prose",
              cell: ({ problem }) => problem && <Text>{problem}</Text>,
            },
          ]}
        />
      )}
    </Card>
  );
}
