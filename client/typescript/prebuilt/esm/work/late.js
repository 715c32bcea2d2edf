import { nameOf } from "./name.js";
const warned = new WeakSet();
/** Returns the warning for an effect that was asked for after the handler returned, or undefined if the packet has had one. */
export function lateWarning(packet, method) {
    if (warned.has(packet))
        return undefined;
    warned.add(packet);
    return `${method} was called on packet ${nameOf(packet)} after the handler returned, and has no effect: await all work before returning`;
}
