/** Names a packet in a message. The scope of its key would only distract there. */
export function nameOf(packet) {
    return packet.key.replace(/@\d+$/, "");
}
