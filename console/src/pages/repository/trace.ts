// A traceparent is a sender's text that the node does not check. Only a well-formed trace id may become part of a link.
const wellFormed = /^(?!ff)[0-9a-f]{2}-(?!0{32})([0-9a-f]{32})-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}$/;

export function traceIdOf(traceparent = ""): string | undefined {
  return wellFormed.exec(traceparent)?.[1];
}

/** Returns the address of a packet's trace, if the packet has a trace and the node has --trace-url. */
export function traceLink(traceparent: string | undefined, traceUrl = ""): string | undefined {
  const id = traceIdOf(traceparent);
  return id && /^https?:\/\//i.test(traceUrl) ? traceUrl.replaceAll("{trace_id}", id) : undefined;
}
