export interface ServerEvent {
    name: string;
    data: string;
    /** The id from which to resume the stream. If this event has no id, it is the id of an earlier event. */
    id: string;
}
/**
 * Parses server-sent events whose lines end with LF or CRLF. Every empty line yields an event, even one without a name, so
 * the caller sees heartbeats and ids. An incomplete event at the end of the stream is dropped, and its id is ignored.
 */
export declare function serverEvents(body: AsyncIterable<Uint8Array>, id: string): AsyncGenerator<ServerEvent>;
