import { useEffect, useState } from "preact/hooks";
import { unorderedSuffix } from "../services/session";
import { learnId, shownName } from "../services/unordered";
import { Name, Text } from "./Text";

/** Returns the name to show for a repository. For an unordered packet it loads the id, unless it is given. */
export function useShownName(repo: string, { id, namespace }: { id?: string; namespace?: string } = {}): string {
  const [, setLearned] = useState("");
  useEffect(() => {
    const shown = new AbortController();
    if (!id && unorderedSuffix.test(repo)) void learnId(repo, namespace, shown.signal).then(() => setLearned(shownName(repo)));
    return () => shown.abort();
  }, [repo, id, namespace]);
  return shownName(repo, id);
}

interface Props {
  repo: string;
  /** The packet's id, if it is known. */
  id?: string;
  /** The packet's sequence. It is not shown for an unordered packet, whose id takes its place. */
  sequence?: string;
  namespace?: string;
  cut?: boolean;
}

/** Shows a repository's name, or an unordered packet's name and id. */
export function RepoName({ repo, id, sequence, namespace, cut }: Props) {
  const name = useShownName(repo, { id, namespace });
  return (
    <>
      {cut ? <Text cut>{name}</Text> : <Name>{name}</Name>}
      {sequence && name === repo && ` #${sequence}`}
    </>
  );
}
