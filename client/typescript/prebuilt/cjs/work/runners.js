"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.singleRunner = singleRunner;
exports.batchRunner = batchRunner;
const call_js_1 = require("./call.js");
const outcomes_js_1 = require("./outcomes.js");
const settlement_js_1 = require("./settlement.js");
function singleRunner(handler) {
    return (call) => {
        const [packet] = call.packets;
        const decoding = packet.prepare();
        return decoding === undefined ? call.run(handler, packet) : decoding.then(() => ifStillLeased(call, () => call.run(handler, packet)));
    };
}
/**
 * Runs the handler of `workBatch`. If the handler throws `Dead` before marking any packet as done, the faulty packet
 * is unknown. The batch is then halved repeatedly to find that packet.
 */
function batchRunner(handler) {
    return async (call) => {
        for (let batch = await intactPackets(call);; batch = batch.slice(0, batch.length >> 1)) {
            try {
                throwReturnedError(batch, await ifStillLeased(call, () => call.run(handler, [...batch])));
            }
            catch (error) {
                if (!(0, outcomes_js_1.isDead)(error) || batch.length === 1 || call.packets[0].finished)
                    throw error;
                if (call.reason !== undefined)
                    throw call.reason;
                for (const packet of batch)
                    packet.discardReply();
                continue;
            }
            if (!call.heeded)
                for (const packet of batch)
                    packet.finished = true;
            return;
        }
    };
}
/** Treats an error that a batch's handler has returned like a thrown one. In an array, the packets before the first error are done. */
function throwReturnedError(batch, value) {
    (0, settlement_js_1.refuseGenerator)(value);
    const values = Array.isArray(value) ? value : [value];
    // Other values are ignored, and so is a pool's error for a value that it could not encode.
    const at = values.findIndex((each) => each instanceof Error && !("ofResult" in each));
    if (at < 0)
        return;
    if (values.length === batch.length)
        for (const packet of batch.slice(0, at))
            packet.finished = true;
    throw values[at];
}
/** Calls the handler after a delay, unless the call was aborted meanwhile. */
function ifStillLeased(call, start) {
    return (0, call_js_1.afterRenewals)(() => call.awaitsRenewal, () => {
        if (call.reason !== undefined)
            throw call.reason;
        return start();
    });
}
/** Returns the packets before the first one whose content is damaged. Throws if the call's very first packet is damaged. */
async function intactPackets(call) {
    const intact = [];
    for (const packet of call.packets) {
        try {
            const decoding = packet.prepare();
            if (decoding !== undefined)
                await decoding;
        }
        catch (error) {
            if (intact.length === 0)
                throw error;
            break;
        }
        intact.push(packet);
    }
    return intact;
}
