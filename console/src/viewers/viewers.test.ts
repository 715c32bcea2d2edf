import assert from "node:assert/strict";
import { test } from "node:test";
import { charsetOf, isDiff, languageOf } from "./detect";
import { highlight } from "./highlight";
import { membersOf, rootOf, type Span } from "./json";
import { diffTokens, hexLines, linesOf, pagesOf } from "./lines";

/** Returns a function that picks a pseudo-random list element. The seed makes the picks reproducible. */
function picker(seed: number) {
  let state = seed;
  return <T>(choices: readonly T[]): T => choices[((state = (Math.imul(state, 1664525) + 1013904223) >>> 0) >>> 8) % choices.length]!;
}

/** Rebuilds a JSON value by reading two members at a time, like a user who expands the whole tree. */
function unfold(text: string, span: Span): unknown {
  const source = (part: Span): unknown => JSON.parse(text.slice(part.start, part.end));
  if (!"[{".includes(text[span.start]!)) return source(span);
  let { members, more } = membersOf(text, span, 2);
  while (more) {
    const next = membersOf(text, span, 2, members.at(-1));
    [members, more] = [[...members, ...next.members], next.more];
  }
  return text[span.start] === "["
    ? members.map((one) => unfold(text, one))
    : Object.fromEntries(members.map((one) => [source(one.key!), unfold(text, one)]));
}

test("JSON is accepted and read exactly as by JSON.parse", () => {
  const pick = picker(1);
  const scalars = ["0", "120", "-1.5e+3", "true", "null", '""', '"a\\"]}"', '"\\u00e9\\\\"', '"支,"'];
  const space = () => pick(["", "", " ", "\r\n\t"]);
  const some = (make: () => string) => Array.from({ length: pick([0, 1, 2, 5]) }, make).join(",") + space();
  const value = (depth: number): string => {
    const kind = depth === 0 ? "scalar" : pick(["scalar", "array", "object"]);
    const member = () => `${space()}${pick(scalars.slice(5))}${space()}:${value(depth - 1)}`;
    return (
      space() + (kind === "scalar" ? pick(scalars) : kind === "array" ? `[${some(() => value(depth - 1))}]` : `{${some(member)}}`) + space()
    );
  };
  let refused = 0;
  for (let i = 0; i < 5000; i++) {
    const valid = value(3);
    const at = pick([...Array(valid.length).keys()]);
    const text = valid.slice(0, at) + pick(["", "", ...'[]{},:"\\0-.e\n'.split("")]) + valid.slice(at + pick([0, 1]));
    let expected: unknown;
    try {
      expected = JSON.parse(text);
    } catch {
      refused++;
    }
    const root = rootOf(text);
    assert.deepEqual(root && unfold(text, root), expected, text);
  }
  assert.ok(refused > 1000 && refused < 4500, `${refused} texts were invalid`);
});

test("JSON keeps large numbers and repeated keys, and may have any depth", () => {
  const text = '{"id": 12345678901234567890123, "id": 1.10}';
  const { members } = membersOf(text, rootOf(text)!, 10);
  assert.deepEqual(
    members.map(({ start, end }) => text.slice(start, end)),
    ["12345678901234567890123", "1.10"],
  );
  assert.deepEqual(rootOf("[".repeat(500_000) + "]".repeat(500_000)), { start: 0, end: 1_000_000 });
  assert.equal(rootOf("[".repeat(500_000)), undefined);
});

test("pages are bounded, cover the text, count its lines and split no character", () => {
  const pick = picker(2);
  for (let i = 0; i < 60; i++) {
    const text = Array.from({ length: pick([0, 1, 3, 6]) }, () => pick(["\n", "a", "😀", "line\r\n"]).repeat(pick([1, 400, 9000]))).join(
      "",
    );
    const pages = pagesOf(text);
    const parts = pages.map(({ start, end }) => text.slice(start, end));
    assert.equal(parts.join(""), text);
    for (const [index, part] of parts.entries()) {
      assert.ok(part.length <= 16_000 && linesOf(part).length <= 400 && !/\p{Cs}/u.test(part));
      assert.equal(pages[index]!.line, text.slice(0, pages[index]!.start).split("\n").length);
    }
  }
});

test("a removed SQL comment is not a file's header", () => {
  const lines = ["--- a/x.sql", "+++ b/x.sql", "@@ -1,2 +1,2 @@", "--- old", " same", "+new"];
  assert.ok(isDiff(lines.join("\n")));
  assert.ok(!isDiff("---\n- a list\n+ of things"));
  assert.deepEqual(
    diffTokens(lines).map(([token]) => token!.kind),
    ["file", "file", "hunk", "removed", "plain", "added"],
  );
});

test("a hex dump has offsets, bytes and their letters", () => {
  const bytes = new Uint8Array([...new Uint8Array(4096), 0x3c, 0x00, 0xff]);
  assert.deepEqual(hexLines(bytes, 1, 4), [{ offset: "001000", hex: "3c 00 ff   ", text: "<.." }]);
});

test("text is told from other bytes", () => {
  assert.equal(charsetOf(Buffer.from("Größe \u001b[31m支付")), "utf-8");
  assert.equal(charsetOf(Buffer.from("支".repeat(2000)).subarray(0, 5000)), "utf-8", "a preview may end within a character");
  assert.equal(charsetOf(Buffer.from("\ufeffhello", "utf16le")), "utf-16le");
  assert.equal(charsetOf(Buffer.from("Größe", "latin1")), undefined);
  assert.equal(charsetOf(new Uint8Array(100)), undefined);
});

test("the metadata names the language, or else the text suggests it", () => {
  assert.equal(languageOf("package main\n", { path: "src/lib.rs" }), "rs");
  assert.equal(languageOf("// Hi.\npackage main\n", {}), "go");
  assert.equal(languageOf("Dear reader,", {}), "");
});

test("highlighting keeps each line's text, whatever the input", async () => {
  assert.deepEqual((await highlight(["func main() {}"], "go"))![0]![0], { kind: "keyword", text: "func" });
  assert.equal(await highlight(["x"], "cobol"), undefined);
  const pick = picker(3);
  for (const language of ["go", "ts", "py", "html", "yaml", "md", "sh", "rs"]) {
    const word = () =>
      pick(["a<", "/*", "*/", '"', "`${", "'", "\\", "\r", "\0", "😀", "<b>", " ", "if"]).repeat(pick([1, 1, 1, 1, 2, 3, 600]));
    const lines = Array.from({ length: 30 }, () => Array.from({ length: pick([0, 2, 6]) }, word).join(""));
    const tokens = await highlight(lines, language);
    assert.deepEqual(
      tokens!.map((line) => line.map(({ text }) => text).join("")),
      lines,
    );
  }
});
