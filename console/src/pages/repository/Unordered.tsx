import { Fact, Facts } from "../../components/Figures";
import { Card } from "../../components/Page";
import { RepoName } from "../../components/RepoName";
import { Notice } from "../../components/States";
import { count } from "../../lib/format";
import { deadRoute } from "../../routes/dead";
import { repositoryRoute } from "../../routes/repository";
import type { Repository } from "../../services/repositories";
import { can } from "../../services/session";
import { atLeast } from "../groups/Counts";
import { StatusText } from "./StatusText";

/** Shows the unordered packets that were sent under a name, as one group sees them. */
export function Unordered({ repo, about: { groups, incomplete } }: { repo: string; about: Repository }) {
  const warning = incomplete && (
    <Notice tone="warning">Not all unordered packets were counted, because they are too many or a partition does not answer.</Notice>
  );
  if (!groups[0]?.unordered) return <>{warning}</>;
  const { group } = groups[0];
  const { waiting, running, dead_letters, oldest_repo_id: oldest, status } = groups[0].unordered;
  const dead = atLeast(dead_letters, count, incomplete);
  return (
    <Card steady title="Unordered packets" hint="None of them waits for another.">
      {warning}
      <Facts>
        <Fact label="Waiting">{atLeast(waiting, count, incomplete)}</Fact>
        <Fact label="Running">{atLeast(running, count, incomplete)}</Fact>
        <Fact label="Dead letters">
          {Number(dead_letters) > 0 && can("ListDeadLetters", { repo }) ? <a href={deadRoute.link({ group, repo })}>{dead}</a> : dead}
        </Fact>
        {oldest && (
          <Fact label="Oldest">
            <a href={repositoryRoute.link({ repo: oldest, group })}>
              <RepoName repo={oldest} />
            </a>
            {status && <StatusText status={status} />}
          </Fact>
        )}
      </Facts>
    </Card>
  );
}
