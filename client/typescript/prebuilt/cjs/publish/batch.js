"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.BatchError = void 0;
exports.publishBatch = publishBatch;
const errors_js_1 = require("../errors.js");
/** A packet of a batch has failed. The packet's index is `receipts.length`. The error code is copied from `cause`. */
class BatchError extends errors_js_1.WaystationError {
    receipts;
    name = "BatchError";
    /** @param receipts The receipts of the packets before the failed packet. */
    constructor(cause, receipts) {
        super(cause.code, `packet ${receipts.length} of the batch: ${(0, errors_js_1.messageOf)(cause)}`, { retryAfterMs: cause.retryAfterMs, cause });
        this.receipts = receipts;
    }
}
exports.BatchError = BatchError;
/**
 * Publishes packets of one repository. If a packet fails, all later packets are withdrawn. The node also refuses later
 * packets that were already sent, because it accepts no gap in the packet numbers.
 */
function publishBatch(publisher, packets, options) {
    return new Promise((resolve, reject) => {
        const receipts = [];
        const entries = [];
        let left = packets.length;
        let failure;
        const ended = () => {
            if (--left > 0)
                return;
            if (!failure)
                resolve(receipts);
            else if (!(failure.error instanceof errors_js_1.WaystationError))
                reject(failure.error); // an abort signal's reason is passed on unchanged
            else
                reject(new BatchError(failure.error, receipts.slice(0, failure.index)));
        };
        const failed = (error, { index }) => {
            if (!failure || index < failure.index) {
                failure = { index, error };
                for (const later of entries.slice(index + 1))
                    publisher.withdraw(later, error);
            }
            ended();
        };
        const accepted = (receipt, index) => {
            receipts[index] = receipt;
            ended();
        };
        for (const packet of packets)
            entries.push(publisher.push(packet, options, accepted, failed, entries.length));
        if (packets.length === 0)
            resolve([]);
    });
}
