import { malformed, Reader } from "./reader.js";
import { readRefusal, type Refusal } from "./refusal.js";
import { varintSize, type Writer } from "./writer.js";

/** Confirms that a packet is synced to disk on a majority of its partition's replicas. */
export interface Receipt {
  /** The packet's repository. For an unordered packet, the name has a suffix. */
  repo: string;
  id: string;
  /** The packet's number within its repository, from 1. It is 0 for a timer. */
  sequence: number;
  /** Whether the packet was already stored, under the same id or by an earlier try of this client. `sequence` refers to the stored packet. */
  duplicate: boolean;
  /** Whether a packet with the same id but different content or another kind was already stored. */
  contentDiffers: boolean;
  /** Set if this is a duplicate of a dead letter: the group that gave up on it, and the dead letter's sequence. */
  deadGroup?: string;
  deadSequence?: number;
  /** Set if this is a duplicate of a cancelled or removed packet. The text says why, and how to send the packet again. */
  withdrawn?: string;
}

/** The partitions' leaders, as far as one node knows them. */
export interface Routes {
  clusterId: string;
  /** The id of the node that sent these routes. */
  nodeId: string;
  hashSeed: bigint;
  nodes: { id: string; http: string }[];
  /** `leader` is an index into `nodes`, counted from 1. It is 0 if the leader is unknown. */
  partitions: { leader: number; term: number }[];
}

/** A packet in a publish request. */
export interface Outgoing {
  readonly repo: string;
  /** The encoded packet, without the producer's name, epoch and number. */
  readonly bytes: Uint8Array;
  readonly epoch: number;
  /** The producer's number for the packet within its repository, or 0 if the packet is not numbered. */
  readonly position: number;
}

/** The most bytes that sending adds to an encoded packet: the field header, and the producer's name, epoch and number. */
export const MAX_OVERHEAD = 160;

/** Encodes a frame. `producer` is the producer's name, encoded as the first field of a Position message. */
export function writeFrame(writer: Writer, packets: readonly Outgoing[], producer: Uint8Array): Uint8Array {
  writer.reserve(packets.reduce((size, packet) => size + packet.bytes.length + producer.length + 26, 16));
  for (const { bytes, epoch, position } of packets) {
    if (position === 0) {
      writer.header(1, bytes.length).raw(bytes);
      continue;
    }
    const size = producer.length + 2 + varintSize(epoch) + varintSize(position);
    writer.header(1, bytes.length + 1 + varintSize(size) + size).raw(bytes);
    writer.header(5, size).raw(producer).uint(2, epoch).uint(3, position);
  }
  return writer.finish();
}

/** Decodes the node's answer to a frame. `packets` are the packets that the frame contained. */
export function readAnswer(body: Uint8Array, packets: readonly Outgoing[]): { results: (Receipt | Refusal)[]; routes: Routes | undefined } {
  const results: (Receipt | Refusal)[] = [];
  let routes: Routes | undefined;
  const reader = new Reader(body);
  for (let field; (field = reader.next()); ) {
    if (field === 1) results.push(readResult(reader.message(), packets[results.length]?.repo ?? ""));
    else if (field === 2) routes = readRoutes(reader.message());
    else reader.skip();
  }
  if (results.length !== packets.length) throw malformed(`it has ${results.length} results for ${packets.length} packets`);
  return { results, routes };
}

function readResult(reader: Reader, repo: string): Receipt | Refusal {
  for (let field; (field = reader.next()); ) {
    if (field === 2) return readReceipt(reader.message(), repo);
    if (field === 3) return readRefusal(reader.message());
    reader.skip();
  }
  throw malformed("a result has neither a receipt nor an error");
}

function readReceipt(reader: Reader, repo: string): Receipt {
  const receipt: Receipt = { repo, id: "", sequence: 0, duplicate: false, contentDiffers: false };
  for (let field; (field = reader.next()); ) {
    switch (field) {
      case 1: receipt.repo = reader.string(repo); break;
      case 2: receipt.id = reader.string(); break;
      case 3: receipt.sequence = reader.uint(); break;
      case 4: receipt.duplicate = reader.bool(); break;
      case 5: receipt.contentDiffers = reader.bool(); break;
      case 6: receipt.deadGroup = reader.string(); break;
      case 7: receipt.deadSequence = reader.uint(); break;
      case 8: receipt.withdrawn = reader.string(); break;
      default: reader.skip();
    }
  }
  return receipt;
}

function readRoutes(reader: Reader): Routes {
  const routes: Routes = { clusterId: "", nodeId: "", hashSeed: 0n, nodes: [], partitions: [] };
  for (let field; (field = reader.next()); ) {
    if (field === 1) routes.clusterId = reader.string();
    else if (field === 2) routes.nodeId = reader.string();
    else if (field === 3) routes.hashSeed = reader.fixed64();
    else if (field === 4) routes.nodes.push(readNode(reader.message()));
    else if (field === 5) routes.partitions.push(readPartition(reader.message()));
    else reader.skip();
  }
  return routes;
}

function readNode(reader: Reader): Routes["nodes"][number] {
  const node = { id: "", http: "" };
  for (let field; (field = reader.next()); ) {
    if (field === 1) node.id = reader.string();
    else if (field === 3) node.http = reader.string();
    else reader.skip();
  }
  return node;
}

function readPartition(reader: Reader): Routes["partitions"][number] {
  const partition = { leader: 0, term: 0 };
  for (let field; (field = reader.next()); ) {
    if (field === 1) partition.leader = reader.uint();
    else if (field === 2) partition.term = reader.uint();
    else reader.skip();
  }
  return partition;
}
