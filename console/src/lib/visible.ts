// Characters that are invisible, or that reorder the text around them, could make one name look like another.
// Joiners and variation selectors are not escaped after a non-ASCII character, because emoji and several scripts need them.
const hidden = /(?!(?<=\P{ASCII})[\u200c\u200d]|(?<=\P{ASCII})[\ufe0e\ufe0f])[\p{Cc}\p{Cs}\p{Zl}\p{Zp}\p{Default_Ignorable_Code_Point}]/gu;

export interface Piece {
  text: string;
  /** True if this piece is the escaped form of hidden characters. */
  escaped: boolean;
}

const short: Record<string, string> = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };

function escape(character: string): string {
  const code = character.codePointAt(0)!;
  return short[character] ?? (code < 0x100 ? `\\x${code.toString(16).padStart(2, "0")}` : `\\u{${code.toString(16)}}`);
}

/** Splits text into plain and escaped pieces. If `multiline` is true, line breaks and tabs are not escaped. */
export function pieces(text: string, multiline = false): Piece[] {
  const result: Piece[] = [];
  let from = 0;
  for (const { 0: character, index } of text.matchAll(hidden)) {
    if (multiline && (character === "\n" || character === "\t" || text.startsWith("\r\n", index))) continue;
    if (index > from) result.push({ text: text.slice(from, index), escaped: false });
    const last = result.at(-1);
    if (last?.escaped) last.text += escape(character);
    else result.push({ text: escape(character), escaped: true });
    from = index + character.length;
  }
  if (from < text.length) result.push({ text: text.slice(from), escaped: false });
  return result;
}

/** Escapes the invisible characters in a text. Use it for titles, labels and options. */
export function visible(text: string): string {
  return text.replace(hidden, escape);
}
