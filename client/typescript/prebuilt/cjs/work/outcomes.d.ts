/** Reports whether `error` is a `Dead` of any copy of this package. */
export declare function isDead(error: unknown): error is Dead;
/** Reports whether `error` is a `Retry` or a `HoldGroup` of any copy of this package. */
export declare function isRetry(error: unknown): error is Retry;
/** Reports whether `error` is a `HoldGroup` of any copy of this package. */
export declare function isHold(error: unknown): error is HoldGroup;
/** A copy of the global type ErrorOptions, which is missing in programs whose target is older than ES2022. */
interface ErrorOptions {
    cause?: unknown;
}
export interface RetryOptions extends ErrorOptions {
    /** The shortest delay, capped at a day. The group's back-off applies if it is longer. */
    afterMs?: number;
    /** The attempt does not count, because the packet is not at fault. */
    uncharged?: boolean;
    /** The text of the failure, as a dead letter shows it. */
    message?: string;
}
/** Thrown by a handler: the packet is delivered again later. */
export declare class Retry extends Error {
    readonly name: string;
    readonly afterMs: number;
    readonly uncharged: boolean;
    constructor(options?: RetryOptions | string);
}
/** Thrown by a handler: no worker of the group gets a packet for `afterMs`. The attempt is not charged. */
export declare class HoldGroup extends Retry {
    readonly name = "HoldGroup";
    constructor(options?: Omit<RetryOptions, "uncharged">);
}
/** Thrown by a handler: the packet becomes a dead letter at once, even if it has attempts left. */
export declare class Dead extends Error {
    readonly name = "Dead";
    constructor(message?: string, options?: ErrorOptions);
}
/** The reason of `packet.signal` when the lease has ended. Another worker may have the packet already. */
export declare class LeaseLost extends Error {
    readonly why: string;
    readonly revoked: boolean;
    readonly name = "LeaseLost";
    /** @param revoked A cancel, seek, purge or a newer packet has ended the lease. The attempt does not count. */
    constructor(why: string, revoked?: boolean);
}
/** The reason of `packet.signal` when the handler has run for `timeLimitMs`. The attempt has failed. */
export declare class TimeLimitExceeded extends Error {
    readonly limitMs: number;
    readonly name = "TimeLimitExceeded";
    constructor(limitMs: number);
}
/** The reason of `packet.signal` when the drain timeout has passed. The packet is released, and the attempt does not count. */
export declare class DrainTimedOut extends Error {
    readonly name = "DrainTimedOut";
    constructor();
}
/** Returns the text of a handler's error, with its causes. Only unexpected errors show their stack. */
export declare function describe(error: unknown, depth?: number): string;
export {};
