"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.nameOf = nameOf;
/** Names a packet in a message. The scope of its key would only distract there. */
function nameOf(packet) {
    return packet.key.replace(/@\d+$/, "");
}
