import { call, type Schemas } from "../../api/call";
import { usePoll } from "../../api/usePoll";
import { CommandLine } from "../../components/Copy";
import { Card } from "../../components/Page";
import { RepoName } from "../../components/RepoName";
import { Loaded, Notice } from "../../components/States";
import { Table } from "../../components/Table";
import { Text } from "../../components/Text";
import { Time } from "../../components/Time";
import { bytes, plural, sentence } from "../../lib/format";
import { repositoryRoute } from "../../routes/repository";

const maxTimers = 50;
const refreshMs = 5000;

/** Lists the timers that have not fired. Most repositories have none, so the card appears only with the first timer. */
export function Timers({ repo }: { repo: string }) {
  const poll = usePoll((signal) => call("ListTimers", { query: { repo, limit: maxTimers }, signal }), [repo], refreshMs);
  if (!poll.data?.timers.length) return null;
  return (
    <Card title="Timers" hint="Each packet enters the repository when its timer fires.">
      <Loaded poll={poll}>
        {({ timers, cursor }) => (
          <>
            <Table
              label="Timers"
              rows={timers}
              rowKey={(timer) => `${timer.repo_id} ${timer.name}`}
              columns={[
                { title: "Name", kind: "name", cell: (timer) => <Text cut>{timer.name}</Text> },
                { title: "Kind", cell: (timer) => <Text cut>{timer.kind ?? ""}</Text> },
                { title: "Fires", cell: (timer) => <Time at={timer.due_at} expected /> },
                { title: "Size", kind: "number", cell: (timer) => bytes(timer.bytes) },
              ]}
            />
            {cursor && (
              <>
                <p>These are the first {timers.length} by name. This command lists the others too:</p>
                <CommandLine command={[{ verb: "timer list", args: [repo] }]} />
              </>
            )}
          </>
        )}
      </Loaded>
    </Card>
  );
}

/** Shows the packets that the repository's handlers have sent, and that have not reached their targets yet. */
export function WaitingSends({ sends }: { sends: Schemas["WaitingSends"] }) {
  return (
    <Card title="Waiting sends" hint={`${plural(sends.packets, "packet")} for other repositories, ${bytes(sends.bytes)}`}>
      {sends.full && <Notice tone="danger">Too many sends wait. This repository's packets are not delivered until some have left.</Notice>}
      {sends.refused_by && (
        <Notice tone="warning">
          <a href={repositoryRoute.link({ repo: sends.refused_by })}>
            <RepoName repo={sends.refused_by} />
          </a>{" "}
          began to refuse them <Time at={sends.refused_since} />. <Text>{sentence(sends.refusal ?? "")}</Text>
        </Notice>
      )}
    </Card>
  );
}
