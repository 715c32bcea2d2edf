import { call, type Query, type Schemas } from "../api/call";
import { hasCode } from "../api/errors";
import { fromBase64, type Bytes } from "../lib/bytes";

export type Repository = Schemas["GetRepositoryResponse"];
export type GroupCursor = Schemas["GroupCursor"];
export type Lane = Schemas["ReadLaneResponse"];
export type LanePacket = Schemas["LanePacket"];
export type Stored = Schemas["LookupPacketResponse"];

/** Identifies a packet within a consumer group. `group` is empty if no group consumes the repository. */
export interface PacketRef {
  repo: string;
  group: string;
  sequence: string;
}

/** Reads a page of a group's packets. If `from` is empty, the page contains the packet `wanted`, or by default the next packet. */
export async function readLane(repo: string, group: string, from: string, wanted: string, signal: AbortSignal): Promise<Lane> {
  const read = (first: string) => call("ReadLane", { query: { repo, group, from: first, limit: 30 }, signal });
  const lane = await read(from);
  const elsewhere = wanted && !from && BigInt(wanted) <= BigInt(lane.head) && !lane.packets.some(({ sequence }) => sequence === wanted);
  return elsewhere ? read(wanted) : lane;
}

/** Looks up a packet. If `preview` is set, the content is decompressed and cut to that many bytes. Otherwise it is returned as sent. */
export function lookUp({ repo, group, sequence }: PacketRef, preview: number | undefined, signal?: AbortSignal) {
  return call("LookupPacket", { path: { repo, packet: sequence }, query: { by: "sequence", group, preview }, signal, timeoutMs: 60_000 });
}

/** Returns a packet's whole content as it was sent. `found` is a lookup with a preview, which is used if it has those bytes. */
export async function wholeContent(
  packet: PacketRef,
  { preview, content_encoding = "IDENTITY" }: Stored,
  signal?: AbortSignal,
): Promise<Bytes> {
  const complete = !preview?.truncated && content_encoding === "IDENTITY";
  const content = fromBase64((complete ? preview?.data : (await lookUp(packet, undefined, signal)).content) ?? "");
  if (content.length !== preview?.stored_bytes) throw new Error("The packet is no longer stored.");
  return content;
}

/** Finds a packet by its id or sequence. It also returns the repository, because an unordered packet is in a separate repository. */
export async function findPacket(
  repo: string,
  packet: string,
  signal?: AbortSignal,
): Promise<{ repo: string; packet: string } | undefined> {
  const ways: Query<"LookupPacket">["by"][] = /^\d+$/.test(packet) ? ["id", "sequence"] : ["id"];
  for (const by of ways) {
    try {
      const found = await call("LookupPacket", { path: { repo, packet }, query: { by, preview: 1 }, signal });
      return { repo: found.unordered_repo_id ?? repo, packet: found.sequence };
    } catch (error) {
      if (!hasCode(error, "NOT_FOUND", "INVALID_ARGUMENT")) throw error;
    }
  }
  return undefined;
}
