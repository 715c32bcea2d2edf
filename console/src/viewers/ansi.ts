// Reads the ANSI escape sequences that colour a program's output (SGR). The result is text and class names, never markup.
// Other sequences could move the cursor or hide text in a terminal. Here they stay in the text, where they are shown as escapes.
import { linesOf, type Page, type Token } from "./lines";

export interface Styled {
  /** The text without the sequences that were understood. */
  text: string;
  /** The positions in the text at which the style changes, ascending. The first position is 0. */
  runs: { start: number; classes: string }[];
}

/** The colours are numbered from 0 to 15, as in a terminal. */
interface Style {
  colour?: number;
  background?: number;
  bold?: boolean;
  underline?: boolean;
}

/* eslint-disable no-control-regex -- each sequence starts with the control character ESC */
// gcc and grep add "erase to the end of the line" to each colour, and tput adds "use ASCII". Both are dropped.
const understood = /\x1b(?:\[([\d;:]{0,99})m|\[0?K|\(B)/g;
const unfinished = /\x1b(?:\[[\d;:]{0,99}|\()?$/;
/* eslint-enable no-control-regex */

/** Separates a text from its styles. If `growing` is true, an unfinished sequence at the end is left out until its rest arrives. */
export function parseAnsi(output: string, growing: boolean): Styled {
  const source = growing ? output.replace(unfinished, "") : output;
  const runs = [{ start: 0, classes: "" }];
  let style: Style = {};
  let removed = 0;
  const text = source.replace(understood, (sequence, parameters: string | undefined, index: number) => {
    if (parameters !== undefined) {
      style = restyle(style, parameters.split(";"));
      const [start, classes] = [index - removed, classesOf(style)];
      if (runs.at(-1)!.start === start) runs.pop();
      if (runs.at(-1)?.classes !== classes) runs.push({ start, classes });
    }
    removed += sequence.length;
    return "";
  });
  return { text, runs };
}

/** Applies the parameters of one sequence, and empties their list. Unknown parameters, such as "blink" and "conceal", are ignored. */
function restyle(before: Style, parameters: string[]): Style {
  let style = { ...before };
  while (parameters.length > 0) {
    const [first, ...parts] = parameters.shift()!.split(":");
    const code = Number(first);
    if (code === 0) style = {};
    else if (code === 1 || code === 22) style.bold = code === 1;
    else if (code === 4 || code === 24) style.underline = code === 4 && parts[0] !== "0";
    else if (code === 38 || code === 48 || code === 58) {
      // The colour follows either after colons or as further parameters. 58 is the underline's colour, which is not shown.
      const colour = extendedColour(parts.length > 0 ? parts : parameters.splice(0, parameters[0] === "2" ? 4 : 2));
      if (code !== 58) style[code === 38 ? "colour" : "background"] = colour;
    } else if (code >= 30 && code <= 49) style[code < 40 ? "colour" : "background"] = code % 10 === 9 ? undefined : code % 10;
    else if (code >= 90 && code <= 107 && code % 10 < 8) style[code < 100 ? "colour" : "background"] = 8 + (code % 10);
  }
  return style;
}

/** Maps one of 256 colours (5;N) or a true colour (2;R;G;B) to one of the 16, because only those are known to be readable. */
function extendedColour([mode, ...rest]: string[]): number | undefined {
  const values = rest.slice(-3).map(Number);
  if (mode === "2" && values.length === 3) return nearest(values);
  const n = values[0];
  if (mode !== "5" || n === undefined || n > 255) return undefined;
  if (n < 16) return n;
  if (n >= 232) return nearest(Array<number>(3).fill(8 + 10 * (n - 232)));
  const levels = [36, 6, 1].map((step) => Math.floor((n - 16) / step) % 6);
  return nearest(levels.map((level) => level && 55 + 40 * level));
}

/** Returns the colour with the nearest hue, or a grey. In a colour's number, the bits 1, 2 and 4 stand for red, green and blue. */
function nearest(rgb: number[]): number {
  const [low, high] = [Math.min(...rgb), Math.max(...rgb)];
  if (high - low < 32) return [0, 8, 7, 15][Math.min(3, high >> 6)]!;
  const hue = rgb.reduce((bits, value, i) => (value > (low + high) / 2 ? bits | (1 << i) : bits), 0);
  return high > 224 ? hue + 8 : hue;
}

function classesOf({ colour, background, bold, underline }: Style): string {
  const classes = [
    colour !== undefined && `ansi-${colour}`,
    background !== undefined && `ansi-on-${background % 8}`,
    bold && "ansi-bold",
    underline && "ansi-underline",
  ];
  return classes.filter(Boolean).join(" ");
}

/** Returns the tokens of each line of a page. A token's kind is its list of classes. */
export function ansiTokens({ text, runs }: Styled, { start, end }: Page): Token[][] {
  let [at, run] = [start, 0];
  const endOfRun = () => runs[run + 1]?.start ?? Infinity;
  return linesOf(text.slice(start, end)).map((line) => {
    const tokens: Token[] = [];
    for (const endOfLine = at + line.length; at < endOfLine; at += tokens.at(-1)!.text.length) {
      while (endOfRun() <= at) run++;
      tokens.push({ kind: runs[run]!.classes, text: text.slice(at, Math.min(endOfLine, endOfRun())) });
    }
    at += text[at] === "\r" ? 2 : 1;
    return tokens;
  });
}
