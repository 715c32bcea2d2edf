"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.lateWarning = lateWarning;
const name_js_1 = require("./name.js");
const warned = new WeakSet();
/** Returns the warning for an effect that was asked for after the handler returned, or undefined if the packet has had one. */
function lateWarning(packet, method) {
    if (warned.has(packet))
        return undefined;
    warned.add(packet);
    return `${method} was called on packet ${(0, name_js_1.nameOf)(packet)} after the handler returned, and has no effect: await all work before returning`;
}
