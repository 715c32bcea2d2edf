import { type JsonContent, type WithJson } from "../wire/json.js";
import { type Content, type Priority } from "../wire/packet.js";
import { Reader } from "../wire/reader.js";
import type { WorkContext } from "./options.js";
import { AWAITS_RENEWAL, type BatchPacket, type CallState, EXTEND_LEASE, type Extendable, type Limited, type NextOptions, type Output, RESTART_LIMIT } from "./packet.js";
/** What a delivery needs from its worker. */
export interface DeliveryContext extends WorkContext {
    extendLease(packet: Delivery, ms: number): void;
}
/** A decoded `Delivery` message, plus the values that the handler sets for the settlement. Handlers see it as a `Packet`. */
export declare class Delivery implements BatchPacket, Extendable, Limited, WithJson {
    #private;
    readonly repo: string;
    /** The verified, decompressed content. It is empty until `prepare` has run. */
    content: Uint8Array<ArrayBufferLike>;
    sequence: number;
    attempt: number;
    leaseToken: number;
    redriveOf: number;
    suspect: boolean;
    tenant: string;
    superseded: number;
    supersededMetadata: Record<string, string>;
    leaseMs: number;
    redelivered: boolean;
    /** Whether the node sent this packet beyond the batch size, to clear a backlog. It does not count against the worker's credit. */
    extra: boolean;
    /** Whether the lease goes before those that the worker has read ahead. */
    startsFirst: boolean;
    finished: boolean;
    result: unknown;
    reportedCost: number | undefined;
    nextPackets: Uint8Array[] | undefined;
    constructor(reader: Reader, repoGuess: string, context: DeliveryContext);
    /** When the lease expires, according to the node's clock. */
    get leaseExpiresAt(): number;
    get baseRepo(): string;
    get key(): string;
    get text(): string;
    get id(): string;
    get kind(): string;
    get metadata(): Record<string, string>;
    get priority(): Priority;
    get traceparent(): string;
    get createdAt(): Date | undefined;
    get acceptedAt(): Date;
    get cost(): number;
    get depth(): number;
    get signal(): AbortSignal;
    get output(): Output;
    json(): unknown;
    setCost(cost: number): void;
    next(body: Content | JsonContent, given?: NextOptions): void;
    done(result?: unknown): void;
    [EXTEND_LEASE](ms: number): void;
    get [AWAITS_RENEWAL](): boolean;
    [RESTART_LIMIT](delayMs: number): void;
    /** Attaches the packet to a handler call. If an earlier call left the packet unsettled, the result from that call is discarded. */
    join(call: CallState): void;
    /** Verifies and decompresses the content. It returns a promise only if the codec is asynchronous. */
    prepare(): Promise<void> | undefined;
    /** Discards the handler's result and follow-up packets. The reported cost stays, because it also applies to a failed attempt. */
    discardReply(): void;
    /** If live output is still being sent, returns a promise that resolves when the output is stored or dropped. */
    flushOutput(): Promise<void> | undefined;
}
