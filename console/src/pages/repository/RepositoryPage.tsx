import { useLayoutEffect } from "preact/hooks";
import { call } from "../../api/call";
import { nodeNow } from "../../api/connection";
import { useOnce, usePoll } from "../../api/usePoll";
import { ActionButton } from "../../components/Action";
import { CommandLine } from "../../components/Copy";
import { Card, Page, Tabs } from "../../components/Page";
import { useShownName } from "../../components/RepoName";
import { Empty, Loaded, Notice } from "../../components/States";
import { Text } from "../../components/Text";
import { bytes, count, plural } from "../../lib/format";
import { visible } from "../../lib/visible";
import { groupRoute } from "../../routes/groups";
import { currentNamespace, navigate } from "../../routes/location";
import { repositoryRoute } from "../../routes/repository";
import type { Params } from "../../routes/route";
import { searchRoute } from "../../routes/search";
import type { Repository } from "../../services/repositories";
import { can, unorderedSuffix } from "../../services/session";
import { TenantLink } from "../tenants/TenantLink";
import { tenantOf } from "../tenants/tenants";
import { mostUrgent } from "./causes";
import { LaneView } from "./Lane";
import { RestartDialog, SendDialog } from "./PacketActions";
import { StateCard } from "./State";
import { Timers, WaitingSends } from "./Timers";
import { Unordered } from "./Unordered";
import "./repository.css";

export function RepositoryPage(params: Params<typeof repositoryRoute>) {
  const { repo, group } = params;
  const poll = usePoll((signal) => call("GetRepository", { path: { repo }, query: { group, unordered: true }, signal }), [repo, group]);
  const about = poll.data;
  const title = useShownName(repo);
  const settings = useOnce(
    async (signal) => (group && can("GetGroup", { group }) ? call("GetGroup", { path: { group }, signal }) : undefined),
    [group],
  );
  const tenant = tenantOf(repo.replace(unorderedSuffix, ""), settings.data?.fair_by);
  // A viewer who may not read the group's settings asks for the state anyway.
  const mayHaveState = settings.data?.stateful === true || !can("GetGroup", { group });
  // If the URL names no group, choose the group that has the most urgent problem with this repository.
  const chosen = group ? undefined : mostUrgent(about?.groups ?? [], nodeNow())?.group;
  useLayoutEffect(() => {
    if (chosen) repositoryRoute.set({ group: chosen });
  }, [chosen]);

  const send = (
    <ActionButton allowed={can("Publish", { repo }) && !unorderedSuffix.test(repo)} dialog={() => <SendDialog repo={repo} />}>
      Send a packet
    </ActionButton>
  );
  const empty = (
    <Card>
      <Empty title="This repository has no packets yet">
        <p>
          Its first packet creates it. If you expected packets, check that {currentNamespace()} is the right namespace, or{" "}
          <a href={searchRoute.link({ q: repo })}>search for the name</a>.
        </p>
      </Empty>
    </Card>
  );
  return (
    <Page
      title={title}
      parent={group ? { label: `Group ${group}`, href: groupRoute.link({ group }) } : { label: "Search", href: searchRoute.link() }}
      badges={
        tenant && (
          <span>
            <span class="muted">tenant</span> <TenantLink group={group} name={tenant} />
          </span>
        )
      }
      lead={
        // The empty line keeps the cards in place while the figures are unknown.
        about && !poll.stale
          ? `${plural(about.backlog, "stored packet")}, ${bytes(about.backlog_bytes)} · newest ${count(about.head)} · partition ${about.partition}`
          : "\u00a0"
      }
      actions={send}
    >
      {group && <GroupChoice repo={repo} group={group} />}
      <Loaded poll={poll} missing={group ? undefined : empty}>
        {(loaded) =>
          isEmpty(loaded) ? (
            empty
          ) : (
            <>
              <Troubles repo={repo} group={group} about={loaded} />
              {!chosen && <Unordered repo={repo} about={loaded} />}
              {!chosen && loaded.head !== "0" && <LaneView key={group} {...params} about={loaded} tenant={tenant} />}
            </>
          )
        }
      </Loaded>
      {about?.sends && <WaitingSends sends={about.sends} />}
      {!unorderedSuffix.test(repo) && (
        <>
          {group && mayHaveState && <StateCard repo={repo} group={group} stateful={settings.data?.stateful === true} />}
          {can("ListTimers", { repo }) && <Timers repo={repo} />}
        </>
      )}
    </Page>
  );
}

/** A name that has only unordered packets has no sequence of its own. */
const isEmpty = ({ head, backlog, incomplete, groups }: Repository) =>
  head === "0" && !Number(backlog) && !incomplete && !groups.some(({ unordered }) => unordered);

/** Lets the user choose a group. The list reloads only after an action, because the request is expensive with many groups. */
function GroupChoice({ repo, group }: { repo: string; group: string }) {
  const all = usePoll((signal) => call("GetRepository", { path: { repo }, query: { unordered: true }, signal }), [repo], Infinity);
  const names = all.data?.groups.map((one) => one.group) ?? [group];
  const link = (name: string) => repositoryRoute.with({ group: name, from: "" });
  if (names.length === 1 && names[0] === group) return null;
  if (names.length <= 6) {
    return (
      <Tabs label="Group" tabs={names.map((name) => ({ label: <Text cut>{name}</Text>, href: link(name), current: name === group }))} />
    );
  }
  return (
    <label class="row">
      Group
      <select value={group} onChange={(event) => navigate(link(event.currentTarget.value))}>
        {names.map((name) => (
          <option value={name}>{visible(name)}</option>
        ))}
      </select>
    </label>
  );
}

function Troubles({ repo, group, about }: { repo: string; group: string; about: Repository }) {
  return (
    <>
      {about.parked && (
        <section class="why danger" aria-label="Stopped repository">
          <h2>The repository is stopped</h2>
          <p>Its actor kept failing, so new packets are refused. Read the node's log, and then restart it.</p>
          <div class="row">
            <ActionButton allowed={can("UnparkRepository")} look="primary" dialog={() => <RestartDialog repo={repo} />}>
              Restart
            </ActionButton>
          </div>
        </section>
      )}
      {about.full && <Notice tone="danger">The backlog is full. New packets are refused until the slowest group has caught up.</Notice>}
      {about.groups.length === 0 &&
        (group ? (
          <Notice>This group does not take the repository.</Notice>
        ) : (
          <section class="why neutral" aria-label="Why">
            <h2>No group takes this repository</h2>
            <p>Its packets wait for a group. Create one and start a worker, with your own name and program in place of GROUP and CMD:</p>
            <CommandLine
              command={[
                { verb: "group create", args: ["GROUP"] },
                { verb: "work", flags: { group: "GROUP" }, program: "CMD" },
              ]}
            />
          </section>
        ))}
    </>
  );
}
