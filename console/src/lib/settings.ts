// Helpers for forms that edit the settings from the OpenAPI file. Users enter each value in the syntax of its command-line flag.
import { described } from "../api/generated/settings";
import type { Command } from "./command";
import { parseDuration } from "./format";

export interface Setting {
  name: string;
  flag: string;
  label: string;
  help: string;
  /** The OpenAPI format of the setting, or its type if it has no format. */
  kind: string;
  /** If the setting is a map, this is the OpenAPI type of its values. Strings are durations. */
  values?: string;
  choices?: string[];
  /** True if the setting cannot be changed after creation. */
  fixed?: boolean;
  /** If this setting is a rate, `period` names the setting that holds the rate's period. */
  period?: string;
}

/** Maps the name of a setting to the text in its form field. */
export type Texts = Record<string, string>;

export const groupSettings: Setting[] = described.map((setting) => {
  const words = setting.name.replaceAll("_", " ").replace("ttl", "TTL");
  const help = setting.help.replace("`DURATION`", "this duration").replace("`NAME` of the", "the").replaceAll("`", "");
  return { ...setting, label: words[0]!.toUpperCase() + words.slice(1), help };
});

/** Drops trailing zero units: "1h0m0s" becomes "1h". */
function shortDuration(text: string): string {
  return text.replace(/(?<=[hm])0s$/, "").replace(/(?<=h)0m$/, "");
}

/** Reads a setting's value from the node's answer, and returns it as text. Returns "" if the setting has no value. */
export function textOf({ name, kind, period = "" }: Setting, answer: object): string {
  const values = answer as Record<string, string | undefined>;
  const value: unknown = values[name];
  if (!value || value === "0s" || value === "0%") return "";
  if (name === "variant") return `${values.variant!}=${values.variant_share ?? "0%"}`;
  if (kind === "rate") return `${values[name]!}/${shortDuration(values[period] ?? "1s").replace(/^1(?=[smh]$)/, "")}`;
  if (kind === "go-duration") return shortDuration(values[name]!);
  if (kind === "object")
    return Object.entries(value as Record<string, string | number>)
      .map(([key, entry]) => `${key}=${shortDuration(String(entry))}`)
      .join(",");
  return Array.isArray(value) ? value.join(",") : typeof value === "string" ? value : JSON.stringify(value);
}

const zeros: Record<string, string> = {
  integer: "0",
  uint64: "0",
  size: "0",
  rate: "0",
  "go-duration": "0s",
  percentage: "0%",
  boolean: "false",
};

const list = (text: string) =>
  text
    .split(",")
    .map((item) => item.trim())
    .filter(Boolean);

function splitPair(text: string): [string, string] {
  const at = text.lastIndexOf("=");
  return at < 0 ? [text, ""] : [text.slice(0, at), text.slice(at + 1)];
}

/** Reads "a=1,b=2". Only a comma after a value separates two pairs, because a key such as a tenant's name may contain commas. */
function pairsOf(text: string): Map<string, string> {
  const pairs = text.split(/(?<==[^,=]*),/).filter((pair) => pair.trim());
  return new Map(pairs.map(splitPair).map(([key, value]) => [key.trim(), value.trim()]));
}

/** Returns the entries of a map that an edit has changed. A removed entry gets the value `zero`. */
function changedPairs(before: string, after: string, zero: string): [string, string][] {
  const [old, now] = [pairsOf(before), pairsOf(after)];
  const removed = [...old.keys()].filter((key) => !now.has(key)).map((key): [string, string] => [key, zero]);
  return [...removed, ...[...now].filter(([key, value]) => old.get(key) !== value)];
}

/** Returns the request body and the command flags for the settings that the user has changed. Clearing a field removes its setting. */
export function changesOf(settings: Setting[], answer: object, texts: Texts, now: number) {
  const body: Record<string, unknown> = {};
  const flags: NonNullable<Command["flags"]> = {};
  for (const setting of settings) {
    const { name, flag, kind } = setting;
    const before = textOf(setting, answer);
    if ((texts[name]?.trim() ?? before) === before) continue;
    const text = texts[name]!.trim() || (zeros[kind] ?? "");
    body[name] = flags[flag] = text;
    if (kind === "boolean") body[name] = flags[flag] = text === "true";
    else if (kind === "array") body[name] = list(text);
    else if (kind === "object") {
      const numeric = setting.values === "integer";
      const pairs = changedPairs(before, text, numeric ? "0" : "0s");
      body[name] = Object.fromEntries(pairs.map(([key, value]) => [key, numeric && /^\d+$/.test(value) ? Number(value) : value]));
      flags[flag] = pairs.map((pair) => pair.join("="));
    } else if (zeros[kind] === "0" && /^\d+$/.test(text)) body[name] = Number(text);
    // The API does not accept the command line's forms "NAME=SHARE" (variant) and "-2h" (start), so convert them.
    else if (name === "variant" && text.includes("=")) [body.variant, body.variant_share] = splitPair(text);
    else if (name === "start" && /^-(\d+[smhd])+$/.test(text)) {
      body.start = new Date(now + parseDuration(text.replace(/(\d+)d/, (_, days: string) => `${24 * Number(days)}h`))).toISOString();
    }
  }
  return { body, flags };
}
