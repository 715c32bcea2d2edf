// Reads a packet's live output, which the node sends as server-sent events (docs/guides/live-output.md).
import type { Schemas } from "../../api/call";
import { ApiError } from "../../api/errors";
import { fromBase64 } from "../../lib/bytes";

export interface Output {
  /** The number of the attempt that wrote the text. It is 0 before the first attempt. */
  attempt: number;
  text: string;
  truncated: boolean;
  /** The packet's last state, once it is finished. */
  outcome?: string;
  /** The id of the last received event. A new stream resumes after this event. */
  lastId: string;
}

export const noOutput: Output = { attempt: 0, text: "", truncated: false, lastId: "" };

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
      return { ...output, attempt: (data as Schemas["AttemptEvent"]).attempt, text: "", truncated: false };
    case "output": {
      const { text, data: other = "" } = data as Schemas["OutputEvent"];
      return { ...output, text: output.text + (text ?? new TextDecoder().decode(fromBase64(other))) };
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
