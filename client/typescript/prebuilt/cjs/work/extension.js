"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.extendLease = extendLease;
exports.queueExtension = queueExtension;
const check_js_1 = require("../check.js");
const errors_js_1 = require("../errors.js");
const name_js_1 = require("./name.js");
const options_js_1 = require("./options.js");
const packet_js_1 = require("./packet.js");
/**
 * Makes a packet's lease last for at least `ms` from now, up to 12 hours, even without renewals. The handler then continues through
 * an outage of that length. If the worker dies, the repository waits until the time has passed. This never shortens the lease.
 * The request is sent in the background, and a refusal is reported to `onWarning`.
 */
function extendLease(packet, ms) {
    (0, check_js_1.checkInteger)("ms", ms, 0, options_js_1.MAX_LEASE_MS);
    packet[packet_js_1.EXTEND_LEASE]?.(ms);
}
/** Sends an extension after the lane's earlier ones, because the node applies the last length even if it is shorter. */
function queueExtension(context, ledger, packet, ms) {
    const lane = ledger.lanes.get(packet.repo);
    if (lane === undefined)
        return;
    const length = Math.max(ms, lane.leaseMs); // a shorter time could undo an ordinary renewal that is in flight
    const until = performance.now() + length;
    lane.extending = Promise.resolve(lane.extending)
        .then(() => extend(context, lane, packet, length, until))
        .catch((error) => {
        if (!(error instanceof errors_js_1.StaleLeaseError))
            context.config.onWarning(`the lease of ${(0, name_js_1.nameOf)(packet)} was not extended`, error);
    });
}
async function extend({ connection, config }, lane, packet, length, until) {
    const path = `/v1/groups/${encodeURIComponent(config.group)}/renew`;
    const body = { leases: [{ repo_id: packet.repo, lease_token: packet.leaseToken, lease_ms: length }] };
    while (lane.call?.packets.includes(packet) && !lane.isStale(packet) && lane.validUntil < until) {
        try {
            await connection.json({ method: "POST", path, body }, { repeatable: true });
        }
        catch (error) {
            if (error instanceof errors_js_1.WaystationError && error.retriable)
                continue;
            throw error;
        }
        if (!lane.isStale(packet))
            lane.extend(until);
    }
}
