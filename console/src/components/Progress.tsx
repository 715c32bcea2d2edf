import type { ComponentChildren } from "preact";
import type { Steps } from "../api/useSteps";
import { Failure, Notice } from "./States";
import { Text } from "./Text";

interface Props {
  steps: Steps<unknown>;
  /** The completed fraction from 0 to 1, if it is known. */
  share?: number;
  /** A text that describes the progress. */
  children: ComponentChildren;
}

/** Shows the progress of a count or a search, with one button that stops or continues it. */
export function Progress({ steps, share, children }: Props) {
  const running = steps.state === "running";
  return (
    <>
      {steps.error && <Failure error={steps.error} />}
      <div class="row muted">
        {steps.state !== "finished" && (
          <button type="button" onClick={running ? steps.stop : steps.resume}>
            {running ? "Stop" : "Continue"}
          </button>
        )}
        {steps.state !== "finished" && share !== undefined && <progress aria-label="Progress" value={share} />}
        <span role="status" aria-busy={running}>
          {children}
        </span>
      </div>
    </>
  );
}

/** Warns that the data is incomplete, because some partitions or nodes did not answer. */
export function Unanswered({ what = "partitions", names = [] }: { what?: string; names: (number | string)[] | undefined }) {
  if (names.length === 0) return null;
  return (
    <Notice tone="warning">
      This is incomplete, because these {what} did not answer: <Text>{names.join(", ")}</Text>.
    </Notice>
  );
}
