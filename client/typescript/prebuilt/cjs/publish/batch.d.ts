import { WaystationError } from "../errors.js";
import type { CallOptions } from "../net/connection.js";
import type { Receipt } from "../wire/publish.js";
import type { Encoded } from "./encoder.js";
import type { Publisher } from "./publisher.js";
/** A packet of a batch has failed. The packet's index is `receipts.length`. The error code is copied from `cause`. */
export declare class BatchError extends WaystationError {
    readonly receipts: Receipt[];
    name: string;
    /** @param receipts The receipts of the packets before the failed packet. */
    constructor(cause: WaystationError, receipts: Receipt[]);
}
/**
 * Publishes packets of one repository. If a packet fails, all later packets are withdrawn. The node also refuses later
 * packets that were already sent, because it accepts no gap in the packet numbers.
 */
export declare function publishBatch(publisher: Publisher, packets: Encoded[], options: CallOptions): Promise<Receipt[]>;
