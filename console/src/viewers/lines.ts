// Text is shown one page at a time, so that the work for the browser does not depend on the content's size.

const pageLines = 400;
const pageCharacters = 16_000;

/** Page is a part of a text. It ends within a line only if that line alone is longer than a page. */
export interface Page {
  start: number;
  end: number;
  /** The number of the page's first line. Lines are numbered from 1. */
  line: number;
}

/** Token is a piece of a line. Its kind selects its colour. */
export interface Token {
  kind: string;
  text: string;
}

/** Splits a text into pages. Even an empty text has one page. */
export function pagesOf(text: string): Page[] {
  const pages: Page[] = [];
  let [start, line] = [0, 1];
  do {
    const limit = Math.min(text.length, start + pageCharacters);
    let [end, lines] = [start, 0];
    for (let at = start; at < limit && lines < pageLines; at++) {
      if (text.charCodeAt(at) !== 10) continue;
      end = at + 1;
      lines++;
    }
    if (lines === 0 || (limit === text.length && lines < pageLines)) end = isLowSurrogate(text.charCodeAt(limit)) ? limit - 1 : limit;
    pages.push({ start, end, line });
    [start, line] = [end, line + lines];
  } while (start < text.length);
  return pages;
}

function isLowSurrogate(code: number): boolean {
  return code >= 0xdc00 && code <= 0xdfff;
}

/** Splits a text into lines, without the line endings. */
export function linesOf(text: string): string[] {
  const lines = text.split(/\r?\n/);
  return lines.length > 1 && lines.at(-1) === "" ? lines.slice(0, -1) : lines;
}

/** Colours the lines of a unified diff. Each line is one token. */
export function diffTokens(lines: string[]): Token[][] {
  return lines.map((text, i) => [{ text, kind: diffKind(lines[i - 1] ?? "", text, lines[i + 1] ?? "") }]);
}

function diffKind(before: string, line: string, after: string): string {
  // A file header needs both a "---" and a "+++" line, because "--- x" alone is a removed line with the text "-- x".
  const namesFile = (line.startsWith("--- ") && after.startsWith("+++ ")) || (line.startsWith("+++ ") && before.startsWith("--- "));
  if (namesFile || line.startsWith("diff ") || line.startsWith("index ")) return "file";
  if (line.startsWith("@@")) return "hunk";
  return line.startsWith("+") ? "added" : line.startsWith("-") ? "removed" : "plain";
}

export const hexPageBytes = 4096;

/** Returns the lines of one page of a hex dump. Pages are numbered from 0. */
export function hexLines(bytes: Uint8Array, page: number, width: number): { offset: string; hex: string; text: string }[] {
  const lines = [];
  for (let at = page * hexPageBytes; at < Math.min(bytes.length, (page + 1) * hexPageBytes); at += width) {
    const row = [...bytes.subarray(at, at + width)];
    lines.push({
      offset: at.toString(16).padStart(6, "0"),
      hex: row
        .map((byte) => byte.toString(16).padStart(2, "0"))
        .join(" ")
        .padEnd(3 * width - 1),
      text: row.map((byte) => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : ".")).join(""),
    });
  }
  return lines;
}
