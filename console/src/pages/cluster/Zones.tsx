import { Badge } from "../../components/Figures";
import { Card } from "../../components/Page";
import { Notice } from "../../components/States";
import { Table } from "../../components/Table";
import { Text } from "../../components/Text";
import { count, sentence } from "../../lib/format";
import type { Cluster, Zone } from "../../services/cluster";

/** Shows the zones, and the node's verdict on whether the cluster survives the loss of a zone. */
export function Zones({ cluster: { zones = [], preferred_zones: preferred = [], zone_survival: verdict } }: { cluster: Cluster }) {
  if (!verdict) return null;
  // Do not warn about a cluster with a single zone, because it is not expected to survive the loss of that zone.
  const atRisk = !verdict.survives && zones.filter(({ name }) => name).length > 1;
  const text = <Text>{sentence(`the cluster ${verdict.reason}`)}</Text>;
  return (
    <Card title="Zones">
      {atRisk ? <Notice tone="warning">{text}</Notice> : <p>{text}</p>}
      <Table
        label="Zones"
        rows={zones}
        rowKey={(zone) => zone.name}
        columns={[
          { title: "Zone", kind: "name", cell: (zone) => <Name zone={zone} /> },
          { title: "Nodes", kind: "number", cell: (zone) => count(zone.nodes.length) },
          { title: "Voters", kind: "number", cell: (zone) => count(zone.voters) },
          { title: "Leads", kind: "number", cell: (zone) => count(zone.leaders) },
          { title: "Round trips", kind: "prose", cell: (zone) => <Text>{roundTrips(zone)}</Text> },
          { title: "If it is lost", kind: "prose", cell: (zone) => <Loss zone={zone} atRisk={atRisk} /> },
        ]}
      />
      {preferred.length > 0 && (
        <p class="muted">
          <Text>{`Leaders prefer ${preferred.join(", then ")}.`}</Text>
        </p>
      )}
    </Card>
  );
}

function Name({ zone }: { zone: Zone }) {
  return (
    <>
      {zone.name ? <Text cut>{zone.name}</Text> : <span class="muted">no zone</span>} {zone.drained && <Badge tone="info">drained</Badge>}
    </>
  );
}

function Loss({ zone, atRisk }: { zone: Zone; atRisk: boolean }) {
  return <span class={atRisk && !zone.loss_survived ? "toned warning" : undefined}>{zone.loss_effect}</span>;
}

function roundTrips({ round_trips: trips = [] }: Zone): string {
  return trips.map(({ zone, ms }) => `${zone || "no zone"}: ${ms.toFixed(1)} ms`).join(", ") || "–";
}
