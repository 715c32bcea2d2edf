// Shared components for the lists on the Access page.
import { Filter } from "../../components/Fields";
import { Tabs } from "../../components/Page";
import { Pager } from "../../components/Table";
import { accessRoute } from "../../routes/access";
import type { Params } from "../../routes/route";
import { viewer } from "../../services/session";

export type ListProps = Params<typeof accessRoute>;

export const pageSize = 50;

export function ListFilter({ label, q }: { label: string; q: string }) {
  return <Filter label={label} value={q} onChange={(text) => accessRoute.set({ q: text, cursor: "" })} />;
}

export function ListPager({ cursor, next, rows }: { cursor: string; next: string | undefined; rows: number }) {
  return <Pager cursor={cursor} next={next} rows={rows} link={(to) => accessRoute.with({ cursor: to })} />;
}

/** Switches between the page's namespace and the whole cluster, if the viewer has cluster-wide access. */
export function ScopeSwitch({ cluster }: { cluster: boolean }) {
  if (viewer()?.namespace) return null;
  const tab = (label: string, whole: boolean) => ({
    label,
    href: accessRoute.with({ cluster: whole, cursor: "" }),
    current: cluster === whole,
  });
  return <Tabs small label="Scope" tabs={[tab("This namespace", false), tab("Whole cluster", true)]} />;
}
