import { useState } from "preact/hooks";
import { call, type Schemas } from "../../api/call";
import { usePoll } from "../../api/usePoll";
import { Card } from "../../components/Page";
import { Unanswered } from "../../components/Progress";
import { RepoName } from "../../components/RepoName";
import { Loaded, Notice } from "../../components/States";
import { Table } from "../../components/Table";
import { Name } from "../../components/Text";
import { count } from "../../lib/format";
import { visible } from "../../lib/visible";
import { repositoryRoute } from "../../routes/repository";
import type { Group } from "../../services/groups";
import { can } from "../../services/session";
import { shownName } from "../../services/unordered";
import { TenantLink } from "../tenants/TenantLink";
import { inSteadyOrder } from "../tenants/tenants";
import { Age, atLeast } from "./Counts";

interface Props {
  group: Group;
  activity: Schemas["GetGroupActivityResponse"];
}

const firstRows = 10;

/** Shows the packets that the group's workers hold now, and the tenants that use and wait most. */
export function Activity({ group }: { group: Group }) {
  const poll = usePoll((signal) => call("GetGroupActivity", { path: { group: group.name }, signal }), [group.name], 3000);
  return (
    <>
      <Card steady title="Running now" hint="The packets that workers hold, longest first.">
        <Loaded poll={poll}>{(activity) => <Running group={group} activity={activity} />}</Loaded>
      </Card>
      {group.fair_by && (
        <Card steady title="Tenants" hint="The tenants with the most running packets, and those with the most waiting repositories.">
          <Loaded poll={poll}>{(activity) => <Tenants group={group} activity={activity} />}</Loaded>
        </Card>
      )}
    </>
  );
}

function Running({ group: { name: group, fair_by }, activity: { running, running_count, capped, unanswered = [] } }: Props) {
  const [all, setAll] = useState(false);
  const rows = all ? running : running.slice(0, firstRows);
  const partial = unanswered.length > 0;
  return (
    <>
      <Unanswered names={unanswered} />
      {capped && <Notice>The group is too busy to read all of it, so packets that have run for longer may be missing.</Notice>}
      <Table
        label="Running now"
        rows={rows}
        rowKey={(row) => `${row.repo_id}#${row.sequence}`}
        empty={<p class="muted">{partial || capped ? "The running packets are not known." : "No worker holds a packet."}</p>}
        columns={[
          {
            title: "Repository",
            kind: "name",
            cell: ({ repo_id: repo, sequence }) => (
              <a href={repositoryRoute.link({ repo, group, packet: sequence })}>
                <RepoName repo={repo} />
              </a>
            ),
          },
          { title: "Packet", kind: "number", cell: ({ sequence }) => sequence },
          Boolean(fair_by) && { title: "Tenant", kind: "prose", cell: ({ tenant }) => <TenantLink group={group} name={tenant} /> },
          { title: "Worker", kind: "prose", cell: ({ worker }) => <Name>{worker}</Name> },
          { title: "Running for", kind: "number", cell: ({ since }) => <Age since={since} /> },
          {
            title: "Output",
            kind: "actions",
            cell: ({ repo_id: repo, sequence }) =>
              can("ReadOutput", { repo }) && (
                <a
                  class="button quiet"
                  href={repositoryRoute.link({ repo, group, packet: sequence, tab: "output" })}
                  aria-label={`Live output of ${visible(shownName(repo))}`}
                >
                  Live output
                </a>
              ),
          },
        ]}
      />
      {rows.length > 0 && Number(running_count) > rows.length && (
        <p class="muted">
          These are {count(rows.length)} of {atLeast(running_count, count, partial)}.{" "}
          {rows.length < running.length && (
            <button type="button" class="link" onClick={() => setAll(true)}>
              Show {count(running.length)}
            </button>
          )}
        </p>
      )}
    </>
  );
}

function Tenants({ group, activity: { tenants, capped, unanswered = [] } }: Props) {
  const partial = capped || unanswered.length > 0;
  return (
    <>
      {partial && <p class="muted">Not all repositories were counted, so tenants may be missing.</p>}
      <Table
        label="Tenants"
        rows={inSteadyOrder(tenants)}
        rowKey={({ name }) => name}
        empty={<p class="muted">{partial ? "The tenants are not known." : "No tenant has running or waiting packets."}</p>}
        columns={[
          { title: "Tenant", kind: "name", cell: ({ name }) => <TenantLink group={group.name} name={name} /> },
          { title: "Weight", kind: "number", cell: ({ weight }) => count(weight) },
          { title: "Running", kind: "number", cell: ({ running }) => atLeast(running, count, partial) },
          { title: "Waiting repositories", kind: "number", cell: ({ waiting }) => atLeast(waiting, count, partial) },
        ]}
      />
    </>
  );
}
