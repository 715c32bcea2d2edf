import { useLayoutEffect } from "preact/hooks";
import type { Query } from "../../api/call";
import { useOnce } from "../../api/usePoll";
import { useSteps, type Steps } from "../../api/useSteps";
import { CommandLine } from "../../components/Copy";
import { Card } from "../../components/Page";
import { Progress, Unanswered } from "../../components/Progress";
import { RepoName } from "../../components/RepoName";
import { Empty, Loaded } from "../../components/States";
import { Table } from "../../components/Table";
import { count, plural } from "../../lib/format";
import { currentNamespace, navigate } from "../../routes/location";
import { repositoryRoute } from "../../routes/repository";
import { matchesAtOnce, repositoriesStep, type FoundRepositories } from "../../services/search";
import { can } from "../../services/session";
import { searchTenants } from "../../services/tenants";
import { known } from "../groups/Counts";
import { TenantMatches } from "./TenantMatches";

const nothing: FoundRepositories = { repos: [], unanswered: [], steps: 0 };

function useRepositories(query: Query<"SearchRepositories"> | false) {
  const enough = (now: FoundRepositories, before: FoundRepositories) => now.repos.length - before.repos.length >= matchesAtOnce;
  return useSteps(nothing, query ? repositoriesStep(query) : () => Promise.resolve([nothing, ""]), [], enough);
}

const maxIdBytes = 256;

/** Searches tenants, repository names and packet ids in parallel. If the query is empty, it lists the repositories. */
export function RepositoryMatches({ q }: { q: string }) {
  const names = useRepositories({ contains: q });
  const ids = useRepositories(q !== "" && can("LookupPacket") && new Blob([q]).size <= maxIdBytes && { packet_id: q });
  const tenants = useOnce(async (signal) => (q && can("ListTenants") ? searchTenants(q, signal) : []), []);
  const complete = tenants.data && [names, ids].every(({ state, value }) => state === "finished" && value.unanswered.length === 0);
  const found = names.value.repos.length + ids.value.repos.length + (tenants.data?.length ?? 0);
  const only = complete && found === 1 ? ids.value.repos[0] : undefined;
  useLayoutEffect(() => {
    if (only) navigate(repositoryRoute.link({ repo: only.repo_id, packet: only.sequence }), { replace: true });
  }, [only]);

  if (complete && found === 0) return <Card>{q ? <NoMatch q={q} /> : <NoRepositories />}</Card>;
  return (
    <>
      <Loaded poll={tenants}>{(list) => <TenantMatches found={list} />}</Loaded>
      <Matches title={q ? "Repositories with this in their name" : "Repositories"} steps={names} />
      <Matches title="Packets with this id" steps={ids} />
    </>
  );
}

function Matches({ title, steps }: { title: string; steps: Steps<FoundRepositories> }) {
  const { repos, unanswered } = steps.value;
  if (steps.state === "finished" && repos.length + unanswered.length === 0) return null;
  return (
    <Card title={title}>
      <Unanswered names={unanswered} />
      {repos.length > 0 && (
        <Table
          label={title}
          rows={repos}
          rowKey={({ repo_id }) => repo_id}
          columns={[
            {
              title: "Repository",
              kind: "name",
              cell: ({ repo_id, sequence }) => (
                <a href={repositoryRoute.link({ repo: repo_id, packet: sequence })}>
                  <RepoName repo={repo_id} sequence={sequence} />
                </a>
              ),
            },
            { title: "Stored packets", kind: "number", cell: ({ backlog }) => known(backlog, count) },
            { title: "Newest sequence", kind: "number", cell: ({ head }) => count(head) },
          ]}
        />
      )}
      <Progress steps={steps}>
        {count(repos.length)} found{unanswered.length > 0 && " in the partitions that answered"}
        {steps.state !== "finished" && ` so far, in ${plural(steps.value.steps, "step")}`}
      </Progress>
    </Card>
  );
}

function NoMatch({ q }: { q: string }) {
  return (
    <Empty title={`Nothing matches in the namespace ${currentNamespace()}`}>
      {/^#?\d+$/.test(q) && <p>Each repository counts its own sequences, so name it too, as in acme/api#{q.replace("#", "")}.</p>}
      <p>An id is found while its packet waits, or within the dedup window. To search for older ids or for text, name the repository.</p>
    </Empty>
  );
}

function NoRepositories() {
  return (
    <Empty title="This namespace has no repositories yet">
      <p>A repository's first packet creates it:</p>
      <CommandLine command={{ verb: "send", flags: { repo: "acme/api" }, input: "hello" }} />
    </Empty>
  );
}
