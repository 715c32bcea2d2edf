import { useMemo } from "preact/hooks";
import { call, type Schemas } from "../../api/call";
import { hasCode } from "../../api/errors";
import { usePoll } from "../../api/usePoll";
import { Card } from "../../components/Page";
import { Empty, Loaded, Notice } from "../../components/States";
import { Time } from "../../components/Time";
import { fromBase64 } from "../../lib/bytes";
import { bytes } from "../../lib/format";
import { can } from "../../services/session";
import { TextView } from "../../viewers/TextView";
import "../../viewers/viewers.css";

type Stored = Schemas["GetStateResponse"];

/** A state may have 256 KiB, so it is read less often than the rest of the page. */
const refreshMs = 5000;

/** Returns undefined if the repository has no state, or the group is not stateful. */
async function readState(repo: string, group: string, signal: AbortSignal): Promise<Stored | undefined> {
  try {
    return await call("GetState", { path: { group }, query: { repo }, signal });
  } catch (error) {
    if (hasCode(error, "NOT_FOUND", "INVALID_ARGUMENT")) return undefined;
    throw error;
  }
}

/** Shows a repository's state in one group. Unless the group is known to be stateful, the card appears only if there is a state. */
export function StateCard({ repo, group, stateful }: { repo: string; group: string; stateful: boolean }) {
  const allowed = can("GetState", { repo });
  const poll = usePoll(async (signal) => (allowed ? readState(repo, group, signal) : undefined), [repo, group, allowed], refreshMs);
  if (!stateful && !poll.data) return null;
  return (
    <Card title="State">
      {allowed ? (
        <Loaded poll={poll}>{(stored) => (stored ? <StateText {...stored} /> : <Empty title="No state in this group" />)}</Loaded>
      ) : (
        <Notice>Seeing the state needs the permission to read this repository.</Notice>
      )}
    </Card>
  );
}

function StateText({ state, changed_at }: Stored) {
  const content = useMemo(() => fromBase64(state), [state]);
  const text = useMemo(() => new TextDecoder().decode(content), [content]);
  return (
    <>
      <p class="muted">
        {bytes(content.length)}, changed <Time at={changed_at} />
      </p>
      <TextView label="State" text={text} />
    </>
  );
}
