import { useState } from "preact/hooks";
import { call } from "../../api/call";
import { nodeNow } from "../../api/connection";
import { useOnce } from "../../api/usePoll";
import { ActionButton, ActionDialog } from "../../components/Action";
import { TextField } from "../../components/Fields";
import { Card } from "../../components/Page";
import { SettingsFields, SettingValue } from "../../components/SettingsFields";
import { Loaded } from "../../components/States";
import { Table } from "../../components/Table";
import { Text } from "../../components/Text";
import { sentence } from "../../lib/format";
import { changesOf, groupSettings, type Setting, type Texts } from "../../lib/settings";
import type { Group } from "../../services/groups";
import { can } from "../../services/session";
import { TenantSetting, ZeroInFlight } from "../tenants/TenantSetting";

export function SettingsCard({ group }: { group: Group }) {
  const change = (
    <ActionButton allowed={can("UpdateGroup")} dialog={() => <SettingsDialog name={group.name} />}>
      Change settings
    </ActionButton>
  );
  return (
    <Card title="Settings" hint={`Version ${group.version}`} actions={change}>
      <ZeroInFlight group={group.name} limits={group.tenant_max_in_flight} />
      <Table
        label="Settings"
        rows={groupSettings}
        rowKey={(setting) => setting.name}
        columns={[
          { title: "Setting", kind: "name", cell: (setting) => setting.label },
          {
            title: "Value",
            kind: "name",
            cell: (setting) =>
              setting.name.startsWith("tenant_") && group.fair_by ? (
                <TenantSetting group={group} setting={setting} />
              ) : (
                <SettingValue setting={setting} answer={group} />
              ),
          },
          { title: "Meaning", kind: "prose", cell: (setting) => <span class="muted">{sentence(setting.help)}</span> },
        ]}
      />
    </Card>
  );
}

/** Edits a group's settings. `only` restricts the form to the listed settings. Unchanged settings are not sent. */
export function SettingsDialog({ name, only }: { name: string; only?: string[] }) {
  const group = useOnce((signal) => call("GetGroup", { path: { group: name }, signal }), [name]);
  const [texts, setTexts] = useState<Texts>({});
  const { body, flags } = changesOf(groupSettings, group.data ?? {}, texts, nodeNow());
  const offered = (setting: Setting) => !setting.fixed && (only?.includes(setting.name) ?? true);
  return (
    <ActionDialog
      title={
        <>
          Change the settings of <Text>{name}</Text>
        </>
      }
      confirm="Save"
      disabled={Object.keys(body).length === 0}
      command={{ verb: "group set", args: [name], flags }}
      run={(accept_loss) => call("UpdateGroup", { path: { group: name }, body: { ...body, accept_loss } })}
      done={() => "Saved the settings."}
    >
      <Loaded poll={group}>
        {(now) => <SettingsFields settings={groupSettings.filter(offered)} answer={now} texts={texts} onChange={setTexts} />}
      </Loaded>
      <ZeroInFlight limits={body.tenant_max_in_flight as Group["tenant_max_in_flight"]} />
    </ActionDialog>
  );
}

export function CreateGroupDialog() {
  const [name, setName] = useState("");
  const [texts, setTexts] = useState<Texts>({});
  const { body, flags } = changesOf(groupSettings, {}, texts, nodeNow());
  return (
    <ActionDialog
      title="Create a group"
      confirm="Create"
      disabled={!name}
      command={{ verb: "group create", args: [name || "NAME"], flags }}
      run={() => call("CreateGroup", { body: { ...body, name } })}
      done={() => `Created the group ${name}.`}
    >
      <TextField
        label="Name"
        hint="Packets are stored until the group has settled them, so it needs workers."
        value={name}
        onChange={setName}
      />
      <details>
        <summary>Settings (empty ones get the cluster's defaults)</summary>

        <SettingsFields
          settings={groupSettings.toSorted((a, b) => Number(!a.fixed) - Number(!b.fixed))}
          answer={{}}
          texts={texts}
          onChange={setTexts}
        />
      </details>
      <ZeroInFlight limits={body.tenant_max_in_flight as Group["tenant_max_in_flight"]} />
    </ActionDialog>
  );
}
