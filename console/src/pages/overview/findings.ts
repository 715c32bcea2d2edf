import { accessRoute } from "../../routes/access";
import { clusterRoute } from "../../routes/cluster";
import { deadRoute } from "../../routes/dead";
import { groupRoute } from "../../routes/groups";
import { repositoryRoute } from "../../routes/repository";
import type { Finding } from "../../services/findings";

/** Returns the page on which the viewer can fix a reported problem. It links to dead letters only if the viewer may read them. */
export function whereToMend(finding: Finding, readsDeadLetters: boolean): { label: string; href: string } {
  const { kind, namespace, group, repo_id: repo, node } = finding;
  if (repo) return { label: "Open repository", href: repositoryRoute.link({ repo, group }, namespace) };
  if (kind === "dead_letters" && readsDeadLetters) return { label: "Open dead letters", href: deadRoute.link({ group }, namespace) };
  if (group) return { label: "Open group", href: groupRoute.link({ group }, namespace) };
  if (namespace) return { label: "Open limits", href: accessRoute.link({ tab: "limits" }, namespace) };
  return { label: "Open cluster", href: clusterRoute.link({ node }) };
}

/** Returns the repository, group, namespace and node that a problem concerns, as [kind, name] pairs. Empty names are skipped. */
export function subjectOf({ namespace, group, repo_id, node }: Finding): [kind: string, name: string][] {
  const parts = { repository: repo_id, group, namespace: namespace === "default" && (group || repo_id) ? "" : namespace, node };
  return Object.entries(parts).flatMap(([kind, name]): [string, string][] => (name ? [[kind, name]] : []));
}
