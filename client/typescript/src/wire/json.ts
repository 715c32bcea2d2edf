// Lets a program pass `{ json: value }` wherever it passes content.
import { invalid, messageOf } from "../errors.js";
import type { Content } from "./packet.js";

/** A value that is sent as JSON, in place of the content. */
export interface JsonContent {
  json: unknown;
}

/** The client adds this method to each packet. It is not part of `Packet`, because the tests of users implement that. */
export interface WithJson {
  /** Parses the content as JSON, or throws a SyntaxError. */
  // eslint-disable-next-line @typescript-eslint/no-explicit-any -- the type of JSON.parse
  json(): any;
}

/** Returns the content and the options of a call whose argument for the content may be `{ json, ...options }`. */
export function splitJson<Options>(body: Content | JsonContent, options: Options): [Content, Options] {
  return hasJson(body) ? takeJson(body.content, { ...body, ...options }) : takeJson(body as Content, options);
}

/** Returns the content or else the encoded option `json`, and the other options. */
export function takeJson<Options>(content: Content | undefined, options: Options): [Content, Options] {
  if (!hasJson(options)) return [content!, options]; // the caller checks the content
  const { json, ...rest } = options;
  if (content !== undefined && json !== undefined) throw invalid("json", "is set together with content: remove one of them");
  return [content ?? stringify(json), rest as Options];
}

function hasJson(value: unknown): value is JsonContent & { content?: Content } {
  return typeof value === "object" && value !== null && "json" in value;
}

function stringify(json: unknown): string {
  try {
    return JSON.stringify(json, refuseLoss);
  } catch (error) {
    throw invalid("json", `is not a JSON value: ${messageOf(error)}`);
  }
}

/** Throws for a value that JSON.stringify would drop, or turn into null or {}. An undefined property counts as absent. */
function refuseLoss(this: unknown, key: string, value: unknown): unknown {
  const type = Object.prototype.toString.call(value).slice(8, -1);
  const absent = value === undefined && key !== "" && !Array.isArray(this);
  if (absent || Number.isFinite(value) || ["Null", "Boolean", "String", "Array", "Object"].includes(type)) return value;
  throw new TypeError((typeof value === "number" ? String(value) : type) + (key && ` at ${JSON.stringify(key)}`));
}
