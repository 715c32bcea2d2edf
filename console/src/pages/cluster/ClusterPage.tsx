import "./cluster.css";
import { usePoll } from "../../api/usePoll";
import { Figure, Figures } from "../../components/Figures";
import { Card, Page } from "../../components/Page";
import { Empty, Loaded, Notice } from "../../components/States";
import { Text } from "../../components/Text";
import { Time } from "../../components/Time";
import { count, plural, sentence } from "../../lib/format";
import type { clusterRoute } from "../../routes/cluster";
import type { Params } from "../../routes/route";
import { describeCluster, type Cluster } from "../../services/cluster";
import { viewer } from "../../services/session";
import { Doubling } from "./Doubling";
import { Nodes } from "./Nodes";
import { Partitions } from "./Partitions";
import { Zones } from "./Zones";

export function ClusterPage({ node, from }: Params<typeof clusterRoute>) {
  const poll = usePoll(describeCluster, [], 5000);
  // The node hides most details of the cluster from a key that is limited to a namespace.
  const full = !viewer()?.namespace;
  return (
    <Page title="Cluster" lead={!full && "A key of the whole cluster also sees zones, disks, clocks, versions and moves."}>
      <Loaded poll={poll}>
        {(cluster) => (
          <>
            <Summary cluster={cluster} full={full} />
            {cluster.moving && (
              <Notice>
                The cluster's own records are moving: <Text>{cluster.moving}</Text>
              </Notice>
            )}
            {cluster.doubling && <Doubling doubling={cluster.doubling} />}
            <Nodes cluster={cluster} marked={node} full={full} />
            <Zones cluster={cluster} />
            <Partitions cluster={cluster} from={from} />
            {full && <History cluster={cluster} />}
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Summary({
  cluster: { nodes, partitions, update, feature_level, supported_feature_level },
  full,
}: {
  cluster: Cluster;
  full: boolean;
}) {
  const up = nodes.filter(({ state }) => state !== "down").length;
  const zones = new Set(nodes.map(({ zone }) => zone).filter(Boolean)).size;
  const versions = new Set(nodes.map(({ version }) => version).filter(Boolean));
  const leaderless = partitions.filter(({ leader }) => !leader).length;
  const moving = partitions.filter((partition) => partition.moving).length;
  const copies = Math.min(...partitions.map(({ durable_copies }) => durable_copies));
  const lacking = partitions.some(({ durable_copies, voters }) => durable_copies < voters.length);
  const upgrade = (supported_feature_level ?? 0) > (feature_level ?? 0) ? `, ${supported_feature_level ?? 0} is possible` : "";
  return (
    <Figures>
      <Figure
        label="Nodes up"
        tone={up < nodes.length ? "warning" : "neutral"}
        hint={full && (zones ? `in ${plural(zones, "zone")}` : "without zones")}
      >
        {up} of {nodes.length}
      </Figure>
      <Figure
        label="Partitions"
        tone={leaderless ? "danger" : "neutral"}
        hint={leaderless ? `${count(leaderless)} without a leader` : moving ? `${count(moving)} moving` : "each has a leader"}
      >
        {count(partitions.length)}
      </Figure>
      <Figure label="Durable copies" tone={copies === 0 ? "danger" : lacking ? "warning" : "neutral"} hint="of the weakest partition">
        {leaderless ? "unknown" : partitions.length > 0 ? copies : "–"}
      </Figure>
      {full && (
        <>
          <Figure label="Version" hint={`feature level ${feature_level ?? 0}${upgrade}`}>
            <Text cut>{versions.size > 1 ? "Mixed" : [...versions].join("")}</Text>
          </Figure>
          <Figure label="Safe to stop a node" hint={<Text>{update.reason}</Text>}>
            {update.safe ? "Yes" : "No"}
          </Figure>
        </>
      )}
    </Figures>
  );
}

function History({ cluster: { events = [], operations = [] } }: { cluster: Cluster }) {
  const incidents = events.map(({ at, name, node, cause, count: times }) => ({
    at,
    text: `${[node, name].filter(Boolean).join(" · ")}${times > 1 ? ` (${times} times)` : ""}: ${cause}`,
  }));
  return (
    <div class="columns">
      <Log title="Incidents" entries={incidents} />
      <Log title="Changes" entries={operations.map(({ at, text }) => ({ at, text: sentence(text) }))} />
    </div>
  );
}

function Log({ title, entries }: { title: string; entries: { at: string; text: string }[] }) {
  return (
    <Card title={title}>
      {entries.length === 0 ? (
        <Empty title={`No recent ${title.toLowerCase()}`} />
      ) : (
        <ol class="log" tabIndex={0} aria-label={`${title}, newest first`}>
          {entries.toReversed().map(({ at, text }) => (
            <li>
              <span class="muted">
                <Time at={at} />
              </span>
              <Text>{text}</Text>
            </li>
          ))}
        </ol>
      )}
    </Card>
  );
}
