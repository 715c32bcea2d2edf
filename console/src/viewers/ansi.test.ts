import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { ansiTokens, parseAnsi } from "./ansi";
import { pagesOf } from "./lines";

/** Returns the lines of the last page, with each styled token as <classes|text>. */
function drawn(output: string, growing = false): string {
  const styled = parseAnsi(output, growing);
  return ansiTokens(styled, pagesOf(styled.text).at(-1)!)
    .map((line) => line.map(({ kind, text }) => (kind ? `<${kind.replaceAll("ansi-", "")}|${text}>` : text)).join(""))
    .join("\n");
}

test("colours, bold and underline become classes", () => {
  for (const [output, expected] of [
    ["a^[31mb^[0mc^[92md^[me", "a<1|b>c<10|d>e"],
    ["^[1;4;33;44ma^[22mb^[24mc^[39md^[49me", "<3 on-4 bold underline|a><3 on-4 underline|b><3 on-4|c><on-4|d>e"],
    ["^[01;31m^[Ka^[m^[Kb^[101mc^(B^[md", "<1 bold|a>b<on-1|c>d"],
    ["^[31ma\r\n\nb^[0m\r\nc", "<1|a>\n\n<1|b>\nc"],
    ["^[38;5;4ma^[38;5;196mb^[38;5;28mc^[38;5;244md^[48;5;226;1me", "<4|a><9|b><2|c><7|d><7 on-3 bold|e>"],
    ["^[38;2;0;160;170;4ma^[0;38:2::200:0:200mb^[38:5:3mc^[38;2;0;0;0md", "<6 underline|a><5|b><3|c><0|d>"],
    ["^[8;5ma^[58;5;1mb^[38;5;999mc^[38;2;1md^[38me^[4:0mf", "abcdef"],
    [`^[32m${"\n".repeat(400)}next page`, "<2|next page>"],
  ]) {
    assert.equal(drawn(output!.replaceAll("^", "\x1b")), expected, output);
  }
});

test("other sequences stay in the text", () => {
  const output = "a\x1b[2J\x1b[1A\x1b]8;;javascript:alert(1)\x07link\x1b]0;title\x07\x1b[?25l\x1b[3";
  assert.equal(drawn(output), output);
});

test("no part of a sequence is shown while its rest is on the way", () => {
  const output = "a\x1b[38;5;196mb\x1b(B\x1b[mc";
  for (let at = 1; at <= output.length; at++) assert.match(drawn(output.slice(0, at), true), /^a(<9\|b>c?)?$/);
});

function luminance(hex: string): number {
  const linear = (value: number) => (value <= 0.04045 ? value / 12.92 : ((value + 0.055) / 1.055) ** 2.4);
  return [0.2126, 0.7152, 0.0722].reduce((sum, share, i) => sum + share * linear(parseInt(hex.slice(2 * i, 2 * i + 2), 16) / 255), 0);
}

test("each colour is readable on each background, in light and dark", () => {
  const rules = readFileSync("src/viewers/ansi.css", "utf8");
  const tokens = readFileSync("src/styles/tokens.css", "utf8");
  const used = (pattern: RegExp) => [...rules.matchAll(pattern)].map((match) => match[1]!);
  const [colours, backgrounds] = [used(/color: var\((.*)\)/g), used(/background: var\((.*)\)/g)];
  assert.equal(new Set(used(/\.(ansi-(on-)?\d+)/g)).size, 16 + 8);
  for (const theme of [0, 1]) {
    const light = (name: string) => luminance([...tokens.matchAll(new RegExp(`${name}: #(\\w{6})`, "g"))][theme]![1]!) + 0.05;
    for (const colour of colours) {
      for (const background of [...backgrounds, "--surface"]) {
        const ratio = light(colour) / light(background);
        assert.ok(Math.max(ratio, 1 / ratio) >= 4.5, `${colour} on ${background} in theme ${theme}`);
      }
    }
  }
});
