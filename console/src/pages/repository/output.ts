// Reads a packet's live output, which the node sends as server-sent events (docs/guides/live-output.md).
import type { Schemas } from "../../api/call";
import { ApiError } from "../../api/errors";
import { fromBase64, type Bytes } from "../../lib/bytes";

export interface Output {
  /** The number of the attempt that wrote the output. It is 0 before the first attempt. */
  attempt: number;
  /** The bytes as the worker wrote them. An event may end within a character or an escape sequence. */
  bytes: Bytes;
  truncated: boolean;
  /** The packet's last state, once it is finished. */
  outcome?: string;
  /** The id of the last received event. A new stream resumes after this event. */
  lastId: string;
}

export const noOutput: Output = { attempt: 0, bytes: new Uint8Array(), truncated: false, lastId: "" };

/** Yields the output after each chunk of a stream. An incomplete last event is dropped, because the next stream repeats it. */
export async function* readOutput(stream: ReadableStream<Uint8Array>, before: Output): AsyncGenerator<Output> {
  const [reader, decoder] = [stream.getReader(), new TextDecoder()];
  let [output, rest] = [before, ""];
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const events = (rest + decoder.decode(chunk.value, { stream: true })).split("\n\n");
    rest = events.pop()!;
    try {
      for (const event of events) output = apply(output, event);
    } finally {
      yield output;
    }
  }
}

function apply(before: Output, event: string): Output {
  const lines = event.split("\n");
  const field = (name: string) => lines.find((line) => line.startsWith(`${name}: `))?.slice(name.length + 2);
  const output = { ...before, lastId: field("id") ?? before.lastId };
  const data: unknown = JSON.parse(field("data") ?? "{}");
  switch (field("event")) {
    case "attempt":
      return { ...output, attempt: (data as Schemas["AttemptEvent"]).attempt, bytes: noOutput.bytes, truncated: false };
    case "output": {
      const { text, data: other = "" } = data as Schemas["OutputEvent"];
      return { ...output, bytes: append(output.bytes, text === undefined ? fromBase64(other) : new TextEncoder().encode(text)) };
    }
    case "truncated":
      return { ...output, truncated: true };
    case "outcome":
      return { ...output, outcome: (data as Schemas["PacketResult"]).state };
    case "interrupted": {
      const { code, message, field: part, retry_after_ms } = data as Schemas["Error"];
      throw new ApiError(code, message, part, Number(retry_after_ms));
    }
    default:
      return output;
  }
}

/** Appends in the spare room of the buffer, as Go's append does, so that many small events do not each copy the whole output. */
function append(bytes: Bytes, more: Bytes): Bytes {
  const length = bytes.length + more.length;
  const fits = length <= bytes.buffer.byteLength;
  const room = fits ? new Uint8Array(bytes.buffer) : new Uint8Array(2 * length);
  if (!fits) room.set(bytes);
  room.set(more, bytes.length);
  return room.subarray(0, length);
}
