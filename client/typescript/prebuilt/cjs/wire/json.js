"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.splitJson = splitJson;
exports.takeJson = takeJson;
// Lets a program pass `{ json: value }` wherever it passes content.
const errors_js_1 = require("../errors.js");
/** Returns the content and the options of a call whose argument for the content may be `{ json, ...options }`. */
function splitJson(body, options) {
    return hasJson(body) ? takeJson(body.content, { ...body, ...options }) : takeJson(body, options);
}
/** Returns the content or else the encoded option `json`, and the other options. */
function takeJson(content, options) {
    if (!hasJson(options))
        return [content, options]; // the caller checks the content
    const { json, ...rest } = options;
    if (content !== undefined && json !== undefined)
        throw (0, errors_js_1.invalid)("json", "is set together with content: remove one of them");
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
        throw (0, errors_js_1.invalid)("json", `is not a JSON value: ${(0, errors_js_1.messageOf)(error)}`);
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
