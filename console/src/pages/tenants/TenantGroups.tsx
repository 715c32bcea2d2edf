import { Badge } from "../../components/Figures";
import { Card } from "../../components/Page";
import { RepoName } from "../../components/RepoName";
import { Table } from "../../components/Table";
import { Name } from "../../components/Text";
import { count } from "../../lib/format";
import { tenantRoute } from "../../routes/groups";
import { repositoryRoute } from "../../routes/repository";
import type { TenantInGroup } from "../../services/tenants";
import { Age, atLeast } from "../groups/Counts";
import { stateOf } from "./tenants";

/** Shows a tenant's state in each group. A group's link shows that group's limits and actions. */
export function TenantGroups({ all, current }: { all: TenantInGroup[]; current: string }) {
  return (
    <Card
      title="Groups"
      hint="The groups in which the tenant is active. The figures, limits and actions of this page are those of the marked group."
    >
      <Table
        label="Groups"
        rows={all.toSorted((a, b) => a.group.localeCompare(b.group, "en"))}
        rowKey={({ group }) => group}
        current={({ group }) => group === current}
        columns={[
          {
            title: "Group",
            kind: "name",
            cell: ({ group, tenant }) => (
              <a href={tenantRoute.link({ group, tenant: tenant.name })}>
                <Name>{group}</Name>
              </a>
            ),
          },
          { title: "State", cell: ({ tenant }) => <Badge tone={stateOf(tenant).tone}>{stateOf(tenant).label}</Badge> },
          { title: "Waiting", kind: "number", cell: ({ tenant, capped }) => atLeast(tenant.waiting, count, capped) },
          { title: "Running", kind: "number", cell: ({ tenant, capped }) => atLeast(tenant.running, count, capped) },
          { title: "Dead", kind: "number", cell: ({ tenant, capped }) => atLeast(tenant.dead, count, capped) },
        ]}
      />
    </Card>
  );
}

/** Lists a tenant's waiting packets in all groups, oldest first. A row stands for a repository's next packet and those behind it. */
export function WaitingPackets({ all }: { all: TenantInGroup[] }) {
  const rows = all
    .flatMap(({ group, tenant }) => (tenant.waiting_repos ?? []).map((row) => ({ ...row, group })))
    .toSorted((a, b) => Date.parse(a.accepted_at ?? "") - Date.parse(b.accepted_at ?? ""));
  const unlisted =
    all.reduce((sum, { tenant }) => sum + Number(tenant.waiting), 0) - rows.reduce((sum, row) => sum + Number(row.waiting), 0);
  return (
    <Card title="Waiting packets" hint="In all groups, oldest first.">
      <Table
        label="Waiting packets"
        rows={rows}
        rowKey={({ group, repo_id }) => JSON.stringify([group, repo_id])}
        empty={
          <p class="muted">{unlisted || all.some(({ capped }) => capped) ? "The waiting packets are not known." : "No packet waits."}</p>
        }
        columns={[
          {
            title: "Next packet",
            kind: "name",
            cell: ({ repo_id: repo, group, sequence, running }) => (
              <>
                <a href={repositoryRoute.link({ repo, group, packet: sequence })}>
                  <RepoName repo={repo} sequence={sequence} />
                </a>{" "}
                {running && <Badge tone="info">Running</Badge>}
              </>
            ),
          },
          { title: "Group", kind: "prose", cell: ({ group }) => <Name>{group}</Name> },
          {
            title: "Packets behind it",
            kind: "number",
            cell: ({ waiting, running }) => atLeast(Number(waiting) - (running ? 0 : 1), count, false),
          },
          { title: "Age", kind: "number", cell: ({ accepted_at }) => <Age since={accepted_at} /> },
        ]}
      />
      {rows.length > 0 && unlisted > 0 && <p class="muted">Not listed: {count(unlisted)} in other repositories.</p>}
    </Card>
  );
}
