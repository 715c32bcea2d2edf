import { useMemo } from "preact/hooks";
import { useOnce } from "../api/usePoll";
import { pieces } from "../lib/visible";
import { ansiTokens, type Styled } from "./ansi";
import { diffTokens, linesOf, pagesOf, type Page, type Token } from "./lines";
import { Paged } from "./Paged";
import "./ansi.css";

interface Props {
  label: string;
  text: string;
  /** The name of a language, a file's extension, or "diff". If it is not set, the text is not highlighted. */
  language?: string;
}

/** Shows text of any length, with line numbers. */
export function TextView({ label, text, language = "" }: Props) {
  const pages = useMemo(() => pagesOf(text), [text]);
  return (
    <Paged label={label} pages={pages.length}>
      {(index) => <Lines text={text.slice(pages[index]!.start, pages[index]!.end)} first={pages[index]!.line} language={language} />}
    </Paged>
  );
}

function Lines({ text, first, language }: { text: string; first: number; language: string }) {
  const lines = useMemo(() => linesOf(text), [text]);
  // The code is shown as plain text while the highlighter is loading, or if loading it fails.
  const { data } = useOnce(
    async (signal) => (language && language !== "diff" ? (await import("./highlight")).highlight(lines, language, signal) : undefined),
    [lines, language],
  );
  return useMemo(() => {
    const tokens = data ?? (language === "diff" ? diffTokens(lines) : lines.map((line) => [{ kind: "plain", text: line }]));
    return (
      <div class="lines" style={{ "--digits": String(first + lines.length).length }}>
        {tokens.map((line, i) => (
          <div data-line={first + i} class={language === "diff" ? `diff-${line[0]!.kind}` : undefined}>
            <span>{line.map(draw)}</span>
          </div>
        ))}
      </div>
    );
  }, [data, lines, first, language]);
}

const coloured = new Set(["keyword", "string", "class", "property", "entity", "comment"]);

function draw({ kind, text }: Token) {
  return coloured.has(kind) ? <span class={`token-${kind}`}>{escaped(text)}</span> : escaped(text);
}

function escaped(text: string) {
  return pieces(text, true).map((piece) => (piece.escaped ? <span class="escape">{piece.text}</span> : piece.text));
}

/** Shows a program's output in its colours, with line numbers. The view follows the end while the output grows. */
export function AnsiView({ label, styled }: { label: string; styled: Styled }) {
  const pages = useMemo(() => pagesOf(styled.text), [styled]);
  return (
    <Paged label={label} pages={pages.length} follow>
      {(index) => <AnsiLines styled={styled} page={pages[index]!} />}
    </Paged>
  );
}

function AnsiLines({ styled, page }: { styled: Styled; page: Page }) {
  return useMemo(() => {
    const lines = ansiTokens(styled, page);
    return (
      <div class="lines" style={{ "--digits": String(page.line + lines.length).length }}>
        {lines.map((line, i) => (
          <div data-line={page.line + i}>
            <span>{line.map(({ kind, text }) => (kind ? <span class={kind}>{escaped(text)}</span> : escaped(text)))}</span>
          </div>
        ))}
      </div>
    );
  }, [styled, page]);
}
