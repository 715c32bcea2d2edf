import { useLayoutEffect, useState } from "preact/hooks";
import { useOnce } from "../../api/usePoll";
import { TextField } from "../../components/Fields";
import { Page } from "../../components/Page";
import { Loaded } from "../../components/States";
import { navigate } from "../../routes/location";
import { repositoryRoute } from "../../routes/repository";
import type { Params } from "../../routes/route";
import { searchRoute } from "../../routes/search";
import { findExactly } from "../../services/search";
import { can } from "../../services/session";
import { shownName } from "../../services/unordered";
import { PacketMatches } from "./PacketMatches";
import { RepositoryMatches } from "./RepositoryMatches";
import "./search.css";

export function SearchPage({ q, repo }: Params<typeof searchRoute>) {
  // Count the submissions, so that submitting the same query again restarts the search.
  const [submits, setSubmits] = useState(0);
  const key = JSON.stringify([q, repo, submits]);
  return (
    <Page title="Search" parent={repo ? { label: shownName(repo), href: repositoryRoute.link({ repo }) } : undefined}>
      <Form q={q} repo={repo} onSubmit={() => setSubmits(submits + 1)} />
      {repo ? <PacketMatches key={key} repo={repo} text={q} /> : <Anywhere key={key} q={q.trim()} />}
    </Page>
  );
}

function Form({ q, repo, onSubmit }: Params<typeof searchRoute> & { onSubmit: () => void }) {
  const [typed, setTyped] = useState({ q, repo });
  useLayoutEffect(() => setTyped({ q, repo }), [q, repo]);
  function submit(event: Event) {
    event.preventDefault();
    if (typed.q === q && typed.repo === repo) onSubmit();
    else navigate(searchRoute.link(typed));
  }
  return (
    <form class="card search-form" role="search" aria-label="Search" onSubmit={submit}>
      <TextField
        label="Search for"
        hint={
          typed.repo
            ? "Any text in a packet's content, metadata, id or kind."
            : "A tenant, a repository or part of its name, a packet id, or a sequence as in acme/api#17."
        }
        value={typed.q}
        onChange={(text) => setTyped({ ...typed, q: text })}
      />
      {can("SearchPackets") && (
        <TextField
          label="In the repository"
          hint="Name one to search inside its packets."
          value={typed.repo}
          onChange={(name) => setTyped({ ...typed, repo: name })}
        />
      )}
      <button type="submit" class="primary">
        Search
      </button>
    </form>
  );
}

/** Opens the repository or packet that matches the query exactly. Without an exact match, it searches all repositories. */
function Anywhere({ q }: { q: string }) {
  const exact = useOnce(async (signal) => (q ? findExactly(q, signal) : undefined), []);
  useLayoutEffect(() => {
    if (exact.data) navigate(repositoryRoute.link(exact.data), { replace: true });
  }, [exact.data]);
  return <Loaded poll={exact}>{(found) => !found && <RepositoryMatches q={q} />}</Loaded>;
}
