/** Returns the warning for an effect that was asked for after the handler returned, or undefined if the packet has had one. */
export declare function lateWarning(packet: {
    key: string;
}, method: string): string | undefined;
