/** Reports whether a name matches a key's patterns. A final * matches any suffix, a leading ! negates, and \ is the escape character. */
export function matchesPatterns(patterns: string[], name: string): boolean {
  const matches = (pattern: string) => {
    const tokens = pattern.match(/\\?./gsu) ?? [];
    const prefix = tokens.at(-1) === "*";
    const text = (prefix ? tokens.slice(0, -1) : tokens).map((token) => token.replace(/^\\/, "")).join("");
    return prefix ? name.normalize().startsWith(text.normalize()) : name.normalize() === text.normalize();
  };
  const including = patterns.filter((pattern) => !pattern.startsWith("!"));
  const excluded = patterns.some((pattern) => pattern.startsWith("!") && matches(pattern.slice(1)));
  return !excluded && (including.length === 0 || including.some(matches));
}
