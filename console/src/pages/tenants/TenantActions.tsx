import { call } from "../../api/call";
import { useOnce } from "../../api/usePoll";
import { ActionButton, ActionDialog } from "../../components/Action";
import { Loaded } from "../../components/States";
import { Text } from "../../components/Text";
import { plural } from "../../lib/format";
import { can } from "../../services/session";
import type { Tenant } from "../../services/tenants";

interface Props {
  group: string;
  tenant: string;
}

const changes = {
  Pause: {
    past: "Paused",
    effect: "Workers finish the tenant's running packets, and get no new ones. Its packets are still accepted, and can still expire.",
  },
  Resume: {
    past: "Resumed",
    effect: "Workers get the tenant's packets again. This ends a pause, and the waits after an outage. Its limits still apply.",
  },
  Reset: {
    past: "Reset",
    effect: "The tenant's own rate limit and budget count from 0 again. The group's limits keep what they have counted.",
  },
};

export function TenantActions({ group, tenant: { name: tenant, paused, held, status, limits } }: { group: string; tenant: Tenant }) {
  const change = (verb: keyof typeof changes, offered: boolean) => (
    <ActionButton
      allowed={offered && can(`${verb}Tenant`)}
      look={verb === "Resume" ? "primary" : undefined}
      dialog={() => <ChangeDialog {...{ group, tenant, verb }} />}
    >
      {verb}
    </ActionButton>
  );
  return (
    <>
      {change("Resume", paused || held || (status?.reason === "backoff" && !!status.remedy))}
      {change("Pause", !paused)}
      {change(
        "Reset",
        limits.some(({ period }) => period),
      )}
      <ActionButton allowed={can("PurgeTenant")} dialog={() => <PurgeDialog {...{ group, tenant }} />}>
        Purge
      </ActionButton>
    </>
  );
}

function ChangeDialog({ group, tenant, verb }: Props & { verb: keyof typeof changes }) {
  return (
    <ActionDialog
      title={<Text>{`${verb} the tenant ${tenant}`}</Text>}
      confirm={verb}
      command={{ verb: `tenant ${verb.toLowerCase()}`, args: [tenant], flags: { group } }}
      run={() => call(`${verb}Tenant`, { path: { group }, body: { tenant } })}
      done={() => `${changes[verb].past} ${tenant}.`}
    >
      <p>{changes[verb].effect}</p>
    </ActionDialog>
  );
}

function PurgeDialog({ group, tenant }: Props) {
  const counted = useOnce((signal) => call("PurgeTenant", { path: { group }, body: { tenant }, signal }), [group, tenant]);
  const mark = counted.data?.mark;
  return (
    <ActionDialog
      title={<Text>{`Purge the tenant ${tenant}`}</Text>}
      confirm="Purge"
      danger
      disabled={!mark}
      command={{ verb: "tenant purge", args: [tenant], flags: { group, ...(mark && { yes: true, mark }) } }}
      run={() => call("PurgeTenant", { path: { group }, body: { tenant, mark } })}
      done={({ packets, at_least }) => `Purged ${at_least ? "at least " : ""}${plural(packets, "packet")}.`}
    >
      <Loaded poll={counted}>
        {({ packets, at_least }) => (
          <p>
            The tenant loses {at_least && "at least "}
            <b>{plural(packets, "packet")}</b> that the group has not settled. Packets that arrive after this count stay, and so do dead
            letters. Other tenants and other groups are not affected.
          </p>
        )}
      </Loaded>
    </ActionDialog>
  );
}
