import { useState } from "preact/hooks";
import { call } from "../../api/call";
import { useOnce } from "../../api/usePoll";
import { ActionButton, ActionDialog } from "../../components/Action";
import { TextField } from "../../components/Fields";
import { Loaded, Notice } from "../../components/States";
import { Text } from "../../components/Text";
import { dateTime, plural, sentence } from "../../lib/format";
import { groupsRoute } from "../../routes/groups";
import { navigate } from "../../routes/location";
import { can } from "../../services/session";

export function GroupActions({ group, paused, held }: { group: string; paused: boolean; held: boolean }) {
  return (
    <>
      <ActionButton allowed={held && !paused && can("ResumeGroup")} look="primary" dialog={() => <PauseDialog group={group} resume />}>
        Resume
      </ActionButton>
      <ActionButton
        allowed={can("PauseGroup")}
        look={paused ? "primary" : undefined}
        dialog={() => <PauseDialog group={group} resume={paused} />}
      >
        {paused ? "Resume" : "Pause"}
      </ActionButton>
      <ActionButton allowed={can("SeekGroup")} dialog={() => <SeekDialog group={group} />}>
        Seek
      </ActionButton>
      <ActionButton allowed={can("PurgeGroup")} dialog={() => <PurgeDialog group={group} />}>
        Purge
      </ActionButton>
      <ActionButton allowed={can("DeleteGroup")} dialog={() => <DeleteGroupDialog group={group} />}>
        Delete
      </ActionButton>
    </>
  );
}

export function PauseDialog({ group, resume }: { group: string; resume: boolean }) {
  const verb = resume ? "Resume" : "Pause";
  return (
    <ActionDialog
      title={<Text>{`${verb} ${group}`}</Text>}
      confirm={verb}
      command={{ verb: `group ${verb.toLowerCase()}`, args: [group] }}
      run={() => call(`${verb}Group`, { path: { group } })}
      done={({ resumed }) =>
        resumed?.held_until ? (
          <Notice tone="warning">
            The group stays held until {dateTime(Date.parse(resumed.held_until))}. To end a hold, update all nodes and run{" "}
            <code>waystation upgrade</code>.
          </Notice>
        ) : (
          `${verb}d ${group}.`
        )
      }
    >
      <p>
        {resume
          ? "The group's workers get packets again. This ends a pause, and a hold by a worker."
          : "Workers finish the packets that they hold, and get no new ones. Packets go on arriving, and their time to live and retention go on."}
      </p>
    </ActionDialog>
  );
}

function SeekDialog({ group }: { group: string }) {
  const [typed, setTyped] = useState("");
  const to = typed.trim();
  return (
    <ActionDialog
      title={<Text>{`Seek ${group}`}</Text>}
      confirm="Seek"
      danger
      disabled={!to}
      command={{ verb: "group seek", args: [group], flags: { to: to || "TIME" } }}
      run={() => call("SeekGroup", { path: { group }, body: { to } })}
      done={(answer) => {
        const since = to === "earliest" ? "all stored packets" : `the packets since ${dateTime(Date.parse(answer.to))}`;
        const outcome = `The group continues with ${since}.`;
        return answer.warning ? <Notice tone="warning">{`${outcome} ${sentence(answer.warning)}`}</Notice> : outcome;
      }}
    >
      <p>
        The group skips the packets from before this time. It gets the later ones again, as far as they are still stored. Its workers lose
        their leases.
      </p>
      <TextField label="Continue at" hint="-2h, -7d, 2026-12-01T08:00:00Z, now or earliest" value={typed} onChange={setTyped} />
    </ActionDialog>
  );
}

function PurgeDialog({ group }: { group: string }) {
  const counted = useOnce((signal) => call("PurgeGroup", { path: { group }, signal }), [group]);
  const mark = counted.data?.mark;
  return (
    <ActionDialog
      title={<Text>{`Purge ${group}`}</Text>}
      confirm="Purge"
      danger
      disabled={!mark}
      command={{ verb: "group purge", args: [group], flags: mark ? { yes: true, mark } : {} }}
      run={() => call("PurgeGroup", { path: { group }, body: { mark } })}
      done={({ packets }) => `Purged ${plural(packets, "packet")}.`}
    >
      <Loaded poll={counted}>
        {({ packets, counting }) => (
          <p>
            The group loses {counting && "about "}
            <b>{plural(packets, "packet")}</b> that it has not settled. Packets that arrive after this count stay, and so do dead letters.
            Other groups are not affected.
          </p>
        )}
      </Loaded>
    </ActionDialog>
  );
}

export function DeleteGroupDialog({ group }: { group: string }) {
  return (
    <ActionDialog
      title={<Text>{`Delete ${group}`}</Text>}
      confirm="Delete"
      danger
      typeToConfirm={group}
      command={{ verb: "group delete", args: [group], flags: { yes: true } }}
      run={() => call("DeleteGroup", { path: { group } })}
      done={() => {
        navigate(groupsRoute.link(), { replace: true });
        return `Deleted ${group}.`;
      }}
    >
      <p>This deletes the group, its dead letters and results, and the packets that no other group needs. It cannot be undone.</p>
    </ActionDialog>
  );
}
