import { usePoll } from "../../api/usePoll";
import { ActionButton } from "../../components/Action";
import { CommandLine } from "../../components/Copy";
import { Filter } from "../../components/Fields";
import { Badge } from "../../components/Figures";
import { Card, Page, Tabs } from "../../components/Page";
import { Unanswered } from "../../components/Progress";
import { Empty, Loaded } from "../../components/States";
import { Table, type Column } from "../../components/Table";
import { Text } from "../../components/Text";
import { count, rate } from "../../lib/format";
import { groupRoute, groupsRoute } from "../../routes/groups";
import type { Params } from "../../routes/route";
import { groupsOnPage, listGroups, type Group } from "../../services/groups";
import { can } from "../../services/session";
import { Age, atLeast, DeadCount, known } from "./Counts";
import { outlookOf, waitingOf } from "./flow";
import { CreateGroupDialog } from "./SettingsForm";

const columns: Column<Group>[] = [
  {
    title: "Group",
    kind: "name",
    cell: ({ name }) => (
      <a href={groupRoute.link({ group: name })}>
        <Text>{name}</Text>
      </a>
    ),
  },
  { title: "Outlook", cell: (group) => <OutlookCell group={group} /> },
  { title: "Waiting", kind: "number", cell: (group) => atLeast(waitingOf(group), count, group.partial) },
  { title: "Oldest", kind: "number", cell: ({ counts, partial }) => <Age partial={partial} since={counts?.oldest_accepted_at} /> },
  { title: "Arriving", kind: "number", cell: ({ flow }) => known(flow?.rates?.arrived, rate) },
  { title: "Done", kind: "number", cell: ({ flow }) => known(flow?.rates?.done, rate) },
  { title: "Failing", kind: "number", cell: ({ flow }) => known(flow?.rates?.failed, rate) },
  { title: "Workers", kind: "number", cell: ({ counts, partial }) => atLeast(counts?.workers, count, partial) },
  { title: "Dead", kind: "number", cell: (group) => <DeadCount group={group} /> },
];

export function GroupsPage({ q, by, offset }: Params<typeof groupsRoute>) {
  const poll = usePoll((signal) => listGroups({ by, contains: q, offset }, signal), [by, q, offset]);
  const order = (label: string, value: typeof by) => ({ label, href: groupsRoute.with({ by: value, offset: 0 }), current: by === value });
  const create = (
    <ActionButton allowed={can("CreateGroup")} look="primary" dialog={() => <CreateGroupDialog />}>
      Create group
    </ActionButton>
  );
  return (
    <Page title="Groups" lead="Who falls behind, and when they will have caught up. Rates are means of the last minute." actions={create}>
      <div class="row">
        <Filter label="Filter by name" value={q} onChange={(text) => groupsRoute.set({ q: text, offset: 0 })} />
        <Tabs small label="Order" tabs={[order("Furthest behind", "behind"), order("By name", "name")]} />
      </div>
      <Loaded poll={poll}>
        {({ groups, total = groups.length, unanswered }) => (
          <>
            <Unanswered names={unanswered} />
            <Card>
              <Table
                label="Groups"
                columns={groups.some(({ counts }) => counts) ? columns : columns.slice(0, 2)}
                rows={groups}
                rowKey={(group) => group.name}
                empty={<NoGroups filtered={q !== "" || offset > 0} />}
              />
            </Card>
            {total > groups.length && groups.length > 0 && <Pages offset={offset} total={total} />}
          </>
        )}
      </Loaded>
    </Page>
  );
}

function OutlookCell({ group }: { group: Group }) {
  const { tone, title, detail } = outlookOf(group);
  return (
    <>
      <Badge tone={tone}>{title}</Badge>
      <p class="hint">{detail}</p>
    </>
  );
}

function NoGroups({ filtered }: { filtered: boolean }) {
  return filtered ? (
    <Empty title="No group matches">
      <a href={groupsRoute.link()}>Show all groups</a>
    </Empty>
  ) : (
    <Empty title="This namespace has no groups yet">
      <p>A group is a set of workers that share the packets. Create one, and start a worker:</p>
      <CommandLine
        command={[
          { verb: "group create", args: ["ci"] },
          { verb: "work", flags: { group: "ci" }, program: "cat" },
        ]}
      />
    </Empty>
  );
}

function Pages({ offset, total }: { offset: number; total: number }) {
  const end = Math.min(offset + groupsOnPage, total);
  return (
    <div class="row pager">
      <span class="muted">
        {count(offset + 1)} to {count(end)} of {count(total)}
      </span>
      {offset > 0 && (
        <a class="button" href={groupsRoute.with({ offset: Math.max(0, offset - groupsOnPage) })}>
          Previous page
        </a>
      )}
      {end < total && (
        <a class="button" href={groupsRoute.with({ offset: end })}>
          Next page
        </a>
      )}
    </div>
  );
}
