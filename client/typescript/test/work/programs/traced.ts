// A handler for a pool. It returns the id of the active span.
import { context, trace } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import type { Packet } from "../../../src/node.js";

export * as tracing from "@opentelemetry/api";

context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());

export default function handle(packet: Packet): string | undefined {
  if (packet.text === "exit") process.exit(3);
  packet.next("exit");
  return trace.getActiveSpan()?.spanContext().spanId;
}
