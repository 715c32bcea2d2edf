// Guesses the initial display format, because a packet has no content type. The user can choose another format.

export type Form = "json" | "diff" | "text" | "hex";

/** The character sets that the user can choose. The names are those that TextDecoder accepts. */
export const charsets = ["utf-8", "utf-16le", "utf-16be", "windows-1252", "gb18030", "shift_jis"];

/** Format detection examines this many characters at the start of a text. */
const sampleLength = 4096;

/** Guesses the character set of the given bytes. Returns undefined if the bytes do not look like text. */
export function charsetOf(bytes: Uint8Array): string | undefined {
  if (bytes[0] === 0xff && bytes[1] === 0xfe) return "utf-16le";
  if (bytes[0] === 0xfe && bytes[1] === 0xff) return "utf-16be";
  const sample = bytes.subarray(0, sampleLength);
  const controls = sample.filter((byte) => byte < 9 || (byte > 13 && byte < 0x20 && byte !== 0x1b)).length;
  if (controls > sample.length / 10) return undefined;
  try {
    new TextDecoder("utf-8", { fatal: true }).decode(bytes, { stream: bytes.length > sampleLength }); // long content may end mid-character
    return "utf-8";
  } catch {
    return undefined;
  }
}

export function isDiff(text: string): boolean {
  return /^(diff --git |@@ -\d+(,\d+)? \+\d+|--- .*\r?\n\+\+\+ )/m.test(text.slice(0, sampleLength));
}

const signs: [language: string, sign: RegExp][] = [
  ["go", /^package \w+$|^func [\w(]/m],
  ["python", /^#!.*python|^def \w+\(|^class \w+[(:]|^from [\w.]+ import |^import [\w.]+$/m],
  ["shell", /^#!.*sh\b/],
  ["rust", /^(pub )?fn \w+|^use \w+::/m],
  ["java", /^package [\w.]+;|^public (final )?class /m],
  ["cpp", /^#include [<"]/m],
  ["typescript", /^import .* from ["']|^(export|const|function) [\w{]/m],
  ["html", /^<[!?a-z]/i],
  ["sql", /^(SELECT|INSERT INTO|CREATE TABLE|ALTER TABLE) /m],
  ["json", /^[[{]\s*["{]/],
];

/** If the metadata names a file, returns the file's extension. Otherwise it guesses the language from the text, or returns "". */
export function languageOf(text: string, metadata: Record<string, string>): string {
  const sample = text.slice(0, sampleLength);
  const named = metadata["language"] ?? /\.(\w+)$/.exec(metadata["path"] ?? metadata["file"] ?? metadata["filename"] ?? "")?.[1];
  return named ?? signs.find(([, sign]) => sign.test(sample))?.[0] ?? "";
}
