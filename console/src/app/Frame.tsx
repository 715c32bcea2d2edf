import type { ComponentChildren } from "preact";
import { useEffect, useErrorBoundary, useLayoutEffect, useRef, useState } from "preact/hooks";
import { away } from "../api/connection";
import { asError } from "../api/errors";
import { refreshAll } from "../api/usePoll";
import { Dialog, dismissDialog, openDialog } from "../components/Dialog";
import { Icon, type IconName } from "../components/Icon";
import { Page } from "../components/Page";
import { Failure } from "../components/States";
import { Text } from "../components/Text";
import { useStore } from "../lib/store";
import { timeOfDay, utc } from "../lib/time";
import { accessRoute } from "../routes/access";
import { clusterRoute } from "../routes/cluster";
import { deadRoute } from "../routes/dead";
import { groupsRoute } from "../routes/groups";
import { currentNamespace, place } from "../routes/location";
import { overviewRoute } from "../routes/overview";
import { searchRoute } from "../routes/search";
import { can, signOut, type Viewer } from "../services/session";
import { Logo } from "./Logo";
import { NamespacePicker } from "./NamespacePicker";
import { pageAt } from "./pages";
import { SearchBox } from "./SearchBox";
import { SignInDialog } from "./SignIn";

/** The layout that surrounds every page. */
export function Frame({ viewer }: { viewer: Viewer }) {
  const here = useStore(place);
  // Render the whole page again when the zone changes, because any part of it may show a time.
  useStore(utc);
  const main = useRef<HTMLElement>(null);
  // pageKey does not depend on the URL's query, so that a page keeps its state when only the query changes.
  const pageKey = JSON.stringify([here.segments, currentNamespace()]);
  const shownKey = useRef(pageKey);
  useEffect(() => {
    if (shownKey.current === pageKey) return;
    shownKey.current = pageKey;
    if (!main.current?.contains(document.activeElement)) main.current?.focus({ preventScroll: true });
    scrollTo(0, 0);
  }, [pageKey]);
  useLayoutEffect(() => dismissDialog, []);

  return (
    <div class="frame">
      <button type="button" class="skip" onClick={() => main.current?.focus()}>
        Skip to the content
      </button>
      <header class="side">
        <a class="home" href={overviewRoute.link()}>
          <Logo />
        </a>
        <Navigation section={here.segments[0] ?? ""} />
        <Account viewer={viewer} />
      </header>
      <section class="top" aria-label="Namespace and search">
        <NamespacePicker fixed={viewer.namespace !== "" && !viewer.per_namespace} />
        {can("SearchRepositories") && <SearchBox />}
      </section>
      <main ref={main} tabIndex={-1}>
        {useStore(away) && <AwayBanner />}
        <Boundary key={pageKey}>{pageAt(here)}</Boundary>
      </main>
    </div>
  );
}

function Navigation({ section }: { section: string }) {
  const item = (label: string, icon: IconName, href: string, ...sections: string[]) => (
    <a href={href} aria-current={sections.includes(section) ? "page" : undefined}>
      <Icon name={icon} />
      {label}
    </a>
  );
  return (
    <nav aria-label="Pages">
      {item("Overview", "overview", overviewRoute.link(), "")}
      {can("ListGroups") && item("Groups", "groups", groupsRoute.link(), "groups", "repos")}
      {can("ListDeadLetters") && item("Dead letters", "dead", deadRoute.link(), "dead")}
      {can("SearchRepositories") && item("Search", "search", searchRoute.link(), "search")}
      {item("Cluster", "cluster", clusterRoute.link(), "cluster")}
      {can("GetNamespace") && item("Access", "access", accessRoute.link(), "access")}
    </nav>
  );
}

function Account({ viewer }: { viewer: Viewer }) {
  const explain = (thrown: unknown) =>
    openDialog(
      <Dialog title="You are still signed in">
        <Failure error={asError(thrown)} />
      </Dialog>,
    );
  return (
    <div class="account">
      <dl>
        <dt>Cluster</dt>
        <dd>
          <Text cut>{viewer.cluster}</Text>
        </dd>
        <dt>Node</dt>
        <dd>
          <Text cut>{viewer.node}</Text>
        </dd>
        <dt>{viewer.issuer ? "Person" : "Key"}</dt>
        <dd>
          <Text cut>{viewer.key || "none"}</Text>
        </dd>
      </dl>
      <label class="row zone">
        <input type="checkbox" checked={utc.value} onChange={(event) => utc.set(event.currentTarget.checked)} />
        Times in UTC
      </label>
      <button type="button" onClick={() => (viewer.key ? void signOut().catch(explain) : openDialog(<SignInDialog />))}>
        {viewer.key ? "Sign out" : "Sign in"}
      </button>
    </div>
  );
}

function AwayBanner() {
  const [since] = useState(Date.now);
  // Refresh all polls when the outage begins and when it ends, so that they show the change at once.
  useEffect(() => {
    refreshAll();
    return refreshAll;
  }, []);
  return (
    <div class="away" role="alert">
      <Icon name="alert" />
      <p>
        <b>The node has not answered since {timeOfDay(since)}.</b> The figures below are not current. The console keeps trying. You can also
        open it on another node.
      </p>
    </div>
  );
}

/** An error boundary: if a page throws, the navigation around it stays usable. */
function Boundary({ children }: { children: ComponentChildren }) {
  const [thrown, reset] = useErrorBoundary((error) => reportError(error)) as [unknown, () => void];
  if (thrown === undefined) return <>{children}</>;
  return (
    <Page title="This page cannot be shown">
      <Failure error={asError(thrown)} retry={reset} />
    </Page>
  );
}
