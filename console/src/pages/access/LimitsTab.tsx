import { usePoll } from "../../api/usePoll";
import { ActionButton } from "../../components/Action";
import { Fact, Facts, Figure, Figures } from "../../components/Figures";
import { Card } from "../../components/Page";
import { Loaded, Notice } from "../../components/States";
import { bytes, count, percent, plural } from "../../lib/format";
import { currentNamespace } from "../../routes/location";
import { getNamespace, type NamespaceUse } from "../../services/namespaces";
import { can } from "../../services/session";
import { atLeast } from "../groups/Counts";
import { display, namespaceRates, storageLimits, valueOf, type Limit } from "./limits";
import { NamespaceDialog } from "./NamespaceDialogs";

export function LimitsTab() {
  const poll = usePoll((signal) => getNamespace(currentNamespace(), signal), [], 15_000);
  return (
    <Loaded poll={poll}>
      {(namespace) => (
        <>
          {namespace.unanswered.length > 0 && (
            <Notice tone="warning">The figures are incomplete: {plural(namespace.unanswered.length, "partition")} did not answer.</Notice>
          )}
          <Use namespace={namespace} />
          <Card
            title={`Limits of ${namespace.name}`}
            hint="They hold for all of the namespace's clients together. A key can have lower ones."
            actions={
              <ActionButton allowed={can("UpdateNamespace")} look="primary" dialog={() => <NamespaceDialog old={namespace} />}>
                Change limits
              </ActionButton>
            }
          >
            <div class="columns limit-facts">
              <Facts>
                {storageLimits.map((limit) => fact(namespace, limit))}
                <Fact label="Packets that no group takes">{namespace.allow_untaken ? "allowed" : "reported"}</Fact>
              </Facts>
              <Facts>
                <Fact label="Tier">{namespace.limits?.tier ?? "none"}</Fact>
                {namespaceRates.map((limit) => fact(namespace, limit))}
              </Facts>
            </div>
          </Card>
        </>
      )}
    </Loaded>
  );
}

function fact(namespace: NamespaceUse, limit: Limit) {
  const inherited = valueOf(namespace, limit) === undefined && display(namespace.effective, limit);
  return (
    <Fact label={limit.label}>
      {display(namespace, limit) ?? (inherited || limit.unset)} {inherited && <span class="hint">the cluster's</span>}
    </Fact>
  );
}

function Use({ namespace }: { namespace: NamespaceUse }) {
  const partial = namespace.unanswered.length > 0;
  const disk = Number(namespace.disk_bytes ?? 0);
  const share = disk ? Number(namespace.bytes) / disk : 0;
  const groups = Number(namespace.limits?.groups ?? 0);
  return (
    <Figures>
      <Figure label="Stored packets">{atLeast(namespace.packets, count, partial)}</Figure>
      <Figure
        label="Disk space"
        hint={disk > 0 && `${partial ? "" : percent(share)} of ${bytes(disk)}`}
        tone={share >= 0.9 ? "warning" : "neutral"}
      >
        {atLeast(namespace.bytes, bytes, partial)}
      </Figure>
      <Figure label="Of that, dead letters">{atLeast(namespace.dead_bytes, bytes, partial)}</Figure>
      <Figure label="Groups" hint={groups > 0 && `of ${count(groups)}`}>
        {count(namespace.groups)}
      </Figure>
    </Figures>
  );
}
