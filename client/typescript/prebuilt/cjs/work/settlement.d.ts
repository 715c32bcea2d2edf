import type { Delivery } from "./delivery.js";
import { type Settlement } from "./messages.js";
/** Settles a packet as done. If the result cannot be stored, the packet becomes a dead letter, because a retry would fail the same way. */
export declare function doneSettlement(packet: Delivery): Settlement;
/** If `holdTenantMs` is positive, a retry also holds the packet's tenant for that time. */
export declare function failedSettlement(packet: Delivery, error: unknown, holdTenantMs?: number): Settlement;
/** Builds a settlement that releases this packet and the later packets of its lease, without counting an attempt. */
export declare function releaseSettlement(packet: Delivery, started: boolean): Settlement;
/** Returns how many of the unsent settlements from `at` on can be sent as one range. It is at least 1, and at most `limit`. */
export declare function rangeLength(list: Settlement[], at: number, limit: number): number;
/** Encodes a handler's result. Bytes are copied, because the handler may reuse its buffer before the settlement is answered. */
export declare function encodeResult(value: unknown): Uint8Array | undefined;
/** Throws if a handler has returned a generator. */
export declare function refuseGenerator(value: unknown): void;
/** Truncates an error's text to the node's limit, without splitting a character. */
export declare function excerpt(text: string): string;
