import { call } from "../../api/call";
import { ActionDialog } from "../../components/Action";
import { RepoName } from "../../components/RepoName";
import { Notice } from "../../components/States";
import { Text } from "../../components/Text";
import { repositoryRoute } from "../../routes/repository";
import type { PacketRef } from "../../services/repositories";
import { typedName } from "../../services/unordered";

export function RetryDialog({ repo, group, sequence }: PacketRef) {
  return (
    <ActionDialog
      title={`Retry packet ${sequence} now`}
      confirm="Retry now"
      command={{ verb: "retry", args: [typedName(repo)], flags: { group } }}
      run={() => call("RetryNow", { path: { group }, body: { repo_id: repo, sequence } })}
      done={({ backoffs, delays, debounces }) =>
        [backoffs, delays, debounces].some(Number) ? (
          `Ended the wait of packet ${sequence}.`
        ) : (
          <Notice>Nothing was changed, because packet {sequence} no longer has a back-off, delay or debounce.</Notice>
        )
      }
    >
      <p>
        This ends the packet's back-off, delay or debounce in the group <Text>{group}</Text>. Other groups keep waiting. A pause, a hold and
        the group's limits still apply.
      </p>
    </ActionDialog>
  );
}

export function PromoteDialog({ repo, group }: { repo: string; group: string }) {
  return (
    <ActionDialog
      title="Promote the repository"
      confirm="Promote"
      command={{ verb: "promote", args: [typedName(repo)], flags: { group } }}
      run={() => call("PromoteRepository", { path: { group }, body: { repo_id: repo } })}
      done={({ promoted, unordered_repo_id: long }) =>
        long ? (
          <Notice>
            No ordered packet waits, so the oldest unordered packet goes first:{" "}
            <a href={repositoryRoute.link({ repo: long, group })}>
              <RepoName repo={long} />
            </a>
          </Notice>
        ) : promoted ? (
          "The repository goes first."
        ) : (
          <Notice>Nothing was changed, because no packet of the repository is waiting.</Notice>
        )
      }
    >
      <p>
        In the group <Text>{group}</Text>, this repository goes before the others until the packets that wait now are finished. This does
        not end a back-off or a delay.
      </p>
    </ActionDialog>
  );
}
