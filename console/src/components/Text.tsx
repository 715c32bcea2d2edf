import { pieces, visible } from "../lib/visible";

interface Props {
  children: string | undefined;
  /** If true, the text stays on one line and is shortened with an ellipsis. By default the text wraps. */
  cut?: boolean;
  /** If true, line breaks and tabs are displayed instead of escaped. */
  multiline?: boolean;
  mono?: boolean;
}

/** Shows text that a user wrote, such as a name or an error. Invisible characters are shown as escape sequences. */
export function Text({ children = "", cut, multiline, mono }: Props) {
  const classes = ["text", cut && "cut", multiline && "multiline", mono && "mono"].filter(Boolean).join(" ");
  return (
    <bdi class={classes} dir="ltr" title={cut ? visible(children) : undefined}>
      {pieces(children, multiline).map((piece) => (piece.escaped ? <span class="escape">{piece.text}</span> : piece.text))}
    </bdi>
  );
}

/** Shows a name in a list. A very long name is shortened in the middle, because names often differ only at their ends. */
export function Name({ children }: { children: string }) {
  const characters = Array.from(children);
  if (characters.length <= 110) return <Text>{children}</Text>;
  return (
    <span title={visible(children)}>
      <Text>{`${characters.slice(0, 60).join("")} … ${characters.slice(-30).join("")}`}</Text>
    </span>
  );
}
