import { WaystationError } from "../errors.js";
import type { CallOptions } from "../net/connection.js";
import type { Receipt } from "../wire/publish.js";
import type { Encoded } from "./encoder.js";
import type { Publisher } from "./publisher.js";
import type { Window } from "./window.js";
export interface PublishManyOptions extends CallOptions {
    /** Called with each receipt and the index of its packet. Receipts arrive in order within a repository, but not across repositories. */
    onReceipt?: ((receipt: Receipt, index: number) => void) | undefined;
}
/** Packets of `publishMany` have failed. `cause` and `code` come from the first failed packet. */
export declare class UnsentError extends WaystationError {
    readonly failures: {
        index: number;
        error: Error;
    }[];
    readonly taken: number;
    name: string;
    /**
     * @param failures The failed packets, sorted by index.
     * @param taken How many packets were read from the source. Each of these packets is either stored or listed in `failures`.
     */
    constructor(failures: {
        index: number;
        error: Error;
    }[], taken: number);
}
/** Publishes all packets of an iterable, and pauses while too many are unconfirmed. For speed, it creates no promise per packet. */
export declare function publishMany<T>(publisher: Publisher, window: Window, source: Iterable<T> | AsyncIterable<T>, encode: (item: T) => Encoded, options: PublishManyOptions): Promise<number>;
