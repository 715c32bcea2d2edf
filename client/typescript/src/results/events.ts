import { malformed } from "../wire/reader.js";

export interface ServerEvent {
  name: string;
  data: string;
  /** The id from which to resume the stream. If this event has no id, it is the id of an earlier event. */
  id: string;
}

/** The size limit of an event. It must allow for an outcome event, which carries up to 1 MiB as base64. */
const MAX_EVENT = 16 << 20;

/**
 * Parses server-sent events whose lines end with LF or CRLF. Every empty line yields an event, even one without a name, so
 * the caller sees heartbeats and ids. An incomplete event at the end of the stream is dropped, and its id is ignored.
 */
export async function* serverEvents(body: AsyncIterable<Uint8Array>, id: string): AsyncGenerator<ServerEvent> {
  const decoder = new TextDecoder();
  let rest = "";
  let event = { name: "", data: "", id };
  for await (const chunk of body) {
    const lines = decoder.decode(chunk, { stream: true }).split("\n");
    lines[0] = rest + lines[0]!;
    rest = lines.pop()!;
    for (const line of lines) {
      const [, field, value = ""] = /^([^:\r]*):? ?(.*?)\r?$/s.exec(line) ?? [];
      if (field === "event") event.name = value;
      else if (field === "data") event.data += event.data ? `\n${value}` : value;
      else if (field === "id") event.id = value;
      else if (line === "" || line === "\r") {
        yield event;
        event = { name: "", data: "", id: event.id };
      }
    }
    if (rest.length + event.data.length > MAX_EVENT) throw malformed("an event is too long");
  }
}
