import type { Schemas } from "../../api/call";
import { Text } from "../../components/Text";
import { Time } from "../../components/Time";
import { sentence } from "../../lib/format";

/** Shows the node's reason for a wait, and when the wait ends if that is known. The text about a budget says that itself. */
export function StatusText({ status: { reason, text, until } }: { status: Schemas["LaneStatus"] }) {
  return (
    <p>
      <Text>{sentence(text)}</Text>{" "}
      {until && reason !== "leased" && reason !== "budget" && (
        <span class="muted">
          {reason.endsWith("held") ? "A trial packet follows" : "The next packet may start"} <Time expected at={until} />.
        </span>
      )}
    </p>
  );
}
