import "./access.css";
import { Card, Page, Tabs } from "../../components/Page";
import { Empty } from "../../components/States";
import { accessRoute } from "../../routes/access";
import type { Params } from "../../routes/route";
import { can } from "../../services/session";
import { Audit } from "./Audit";
import { Keys } from "./Keys";
import { LimitsTab } from "./LimitsTab";
import { Namespaces } from "./Namespaces";
import { Schedules } from "./Schedules";
import { SharedLimits } from "./SharedLimits";

export function AccessPage(params: Params<typeof accessRoute>) {
  const tabs = [
    { tab: "namespaces", label: "Namespaces", View: Namespaces, allowed: can("ListNamespaces") },
    { tab: "limits", label: "Limits", View: LimitsTab, allowed: can("GetNamespace") },
    { tab: "shared", label: "Shared limits", View: SharedLimits, allowed: can("ListSharedLimits") },
    // If keys are optional, a viewer without a key may read the audit log. Also show that viewer the Keys tab, which explains the sign-in.
    { tab: "keys", label: "Keys", View: Keys, allowed: can("ListKeys") || can("ListAudit") },
    { tab: "schedules", label: "Schedules", View: Schedules, allowed: can("ListSchedules") },
    { tab: "audit", label: "Audit", View: Audit, allowed: can("ListAudit") },
  ] as const;
  const shown = tabs.find(({ tab, allowed }) => tab === params.tab && allowed);
  return (
    <Page title="Access">
      <Tabs
        label="Access"
        tabs={tabs.map(({ tab, label, allowed }) => allowed && { label, href: accessRoute.link({ tab }), current: tab === params.tab })}
      />
      {shown ? (
        <shown.View {...params} />
      ) : (
        <Card>
          <Empty title="Your key cannot see this tab">
            <p>Sign in with a key that has the permission {params.tab === "limits" ? "monitor" : "admin"}.</p>
          </Empty>
        </Card>
      )}
    </Page>
  );
}
