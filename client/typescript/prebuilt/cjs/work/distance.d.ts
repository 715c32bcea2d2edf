/**
 * Measures how long the cluster takes to answer a settlement. A worker that may hold N packets (its credit) finishes at
 * most N packets per round trip. So a worker that is far from the leaders multiplies its default credit.
 */
export declare class LeaderDistance {
    /** The shortest round trip of the current period, and of the previous period. */
    private currentMs;
    private previousMs;
    private periodEnd;
    /** An estimate of the packet size, which rises at once and falls slowly. */
    private packetBytes;
    recordRoundTrip(tookMs: number, now: number): void;
    recordPackets(bytes: number, count: number): void;
    scale(credit: number): number;
}
