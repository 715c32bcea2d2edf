import { usePoll } from "../../api/usePoll";
import { Badge } from "../../components/Figures";
import { Card } from "../../components/Page";
import { Empty, Loaded } from "../../components/States";
import { Table } from "../../components/Table";
import { Text } from "../../components/Text";
import { count } from "../../lib/format";
import { dateTime } from "../../lib/time";
import { currentNamespace } from "../../routes/location";
import { listAudit, type AuditRecord } from "../../services/audit";
import { ListFilter, ListPager, pageSize, ScopeSwitch, type ListProps } from "./lists";

export function Audit({ q, cluster, cursor }: ListProps) {
  const query = { key_name: q.trim(), all: cluster, cursor, limit: pageSize };
  const poll = usePoll((signal) => listAudit(query, signal), [q, cluster, cursor], Infinity);
  const actions = (
    <>
      <ScopeSwitch cluster={cluster} />
      <ListFilter label="Key's full name" q={q} />
      <button type="button" onClick={poll.refresh}>
        Refresh
      </button>
    </>
  );
  return (
    <Card
      title={`Audit of ${cluster ? "the whole cluster" : currentNamespace()}`}
      hint="Changes, refusals and reads, newest first"
      actions={actions}
    >
      <Loaded poll={poll}>
        {(page) => (
          <>
            <Table
              label="Audit"
              rows={page.records}
              rowKey={(_, index) => index}
              empty={
                <Empty title={page.cursor ? "No records on this page" : "No records"}>
                  <p>
                    {q ? "Write a key of the whole cluster as cluster/NAME." : "Each change appears here, and is kept for up to 90 days."}
                  </p>
                </Empty>
              }
              columns={[
                { title: "Action", kind: "name", cell: (record) => <Action record={record} /> },
                { title: "Time", cell: ({ at }) => <span class="audit-time">{dateTime(Date.parse(at))}</span> },
                { title: "Caller", cell: (record) => <Caller record={record} /> },
                cluster && {
                  title: "Namespace",
                  cell: ({ namespace }) => (namespace ? <Text>{namespace}</Text> : <span class="muted">–</span>),
                },
                { title: "Details", kind: "prose", cell: (record) => <Details record={record} /> },
              ]}
            />
            <ListPager cursor={cursor} next={page.cursor} rows={page.records.length} />
          </>
        )}
      </Loaded>
    </Card>
  );
}

function Action({ record: { action, kind, outcome, count: times } }: { record: AuditRecord }) {
  const failed = outcome?.startsWith("failed");
  return (
    <>
      <Text>{action}</Text> {Number(times) > 1 && <span class="hint">{count(times)} times </span>}
      {(failed || kind !== "change") && <Badge tone={kind === "read" ? "neutral" : "warning"}>{failed ? "failed" : kind}</Badge>}
    </>
  );
}

function Caller({ record: { key, address, node } }: { record: AuditRecord }) {
  return (
    <div class="audit-caller">
      {key ? <Text>{key}</Text> : <span class="muted">no key</span>}
      <div class="hint">
        <Text>{[address, node].filter(Boolean).join(" at ")}</Text>
      </div>
    </div>
  );
}

const foldedLength = 200;

function Details({ record: { detail, outcome } }: { record: AuditRecord }) {
  if (!detail && (!outcome || outcome === "ok")) return null;
  return (
    <>
      {" "}
      {detail.length > foldedLength ? (
        <details class="audit-detail">
          <summary>
            <Text mono>{`${detail.slice(0, foldedLength / 2)}…`}</Text>
          </summary>
          <Text mono>{detail}</Text>
        </details>
      ) : (
        <Text mono>{detail}</Text>
      )}
      {outcome && outcome !== "ok" && (
        <div class="hint">
          <Text>{outcome}</Text>
        </div>
      )}
    </>
  );
}
