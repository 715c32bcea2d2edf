import { usePoll } from "../../api/usePoll";
import { Badge } from "../../components/Figures";
import { Card } from "../../components/Page";
import { Unanswered } from "../../components/Progress";
import { RepoName } from "../../components/RepoName";
import { Empty, Loaded } from "../../components/States";
import { Table, type Column } from "../../components/Table";
import { Text } from "../../components/Text";
import { Time } from "../../components/Time";
import { duration } from "../../lib/format";
import { repositoryRoute } from "../../routes/repository";
import { listSlowPackets, type SlowPacket } from "../../services/slow";

const stages = [
  { title: "Commit", field: "commit_ms", color: "violet" },
  { title: "Wait", field: "wait_ms", color: "amber" },
  { title: "Process", field: "process_ms", color: "blue" },
  { title: "Settle", field: "settle_ms", color: "teal" },
] as const;

const columns: Column<SlowPacket>[] = [
  { title: "Packet", kind: "name", cell: (packet) => <Subject packet={packet} /> },
  { title: "Outcome", cell: ({ outcome }) => <Badge tone={outcome === "done" ? "neutral" : "warning"}>{outcome}</Badge> },
  { title: "Ended", cell: (packet) => <Time at={packet.settled_at} /> },
  ...stages.map(({ title, field, color }): Column<SlowPacket> => ({
    title,
    kind: "number",
    head: (
      <>
        <i class="stage-key" style={{ background: `var(--${color})` }} /> {title}
      </>
    ),
    cell: (packet) => (packet[field] === undefined ? "–" : duration(packet[field])),
  })),
  { title: "Total", kind: "number", cell: (packet) => <Total packet={packet} /> },
];

export function SlowPackets() {
  const poll = usePoll((signal) => listSlowPackets(10, signal), [], 10_000);
  return (
    <Card title="Slowest packets" hint="From arrival to settlement, in the last 15 minutes">
      <Loaded poll={poll}>
        {({ packets, unanswered }) => (
          <>
            <Unanswered what="nodes" names={unanswered} />
            <Table
              label="Slowest packets"
              columns={columns}
              rows={packets}
              rowKey={(packet) => JSON.stringify([packet.namespace, packet.group, packet.repo_id])}
              empty={
                <Empty
                  title={unanswered.length > 0 ? "The nodes that answered know of no slow packet" : "No packet took 100 ms or longer"}
                />
              }
            />
          </>
        )}
      </Loaded>
    </Card>
  );
}

function Subject({ packet: { namespace, group, repo_id, sequence, attempt } }: { packet: SlowPacket }) {
  const details = [`#${sequence}`, group, namespace !== "default" && namespace, attempt > 1 && `attempt ${attempt}`];
  return (
    <>
      <a href={repositoryRoute.link({ repo: repo_id, group, packet: sequence }, namespace)}>
        <RepoName cut repo={repo_id} namespace={namespace} />
      </a>
      <div class="hint">
        <Text cut>{details.filter(Boolean).join(" · ")}</Text>
      </div>
    </>
  );
}

function Total({ packet }: { packet: SlowPacket }) {
  return (
    <span class="meter">
      <b>{duration(packet.total_ms)}</b>
      <span class="meter-track" aria-hidden="true">
        {stages.map(({ field, color }) => (
          <span style={{ width: `${((packet[field] ?? 0) / packet.total_ms) * 100}%`, background: `var(--${color})` }} />
        ))}
      </span>
    </span>
  );
}
