"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Lane = exports.MAX_IN_FLIGHT = void 0;
// A lane is the queue of one repository. It selects the next packets to send, gives them consecutive numbers (positions), and
// processes the node's answers. It has no clock and no IO.
//
// The node accepts a producer's positions only in order, and answers a repeated position with the original receipt. So after any
// failure the lane resends from its oldest packet, without knowing what arrived. Requests on different connections can overtake
// each other, so a lane has at most one request in flight. The caller must call `answer` after each `take`.
//
// A packet gets its position when it is first sent, and a position is never used for another packet. If a numbered packet ends
// without being accepted, it leaves a hole, and no later position can be accepted. The remaining packets are then renumbered from
// 1 under a higher generation number, the epoch. Before that, packets with an unknown outcome are resent under their old
// positions, because they may have been accepted under those positions.
const errors_js_1 = require("../errors.js");
const publish_js_1 = require("../wire/publish.js");
/** The limit on one repository's unconfirmed packets. A node remembers this many receipts, so it recognizes any resend. */
exports.MAX_IN_FLIGHT = 1024;
const MIN_IN_FLIGHT = 16;
class Lane {
    epoch;
    positioned;
    entries = [];
    /** Counts the consecutive answers without a receipt. */
    failures = 0;
    /** The first refusal in the most recent answer. */
    refusal;
    /** The longest delay that the last answer asked for. */
    askedMs = 0;
    /** Whether the node has refused the packets because their producer name was opened again, with a higher epoch. */
    fenced = false;
    hole;
    next = 1;
    limit = exports.MAX_IN_FLIGHT;
    sent = 0;
    untidy = false;
    /** The epoch is the generation of the packet numbers; 0 means none yet. `positioned` is false if packets are not numbered. */
    constructor(epoch, positioned) {
        this.epoch = epoch;
        this.positioned = positioned;
        this.hole = positioned && epoch === 0;
    }
    /** Records that a caller has given up a queued packet, so that the next step removes the packet. */
    withdrawn() {
        this.untidy = true;
    }
    /** Returns the lane's next action. Call it only while the lane has no request in flight. */
    step() {
        if (this.untidy)
            this.tidy();
        const first = this.entries[0];
        if (!first)
            return "nothing";
        if (this.hole)
            return this.entries.some((entry) => entry.maybeAccepted) ? "send" : "epoch";
        return first.bytes.length > 0 ? "send" : "nothing";
    }
    /** Renumbers the remaining packets from 1. */
    startEpoch(epoch) {
        this.epoch = epoch;
        this.next = 1;
        this.hole = this.fenced = false;
        for (const entry of this.entries)
            entry.position = 0;
    }
    /** Appends packets to a frame while they fit, and returns their total size. An empty frame accepts a packet of any size. */
    take(frame, maxPackets, maxBytes) {
        const start = frame.length;
        let bytes = 0;
        for (const entry of this.entries) {
            if (this.hole && !entry.maybeAccepted)
                continue;
            const size = entry.bytes.length + publish_js_1.MAX_OVERHEAD;
            if (entry.bytes.length === 0 || frame.length - start >= this.limit)
                break;
            if (frame.length > 0 && (frame.length >= maxPackets || bytes + size > maxBytes))
                break;
            if (entry.position === 0 && this.positioned) {
                entry.epoch = this.epoch;
                entry.position = this.next++;
            }
            entry.inFlight = true;
            frame.push(entry);
            bytes += size;
        }
        this.sent = frame.length - start;
        return bytes;
    }
    /** Processes the results of this lane's packets, which begin at index `start` of the frame. Returns the index after the last of them. */
    answer(frame, results, start, finish) {
        const end = start + this.sent;
        const wasSent = (position) => frame.some((entry, i) => entry.position === position && i >= start && i < end);
        let accepted = 0;
        this.refusal = undefined;
        this.askedMs = 0;
        for (let i = start; i < end; i++) {
            const entry = frame[i];
            const result = results[i];
            entry.inFlight = false;
            if ("code" in result) {
                this.refused(entry, result, wasSent, finish);
                continue;
            }
            accepted++;
            entry.position = 0; // cleared so that removing this accepted entry does not count as a gap in the positions
            entry.maybeAccepted = false;
            if (!entry.ended)
                finish(entry, result);
        }
        this.failures = accepted > 0 ? 0 : this.failures + 1;
        this.adaptLimit(accepted);
        if (accepted === this.sent && !this.hole)
            this.entries.splice(0, accepted);
        else
            this.untidy = true;
        return end;
    }
    refused(entry, refusal, wasSent, finish) {
        this.refusal ??= refusal;
        this.askedMs = Math.max(this.askedMs, refusal.retryAfterMs);
        switch (refusal.code) {
            case "RESOURCE_EXHAUSTED":
            case "UNAVAILABLE":
                return;
            case "UNKNOWN":
                entry.maybeAccepted = true;
                return;
            case "GAP":
            case "UNKNOWN_PRODUCER": {
                // The node lacks an earlier packet. If that packet was in this request, the gap is temporary: the packet will
                // be resent, or is still in flight. Otherwise the gap is permanent: the packet was dropped, or the node has
                // lost its state, for example in a restore from a backup.
                const expected = refusal.code === "GAP" ? refusal.expectedSequence : 1;
                if (wasSent(expected) || expected > entry.position)
                    return;
                entry.maybeAccepted = false;
                this.hole = true;
                return;
            }
            case "FENCED":
                this.hole = this.fenced = true;
                if (!entry.maybeAccepted)
                    return;
                // Give up with an unknown outcome. The node refuses resends with the old numbers, and new numbers could store a duplicate.
                if (!entry.ended)
                    finish(entry, undefined, (0, errors_js_1.errorOf)("UNKNOWN", `the packet may have been accepted before its producer was fenced: ${refusal.detail}`));
                break;
            default:
                if (!entry.ended)
                    finish(entry, undefined, (0, errors_js_1.errorOf)(refusal.code, refusal.detail, refusal));
        }
        entry.maybeAccepted = false;
    }
    /** Adjusts the number of packets in a request. The number falls while the node refuses packets because of load. */
    adaptLimit(accepted) {
        if (this.refusal?.code === "RESOURCE_EXHAUSTED")
            this.limit = Math.max(MIN_IN_FLIGHT, accepted, this.sent >> 1);
        else if (accepted === this.limit)
            this.limit = Math.min(exports.MAX_IN_FLIGHT, this.limit + (this.limit >> 1));
    }
    /** Removes finished packets. A packet that may have been stored is kept while a later packet has an unknown outcome. */
    tidy() {
        this.untidy = false;
        const lastUnknown = this.entries.findLastIndex((entry) => entry.maybeAccepted && !entry.ended);
        this.entries = this.entries.filter((entry, i) => {
            if (!entry.ended || (entry.maybeAccepted && i < lastUnknown))
                return true;
            if (entry.position !== 0)
                this.hole = true;
            return false;
        });
        this.untidy = this.entries.some((entry) => entry.ended);
    }
}
exports.Lane = Lane;
