/**
 * A worker asks for more packets if its round trip is at least this long. A settlement on a local network is faster, even with its fsync.
 */
const MIN_FAR_ROUND_TRIP_MS = 40;
/** Up to this round trip, the default number of packets that a worker holds keeps its handlers busy. */
const USUAL_ROUND_TRIP_MS = 5;
/** Upper limits on the packets and bytes that a worker holds to make up for long round trips. */
const MAX_FAR_CREDIT = 4096;
const MAX_FAR_BYTES = 64 << 20;
/** The length of a measuring period. Old measurements expire, because the leaders may move. */
const PERIOD_MS = 10_000;
/**
 * Measures how long the cluster takes to answer a settlement. A worker that may hold N packets (its credit) finishes at
 * most N packets per round trip. So a worker that is far from the leaders multiplies its default credit.
 */
export class LeaderDistance {
    /** The shortest round trip of the current period, and of the previous period. */
    currentMs = 0;
    previousMs = 0;
    periodEnd = 0;
    /** An estimate of the packet size, which rises at once and falls slowly. */
    packetBytes = 1;
    recordRoundTrip(tookMs, now) {
        if (now >= this.periodEnd)
            [this.previousMs, this.currentMs, this.periodEnd] = [this.currentMs || tookMs, tookMs, now + PERIOD_MS];
        this.currentMs = Math.min(this.currentMs, tookMs);
    }
    recordPackets(bytes, count) {
        this.packetBytes = Math.max(bytes / count, this.packetBytes * 0.9);
    }
    scale(credit) {
        const roundTripMs = Math.min(this.currentMs, this.previousMs);
        if (roundTripMs < MIN_FAR_ROUND_TRIP_MS)
            return credit;
        const wanted = credit * Math.floor(roundTripMs / USUAL_ROUND_TRIP_MS);
        return Math.max(credit, Math.min(wanted, MAX_FAR_CREDIT, Math.floor(MAX_FAR_BYTES / this.packetBytes)));
    }
}
