/** Names a packet in a message. The scope of its key would only distract there. */
export declare function nameOf(packet: {
    readonly key: string;
}): string;
