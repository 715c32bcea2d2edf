import type { Delivery } from "./delivery.js";
import type { Runner } from "./dispatcher.js";
import type { BatchHandler, Handler } from "./packet.js";
export declare function singleRunner(handler: Handler<Delivery>): Runner;
/**
 * Runs the handler of `workBatch`. If the handler throws `Dead` before marking any packet as done, the faulty packet
 * is unknown. The batch is then halved repeatedly to find that packet.
 */
export declare function batchRunner(handler: BatchHandler<Delivery>): Runner;
