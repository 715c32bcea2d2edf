import { Badge } from "../../components/Figures";
import { Card } from "../../components/Page";
import { Pager, Table } from "../../components/Table";
import { Text } from "../../components/Text";
import { count } from "../../lib/format";
import { clusterRoute } from "../../routes/cluster";
import type { Cluster, Partition } from "../../services/cluster";
import { partitionState, partitionStates, worstFirst } from "./health";

const pageSize = 12;

export function Partitions({ cluster: { nodes, partitions }, from }: { cluster: Cluster; from: string }) {
  const names = new Map(nodes.map(({ id, name }) => [id, name]));
  const named = (ids: string[]) => ids.map((id) => names.get(id) ?? "a removed node").sort();
  const replicas = ({ voters, learners }: Partition) => [...named(voters), ...named(learners).map((name) => `${name} (learner)`)];
  const first = Number(from) > 0 && Number(from) < partitions.length ? Math.floor(Number(from)) : 0;
  const end = Math.min(first + pageSize, partitions.length);
  const paged = partitions.length > pageSize;
  return (
    <Card title="Partitions" hint={paged && `${first + 1} to ${end} of ${count(partitions.length)}, those with problems or moves first`}>
      {paged && <Tiles partitions={partitions} />}
      <Table
        label="Partitions"
        rows={worstFirst(partitions).slice(first, end)}
        rowKey={({ id }) => id}
        columns={[
          { title: "Partition", cell: ({ id }) => id },
          { title: "State", cell: (partition) => <Badge tone={partitionState(partition).tone}>{partitionState(partition).label}</Badge> },
          { title: "Leader", cell: ({ leader }) => <Text>{names.get(leader) ?? "–"}</Text> },
          { title: "Replicas", cell: (partition) => <Text>{replicas(partition).join(", ") || "–"}</Text> },
          partitions.some(({ moving }) => moving) && {
            title: "Move",
            kind: "prose",
            cell: ({ moving }) => moving && <Text>{moving}</Text>,
          },
          {
            title: "Durable copies",
            kind: "number",
            cell: ({ durable_copies, voters }) => (voters.length ? `${durable_copies} of ${voters.length}` : "–"),
          },
        ]}
      />
      <Pager
        cursor={first ? from : ""}
        next={end < partitions.length ? String(end) : ""}
        rows={end - first}
        link={(next) => clusterRoute.with({ from: next })}
      />
    </Card>
  );
}

/** Shows one coloured square for each partition, and a legend with the same information as text. */
function Tiles({ partitions }: { partitions: Partition[] }) {
  const states = partitions.map(partitionState);
  return (
    <>
      <div class="tiles" aria-hidden="true">
        {states.map(({ tone, label }, i) => (
          <i class={tone} title={`Partition ${partitions[i]!.id}: ${label}`} />
        ))}
      </div>
      <div class="row">
        {partitionStates.map((state) => {
          const total = states.filter((other) => other === state).length;
          return total > 0 && <Badge tone={state.tone}>{`${state.label}: ${count(total)}`}</Badge>;
        })}
      </div>
    </>
  );
}
