// Lets a program pass `{ json: value }` wherever it passes content.
import { invalid, messageOf } from "../errors.js";
/** Returns the content and the options of a call whose argument for the content may be `{ json, ...options }`. */
export function splitJson(body, options) {
    return hasJson(body) ? takeJson(body.content, { ...body, ...options }) : takeJson(body, options);
}
/** Returns the content or else the encoded option `json`, and the other options. */
export function takeJson(content, options) {
    if (!hasJson(options))
        return [content, options]; // the caller checks the content
    const { json, ...rest } = options;
    if (content !== undefined && json !== undefined)
        throw invalid("json", "is set together with content: remove one of them");
    return [content ?? stringify(json), rest];
}
function hasJson(value) {
    return typeof value === "object" && value !== null && "json" in value;
}
function stringify(json) {
    try {
        return JSON.stringify(json, refuseLoss);
    }
    catch (error) {
        throw invalid("json", `is not a JSON value: ${messageOf(error)}`);
    }
}
/** Throws for a value that JSON.stringify would drop, or turn into null or {}. An undefined property counts as absent. */
function refuseLoss(key, value) {
    const type = Object.prototype.toString.call(value).slice(8, -1);
    const absent = value === undefined && key !== "" && !Array.isArray(this);
    if (absent || Number.isFinite(value) || ["Null", "Boolean", "String", "Array", "Object"].includes(type))
        return value;
    throw new TypeError((typeof value === "number" ? String(value) : type) + (key && ` at ${JSON.stringify(key)}`));
}
