// Highlights code. This module is loaded when the first code is shown.
//
// The tokenizer runs on the main thread, because the content security policy forbids web workers. Some inputs
// take quadratic time. The text is therefore tokenized in short blocks, so that the page stays responsive.

import { parse } from "sugar-high/core";
import { lang, languages } from "sugar-high/lang";
import type { Token } from "./lines";

const blockCharacters = 4000;
const longestLine = 1000;

/** Returns the tokens of each line, or undefined if the language is unknown. A language is a name or a file's extension. */
export async function highlight(lines: string[], language: string, signal?: AbortSignal): Promise<Token[][] | undefined> {
  const config = languages.find(({ id }) => id === lang(language))?.config;
  if (!config) return undefined;
  const result: Token[][] = [];
  for (const block of blocksOf(lines.map((line) => (line.length > longestLine ? "" : line)))) {
    const parsed = parse(block.join("\n"), config).lines;
    result.push(...block.map((_, i) => parsed[i]?.tokens.map(({ type, value }) => ({ kind: type, text: value })) ?? []));
    await new Promise((resolve) => setTimeout(resolve));
    signal?.throwIfAborted();
  }
  // A line is not highlighted if it was too long, or if its tokens do not reproduce its text.
  return lines.map((text, i) => {
    const tokens = result[i] ?? [];
    return tokens.map((token) => token.text).join("") === text ? tokens : [{ kind: "plain", text }];
  });
}

/** Splits lines into blocks, preferably at empty lines, because comments and strings rarely span an empty line. */
function* blocksOf(lines: string[]): Generator<string[]> {
  for (let start = 0; start < lines.length;) {
    let [end, size] = [start, 0];
    while (end < lines.length && size < blockCharacters) size += (lines[end++]?.length ?? 0) + 1;
    const gap = end < lines.length ? lines.lastIndexOf("", end - 1) : -1;
    yield lines.slice(start, (start = gap > start ? gap + 1 : end));
  }
}
