import { useMemo, useState } from "preact/hooks";
import { Icon } from "../components/Icon";
import { Text } from "../components/Text";
import { count } from "../lib/format";
import { membersOf, type Member, type Span } from "./json";

const membersAtOnce = 100;
const charactersAtOnce = 2000;
/** A nested value is initially expanded if it has at most this many characters and is within the first three levels. */
const smallValue = 600;

/** Shows valid JSON as a tree. A value is parsed only when it is expanded. Numbers and strings appear exactly as they were written. */
export function JsonView({ label, text, root }: { label: string; text: string; root: Span }) {
  return (
    <div class="viewer json" role="group" aria-label={label} tabIndex={0}>
      <Value text={text} member={root} depth={0} open />
    </div>
  );
}

interface Props {
  text: string;
  member: Member;
  depth: number;
}

function Value({ text, member, depth, open }: Props & { open: boolean }) {
  const [unfolded, setUnfolded] = useState(open);
  const key = member.key && (
    <>
      <Scalar text={text} span={member.key} kind="property" />
      {": "}
    </>
  );
  const first = text[member.start]!;
  if (!"[{".includes(first) || member.end - member.start === 2) {
    return (
      <div class="json-line">
        {key}
        <Scalar text={text} span={member} kind={first === '"' ? "string" : /[-\d]/.test(first) ? "class" : "keyword"} />
      </div>
    );
  }
  const start = member.key?.start ?? member.start;
  return (
    <div>
      <div class="json-line">
        <button
          type="button"
          aria-expanded={unfolded}
          aria-label={`Unfold ${text.slice(start, start + 30)}`}
          onClick={() => setUnfolded(!unfolded)}
        >
          <Icon name={unfolded ? "down" : "right"} />
        </button>
        {key}
        {unfolded ? (
          first
        ) : (
          <span class="muted">
            <Text>{summary(text, member)}</Text>
          </span>
        )}
      </div>
      {unfolded && (
        <>
          <div class="json-members">
            <Members text={text} member={member} depth={depth + 1} />
          </div>
          <div class="json-line">{text[member.end - 1]}</div>
        </>
      )}
    </div>
  );
}

function summary(text: string, { start, end }: Span): string {
  const head = text.slice(start, Math.min(end, start + 60)).replace(/\s+/g, " ");
  return end - start > 60 ? `${head.replace(/\p{Cs}$/u, "")} … ${text[end - 1]!}` : head;
}

/** Shows a batch of members. A nested Members component shows the next batch, so that earlier members are not parsed again. */
function Members({ text, member, depth, after }: Props & { after?: Span }) {
  const { members, more } = useMemo(() => membersOf(text, member, membersAtOnce, after), [text, member, after]);
  const [continued, setContinued] = useState(false);
  return (
    <>
      {members.map((one) => (
        <Value text={text} member={one} depth={depth} open={depth < 3 && members.length <= 20 && one.end - one.start <= smallValue} />
      ))}
      {continued && <Members text={text} member={member} depth={depth} after={members.at(-1)} />}
      {more && !continued && (
        <div class="json-line">
          <button type="button" class="link" onClick={() => setContinued(true)}>
            Show more members
          </button>
        </div>
      )}
    </>
  );
}

function Scalar({ text, span, kind }: { text: string; span: Span; kind: string }) {
  const [shown, setShown] = useState(200);
  const rest = span.end - span.start - shown;
  return (
    <span class={`token-${kind}`}>
      <Text>{text.slice(span.start, Math.min(span.end, span.start + shown))}</Text>
      {rest > 0 && (
        <button type="button" class="link" onClick={() => setShown(shown + charactersAtOnce)}>
          … {count(rest)} more characters
        </button>
      )}
    </span>
  );
}
