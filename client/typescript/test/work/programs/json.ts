import type { DeliveredPacket } from "../../../src/node.js";

/** Doubles a number. After 1, the next packet has 10. */
export function double(packet: DeliveredPacket): unknown {
  const job = packet.json() as { n: number } | null;
  if (job?.n === 1) packet.next({ json: { toJSON: () => ({ n: 10 }) }, id: "next" });
  return job && { n: 2 * job.n };
}
