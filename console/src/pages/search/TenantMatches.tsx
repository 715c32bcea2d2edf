import { Card } from "../../components/Page";
import { Table } from "../../components/Table";
import { Text } from "../../components/Text";
import { count } from "../../lib/format";
import type { TenantInGroup } from "../../services/tenants";
import { atLeast } from "../groups/Counts";
import { TenantLink } from "../tenants/TenantLink";

/** Shows one row for each tenant. Its link opens the group in which most of the tenant's packets wait. */
export function TenantMatches({ found }: { found: TenantInGroup[] }) {
  const busiestFirst = found.toSorted((a, b) => Number(b.tenant.waiting) - Number(a.tenant.waiting));
  const rows = [...new Set(busiestFirst.map(({ tenant }) => tenant.name))].map((name) => {
    const own = busiestFirst.filter(({ tenant }) => tenant.name === name);
    const waiting = own.reduce((sum, { tenant }) => sum + Number(tenant.waiting), 0);
    return { name, groups: own.map(({ group }) => group), waiting, capped: own.some(({ capped }) => capped) };
  });
  if (rows.length === 0) return null;
  return (
    <Card title="Tenants">
      <Table
        label="Tenants"
        rows={rows}
        rowKey={({ name }) => name}
        columns={[
          { title: "Tenant", kind: "name", cell: ({ name, groups }) => <TenantLink group={groups[0]!} name={name} /> },
          { title: "Groups", kind: "prose", cell: ({ groups }) => <Text>{groups.join(", ")}</Text> },
          { title: "Waiting", kind: "number", cell: ({ waiting, capped }) => atLeast(waiting, count, capped) },
        ]}
      />
    </Card>
  );
}
