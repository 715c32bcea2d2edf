import { useEffect, useRef, useState } from "preact/hooks";
import { commandLine, type Command } from "../lib/command";
import { currentNamespace } from "../routes/location";
import { Icon } from "./Icon";
import { Text } from "./Text";

/** Puts non-ASCII text into separate elements, so that right-to-left text cannot reorder the line. Also keeps each flag on one line. */
function words(line: string) {
  return line
    .split(/(\P{ASCII}+(?: \P{ASCII}+)*|--[a-z-]{1,30})/u)
    .map((part) => (/^--[a-z-]+$/.test(part) ? <span class="nowrap">{part}</span> : <Text multiline>{part}</Text>));
}

/** Shows a line of text and a button that copies it. `label` says what the line is, for example "command". */
export function Copyable({ label, children }: { label: string; children: string }) {
  const code = useRef<HTMLElement>(null);
  const [outcome, setOutcome] = useState("");
  useEffect(() => setOutcome(""), [children]);

  async function copy() {
    try {
      await navigator.clipboard.writeText(children);
      setOutcome("Copied");
    } catch {
      // Fall back to selecting the text, because the clipboard API needs HTTPS or a loopback address.
      getSelection()?.selectAllChildren(code.current!);
      setOutcome("Selected");
    }
  }

  return (
    <div class="copyable">
      <code ref={code}>{words(children)}</code>
      <span role="status">{outcome}</span>
      <button type="button" class="quiet" aria-label={`Copy the ${label}`} title="Copy" onClick={() => void copy()}>
        <Icon name={outcome ? "check" : "copy"} />
      </button>
    </div>
  );
}

/** Shows one or more commands, in the order in which the user must run them. */
export function CommandLine({ command }: { command: Command | Command[] }) {
  const lines = [command].flat().map((one) => commandLine(one, currentNamespace()));
  return <Copyable label="command">{lines.join("\n")}</Copyable>;
}
