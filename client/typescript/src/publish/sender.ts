import { errorOf, InvalidArgumentError, messageOf, PermissionDeniedError, WaystationError } from "../errors.js";
import { MAX_ANSWER, type Answer, type Connection, type Request } from "../net/connection.js";
import { readAll } from "../wire/bytes.js";
import { readAnswer, writeFrame, type Receipt } from "../wire/publish.js";
import type { Refusal } from "../wire/refusal.js";
import { Writer } from "../wire/writer.js";
import { MAX_IN_FLIGHT, type Entry } from "./lane.js";
import { ASK_FOR_ROUTES, Router } from "./router.js";

/** How long to wait for a silent node if there are other nodes. It can be short, because even an overloaded node answers at once. */
const FAILOVER_MS = 2000;
const ANSWER_MS = 30_000;
const MAX_SPARE_WRITERS = 4;
const MAX_SPARE_BYTES = 3 << 20;

/** Sends publish requests (frames), and converts each answer or failure into one result for each packet. */
export class Sender {
  readonly router: Router;
  /** The maximum number of packets in a frame. It shrinks if a node or a proxy refuses a frame because of its size. */
  maxPackets = MAX_IN_FLIGHT;
  /** The number of timeouts since the last answer. Each one doubles the next timeout, because the network may just be slow. */
  private unanswered = 0;
  /** Writers are reused, because a new buffer for each frame would cause page faults and garbage collections. */
  private readonly spareWriters: Writer[] = [];

  constructor(private readonly connection: Connection, private readonly producer: Uint8Array) {
    this.router = new Router(connection);
  }

  /** Sends a frame. Failures are returned as refusals, so the promise never rejects. */
  async send(address: string, frame: readonly Entry[], signal: AbortSignal): Promise<(Receipt | Refusal)[]> {
    const writer = this.spareWriters.pop() ?? new Writer(0);
    const body = writeFrame(writer, frame, this.producer);
    const patienceMs = this.connection.addresses.length > 1 ? Math.min(FAILOVER_MS * 2 ** this.unanswered, ANSWER_MS) : ANSWER_MS;
    const silenceMs = patienceMs + body.length / 1000 + this.connection.transitMs(address, body.length);
    const startedAt = performance.now();
    try {
      const headers = this.router.stale ? ASK_FOR_ROUTES : {};
      const answer = await this.post(address, { method: "POST", path: "/v1/packets", body, headers, signal, silenceMs });
      const { results, routes } = readAnswer(await readAll(answer.body, MAX_ANSWER), frame);
      this.recycle(writer);
      this.unanswered = 0;
      this.maxPackets = Math.min(this.maxPackets + 1, MAX_IN_FLIGHT);
      if (routes) this.router.learn(address, routes);
      if (results.some((result) => "code" in result && (result.code === "UNAVAILABLE" || result.code === "UNKNOWN"))) this.router.doubt(address);
      return results.map((result) => ("code" in result ? this.connection.settings.reconsider(result, answer.sent) : result));
    } catch (failure) {
      if (performance.now() - startedAt >= silenceMs) this.unanswered++;
      const error = failure instanceof WaystationError ? failure : errorOf("UNKNOWN", messageOf(failure));
      const refusal = this.refusalOfFrame(address, error, frame.length);
      // The node may refuse the whole request, for example for a revoked key. An earlier try may still have stored a packet.
      const unknown = errorOf("UNKNOWN", error.message);
      return frame.map((entry) => (entry.maybeAccepted && refusal === error && !error.retriable ? unknown : refusal));
    }
  }

  private async post(address: string, request: Request & { body: Uint8Array }): Promise<Answer> {
    const { connection } = this;
    const compressing = connection.compression.compress(address, request.body);
    const body = compressing && (await compressing);
    if (body && body.length < request.body.length) {
      try {
        return await connection.stream(address, { ...request, body, headers: { ...request.headers, "content-encoding": "gzip" } });
      } catch (error) {
        // A proxy may refuse the encoding.
        const refused = error instanceof InvalidArgumentError || error instanceof PermissionDeniedError;
        // UNKNOWN is a proxy's status from 500 on, after which the usual retry follows.
        if (refused || (error instanceof WaystationError && error.code === "UNKNOWN")) connection.compression.refused(address);
        if (!refused) throw error;
      }
    }
    return connection.stream(address, request);
  }

  /** Keeps a writer for reuse. Call it only after an answer, because until then the transport may still read the buffer. */
  private recycle(writer: Writer): void {
    writer.length = 0;
    if (this.spareWriters.length < MAX_SPARE_WRITERS && writer.buffer.length <= MAX_SPARE_BYTES) this.spareWriters.push(writer);
  }

  private refusalOfFrame(address: string, error: WaystationError, packets: number): Refusal {
    const { field, detail, retryAfterMs } = error;
    const again = { code: "UNAVAILABLE", field, detail, retryAfterMs, expectedSequence: 0 };
    if (error.code === "RESOURCE_EXHAUSTED") return error;
    if (error.code === "INVALID_ARGUMENT" && error.cause === undefined && packets > 1) {
      this.maxPackets = packets >> 1;
      return again;
    }
    this.router.failed(address);
    // Always retry after an error from a discovered address. That node may have a certificate for another name, and
    // other nodes may still work.
    return error.retriable || this.connection.settings.addresses.includes(address) ? error : again;
  }
}
