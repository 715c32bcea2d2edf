/** Names a packet in a message. The scope of its key would only distract there. */
export function nameOf(packet: { readonly key: string }): string {
  return packet.key.replace(/@\d+$/, "");
}
