import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { request } from "../../api/call";
import { ApiError } from "../../api/errors";
import { Poller } from "../../api/poller";
import { Empty, Failure, Notice } from "../../components/States";
import { save } from "../../lib/bytes";
import type { PacketRef } from "../../services/repositories";
import { parseAnsi } from "../../viewers/ansi";
import { AnsiView } from "../../viewers/TextView";
import { noOutput, readOutput } from "./output";

/** Streams the live output while the tab is visible. If the stream ends early, a new stream resumes after the last received event. */
function useOutput({ repo, group, sequence }: PacketRef) {
  const [output, setOutput] = useState(noOutput);
  const [error, setError] = useState<Error>();
  const latest = useRef(noOutput);

  async function follow(signal: AbortSignal) {
    const { lastId, outcome } = latest.current;
    if (outcome) return;
    const headers = lastId ? { "Last-Event-ID": lastId } : undefined;
    const { body } = await request("ReadOutput", { path: { repo, packet: sequence }, query: { group, by: "sequence" }, headers, signal });
    setError(undefined);
    try {
      for await (const next of readOutput(body!, latest.current)) setOutput((latest.current = next));
    } catch (thrown) {
      if (thrown instanceof ApiError) throw thrown;
    }
    if (!latest.current.outcome) throw new ApiError("AWAY", "The connection was lost, so this output is not current.");
  }

  useLayoutEffect(() => {
    const poller = new Poller(follow, Infinity, (state) => setError(state.error));
    // Close the stream in a hidden tab, because a browser allows only six connections to a node.
    const followTab = () => (document.hidden ? poller.stop() : poller.refresh());
    followTab();
    document.addEventListener("visibilitychange", followTab);
    return () => {
      document.removeEventListener("visibilitychange", followTab);
      poller.stop();
    };
  }, []);
  return { ...output, error };
}

export function LiveOutput({ packet }: { packet: PacketRef }) {
  const { attempt, bytes, truncated, outcome, error } = useOutput(packet);
  const growing = !outcome;
  const styled = useMemo(() => parseAnsi(new TextDecoder().decode(bytes, { stream: growing }), growing), [bytes, growing]);
  return (
    <>
      {error && <Failure error={error} />}
      {truncated && <Notice>The end may be missing: the node keeps 1 MiB of output, and only for a while.</Notice>}
      {bytes.length > 0 ? (
        <>
          <div class="row">
            <p class="muted" role="status">
              Attempt {attempt}. {outcome ? `The packet is ${outcome}.` : !error && "More appears as the worker writes it."}
            </p>
            <button
              type="button"
              class="viewer-tools"
              onClick={() => save(`${packet.repo}-${packet.sequence}-attempt-${attempt}.log`, [bytes])}
            >
              Download
            </button>
          </div>
          <AnsiView label="Live output" styled={styled} />
        </>
      ) : (
        !error && (
          <Empty title={outcome ? "No output is stored" : "No output yet"}>
            <p>
              A worker writes output with <code>work --stream-output</code>, or through its client.
            </p>
          </Empty>
        )
      )}
    </>
  );
}
