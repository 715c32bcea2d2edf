"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.checkOptions = checkOptions;
exports.checkIterable = checkIterable;
exports.checkNumber = checkNumber;
exports.checkInteger = checkInteger;
exports.checkFlag = checkFlag;
exports.checkText = checkText;
exports.utf8Length = utf8Length;
exports.isBytes = isBytes;
exports.typeName = typeName;
// Run-time checks of arguments. They are needed because no compiler checks the calls from plain JavaScript.
const errors_js_1 = require("./errors.js");
/** Throws if an option has an unknown name. */
function checkOptions(options, known) {
    if (typeof options !== "object" || options === null)
        throw (0, errors_js_1.invalid)("options", `must be an object, not ${typeName(options)}`);
    for (const name in options) {
        if (!known.has(name))
            throw (0, errors_js_1.invalid)(name, `there is no such option: use ${[...known].join(", ")}`);
    }
}
/** Throws unless `value` is an object that has one of the given iterator symbols. Strings and bytes are rejected. */
function checkIterable(field, value, ways) {
    if (typeof value === "object" && value !== null && !isBytes(value) && ways.some((way) => way in value))
        return;
    throw (0, errors_js_1.invalid)(field, `must be an array or another iterable of packets, not ${isBytes(value) ? "bytes" : typeName(value)}`);
}
/** Returns `value` if it is a number from `min` to `max`, and throws otherwise. */
function checkNumber(field, value, min, max) {
    if (typeof value === "number" && value >= min && value <= max)
        return value;
    const range = max === Infinity ? `of at least ${min}` : `from ${min} to ${max}`;
    throw (0, errors_js_1.invalid)(field, `must be a number ${range}, not ${typeof value === "number" ? value : typeName(value)}`);
}
/** Returns `value` if it is an integer from `min` to `max`, and throws otherwise. */
function checkInteger(field, value, min, max = Number.MAX_SAFE_INTEGER) {
    const n = checkNumber(field, value, min, max);
    if (!Number.isInteger(n))
        throw (0, errors_js_1.invalid)(field, `must be a whole number, not ${n}`);
    return n;
}
/** Returns whether an optional flag is set. Other types than boolean are rejected, so that the string "false" does not count as true. */
function checkFlag(field, value) {
    if (value === undefined || typeof value === "boolean")
        return value === true;
    throw (0, errors_js_1.invalid)(field, `must be true or false, not ${typeName(value)}`);
}
const LONE_SURROGATE = /\p{Surrogate}/u;
/** Returns `value` if it is a valid Unicode string of at most `maxBytes` bytes in UTF-8, and throws otherwise. */
function checkText(field, value, maxBytes) {
    if (typeof value !== "string")
        throw (0, errors_js_1.invalid)(field, `must be a string, not ${typeName(value)}`);
    if (LONE_SURROGATE.test(value))
        throw (0, errors_js_1.invalid)(field, "is not valid Unicode: it has half of a surrogate pair");
    if (value.length * 3 > maxBytes && utf8Length(value) > maxBytes)
        throw (0, errors_js_1.invalid)(field, `${utf8Length(value)} bytes, at most ${maxBytes}`);
    return value;
}
/** Returns the number of bytes that the text has in UTF-8. The text must be valid Unicode. */
function utf8Length(text) {
    let bytes = text.length;
    for (let i = 0; i < text.length; i++) {
        const unit = text.charCodeAt(i);
        if (unit >= 0x80)
            bytes += unit < 0x800 || (unit & 0xf800) === 0xd800 ? 1 : 2;
    }
    return bytes;
}
/** Like `instanceof Uint8Array`, but also true for arrays from another JavaScript realm, such as a test runner's sandbox. */
function isBytes(value) {
    return value instanceof Uint8Array || (ArrayBuffer.isView(value) && Object.prototype.toString.call(value) === "[object Uint8Array]");
}
function typeName(value) {
    return value === null ? "null" : Array.isArray(value) ? "array" : typeof value;
}
