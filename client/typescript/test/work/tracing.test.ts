// Tests the spans of senders and workers with the real OpenTelemetry SDK. The node itself creates no spans.
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import * as otel from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import { W3CTraceContextPropagator } from "@opentelemetry/core";
import { AlwaysOffSampler, BasicTracerProvider, InMemorySpanExporter, type ReadableSpan, SimpleSpanProcessor } from "@opentelemetry/sdk-trace-base";
import { type Client, Dead, NoResultError, type Packet } from "../../src/node.js";
import { processes, threads } from "../../src/pool.js";
import { parseTraceparent } from "../../src/tracing/traceparent.js";
import { seeded } from "../core/support.js";
import { eventually, type Group, groups, LIMIT, never } from "./support.js";

const FOREIGN_SPAN = "b7ad6b7169203331";
const FOREIGN = `00-0af7651916cd43dd8448eb211c80319c-${FOREIGN_SPAN}-01`;
const BEYOND_RETENTION_MS = 100 * 86_400_000;

otel.context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());

const idOf = (span: Pick<otel.Span, "spanContext"> | undefined): string | undefined => span?.spanContext().spanId;
const parentOf = (span: ReadableSpan | undefined): string | undefined => span?.parentSpanContext?.spanId;
const linksOf = (span: ReadableSpan | undefined): string[] | undefined => span?.links.map((link) => link.context.spanId);
const failureOf = (span: ReadableSpan | undefined): unknown[] => [span?.status.code, span?.attributes["error.type"], span?.status.message];

/** A consumer group, and a client that has tracing turned on. */
class Traced {
  readonly relay: Client;
  readonly tracer: otel.Tracer;
  private readonly exporter = new InMemorySpanExporter();

  constructor(readonly g: Group) {
    const tracerProvider = new BasicTracerProvider({ spanProcessors: [new SimpleSpanProcessor(this.exporter)] });
    this.tracer = tracerProvider.getTracer("application");
    this.relay = g.team.client({ tracing: otel, tracerProvider });
  }

  spans(operation: string): ReadableSpan[] {
    return this.exporter.getFinishedSpans().filter(({ name }) => name === (operation === "process" ? `process ${this.g.name}` : operation));
  }

  /** Runs a function inside a new span, and returns the span's id. */
  inside(run: () => Promise<unknown>): Promise<string | undefined> {
    return this.tracer.startActiveSpan("request", async (span) => {
      await run();
      return idOf(span);
    });
  }

  async stored(repo: string): Promise<string[]> {
    const { packets } = await this.relay.admin.readPackets(this.g.repo(repo));
    return packets.map(({ traceparent }) => traceparent ?? "");
  }
}

describe("tracing", { concurrency: 3 }, () => {
  const newGroup = groups();
  const traced = async (settings?: object): Promise<Traced> => new Traced(await newGroup(settings));

  it("puts the send, each attempt and the next step into one trace", LIMIT, async () => {
    const t = await traced();
    const request = await t.inside(() => t.relay.publish(t.g.repo("a"), "größe", { id: "abc", kind: "first", metadata: { token: "secret" } }));
    const handler = async (packet: Packet): Promise<unknown> => {
      await sleep(1);
      if (packet.kind === "second") return new Dead("unknown schema");
      if (packet.attempt === 1) throw new TypeError("not yet");
      t.tracer.startSpan("query").end();
      packet.next("more", { kind: "second" });
      return undefined;
    };
    const service = await t.inside(() => t.relay.work(t.g.name, handler, t.g.until(3, { name: "w1" })));

    const [[send], [failed, done, rejected]] = [t.spans("send"), t.spans("process")];
    const packet = {
      "messaging.system": "waystation", "messaging.destination.name": t.g.repo("a"), "messaging.message.id": "abc",
      "messaging.message.body.size": 7, "messaging.waystation.kind": "first", "messaging.waystation.sequence": 1,
    };
    assert.deepEqual(send?.attributes, { ...packet, "messaging.operation.name": "send", "messaging.operation.type": "send" });
    assert.deepEqual(done?.attributes, {
      ...packet, "messaging.operation.name": "process", "messaging.operation.type": "process",
      "messaging.consumer.group.name": t.g.name, "messaging.client.id": "w1", "messaging.waystation.attempt": 2,
    });
    assert.deepEqual([send.kind, done.kind, done.status.code], [otel.SpanKind.PRODUCER, otel.SpanKind.CONSUMER, otel.SpanStatusCode.UNSET]);
    assert.deepEqual([send, failed, done, t.spans("query")[0], rejected].map(parentOf), [request, idOf(send), idOf(send), idOf(done), idOf(done)]);
    assert.equal(rejected?.spanContext().traceId, send.spanContext().traceId);
    assert.deepEqual(linksOf(done), [idOf(send), service]);
    assert.deepEqual(failureOf(failed), [otel.SpanStatusCode.ERROR, "retry", "TypeError: not yet"]);
    assert.deepEqual(failureOf(rejected), [otel.SpanStatusCode.ERROR, "dead", "unknown schema"]);
  });

  it("makes a span for each packet, however it is published", LIMIT, async () => {
    const t = await traced();
    const repo = t.g.repo("a");
    let stored: string[] = [];
    const request = await t.inside(async () => {
      await t.relay.publishBatch(repo, ["1", Object.freeze({ content: "2", id: "x" })]);
      await t.relay.publishMany([{ repo, content: "3" }]);
      const rejected = assert.rejects(t.relay.call(repo, "4", { group: t.g.name }), NoResultError); // the call rejects, but its packet is stored
      await eventually(async () => (stored = await t.stored("a")).length === 4);
      await t.g.client.work(t.g.name, ({ text }) => (text === "4" ? new Dead() : undefined), t.g.until(4));
      await rejected;
    });
    assert.deepEqual(stored.map((each) => each.slice(36, 52)), t.spans("send").map(idOf));
    assert.deepEqual(t.spans("send").map((span) => [parentOf(span), span.attributes["messaging.waystation.sequence"]]), [1, 2, 3, 4].map((n) => [request, n]));
    await t.relay.publish(repo, "2", { id: "x" });
    assert.equal(t.spans("send")[4]?.attributes["messaging.waystation.duplicate"], true);
  });

  it("ends the span of a refused packet with the error", LIMIT, async () => {
    const t = await traced();
    await assert.rejects(t.relay.publishBatch(t.g.repo("a"), ["held back", { content: "refused by the client", kind: "k".repeat(100) }]));
    await assert.rejects(t.relay.publish(t.g.repo("a"), "refused by the node", { deliverAfterMs: BEYOND_RETENTION_MS }));
    await assert.rejects(t.relay.call(t.g.repo("a"), "x", { group: t.g.name, deliverAfterMs: BEYOND_RETENTION_MS }));
    assert.deepEqual(t.spans("send").map((span) => failureOf(span).slice(0, 2)), Array(4).fill([otel.SpanStatusCode.ERROR, "invalid_argument"]));
  });

  it("keeps the user's traceparent", LIMIT, async () => {
    const t = await traced();
    await t.relay.publish(t.g.repo("a"), "1", { traceparent: FOREIGN });
    const request = await t.inside(() => t.relay.publish(t.g.repo("a"), "2", { traceparent: FOREIGN }));
    await t.relay.publish(t.g.repo("a"), "3", { traceparent: "nonsense" });
    assert.deepEqual(await t.stored("a"), [FOREIGN, FOREIGN, "nonsense"]);
    assert.deepEqual(t.spans("send").map((span) => [span.kind, parentOf(span), linksOf(span)]), [
      [otel.SpanKind.CLIENT, FOREIGN_SPAN, [FOREIGN_SPAN]], [otel.SpanKind.CLIENT, request, [FOREIGN_SPAN]], [otel.SpanKind.CLIENT, undefined, []],
    ]);
    await t.inside(() => t.relay.work(t.g.name, () => undefined, t.g.until(3)));
    assert.deepEqual(t.spans("process").map(parentOf), [FOREIGN_SPAN, FOREIGN_SPAN, undefined]);
  });

  it("passes on an unsampled trace, and changes nothing without an SDK", LIMIT, async () => {
    const t = await traced();
    await t.g.team.client({ tracing: otel, tracerProvider: new BasicTracerProvider({ sampler: new AlwaysOffSampler() }) }).publish(t.g.repo("a"), "1");
    await t.g.team.client({ tracing: otel }).publish(t.g.repo("a"), "2");
    const [unsampled = "", without] = await t.stored("a");
    assert.deepEqual([parseInt(unsampled.slice(53), 16) % 2, unsampled.length, without], [0, 55, ""]);
    assert.throws(() => t.g.team.client({ tracing: true as never }), /tracing: must be the module/);
    assert.throws(() => t.g.team.client({ tracing: otel, tracerProvider: {} as never }), /must be a TracerProvider/);
  });

  it("links a batch to its packets, whose next packets stay in their own traces", LIMIT, async () => {
    const t = await traced();
    await t.relay.publishBatch(t.g.repo("a"), ["1", "2"]);
    await t.relay.workBatch(t.g.name, (packets) => packets[1]?.next("3"), t.g.until(3));
    const [sends, [batch, next]] = [t.spans("send").map(idOf), t.spans("process")];
    assert.deepEqual([parentOf(batch), linksOf(batch), batch?.attributes["messaging.batch.message_count"]], [undefined, sends, 2]);
    assert.equal(parentOf(next), sends[1]);
  });

  it("marks a batch across repositories in which one packet fails", LIMIT, async () => {
    const t = await traced();
    for (const repo of ["a", "b"]) await t.relay.publish(t.g.repo(repo), repo);
    await t.relay.workAcross(t.g.name, () => ["fine", new Dead("no")], { ...t.g.until(2), size: 2, waitMs: 60_000 });
    const [batch] = t.spans("process");
    assert.deepEqual([linksOf(batch)?.length, batch?.attributes["messaging.destination.name"], batch?.attributes["error.type"]], [2, undefined, "dead"]);
  });

  it("ends the span of a handler that never returns", LIMIT, async () => {
    const t = await traced({ max_attempts: 1 });
    await t.g.publish("a", "x");
    await t.relay.work(t.g.name, () => never, t.g.until(1, { timeLimitMs: 50 }));
    assert.match(t.spans("process")[0]?.status.message ?? "", /timed out/);
  });

  for (const pool of [threads, processes]) {
    it(`reaches into a pool of ${pool.name}, and survives a crash there`, LIMIT, async () => {
      const t = await traced({ max_attempts: 1 });
      await t.g.publish("a", { text: "x", traceparent: FOREIGN });
      await t.relay.work(t.g.name, pool(new URL("programs/traced.js", import.meta.url)), t.g.until(2));
      const [done, crashed] = t.spans("process");
      assert.deepEqual([parentOf(done), (await t.g.outcome("a")).text, parentOf(crashed)], [FOREIGN_SPAN, idOf(done), idOf(done)]);
      assert.match(crashed?.status.message ?? "", /exit code 3/);
    });
  }

  it("reads a traceparent as the SDK does", LIMIT, () => {
    const random = seeded(46);
    const starts = [FOREIGN, `${FOREIGN}-more`, `f1${FOREIGN.slice(2)}-more`, `00-${"0".repeat(31)}1-${"0".repeat(15)}1-00`];
    for (let i = 0; i < 20_000; i++) {
      const start = starts[random(starts.length)]!;
      const at = random(start.length + 1);
      const traceparent = start.slice(0, at) + "0fA-g".charAt(random(6)) + start.slice(at + random(2));
      const context = new W3CTraceContextPropagator().extract(otel.ROOT_CONTEXT, { traceparent }, otel.defaultTextMapGetter);
      assert.deepEqual(parseTraceparent(traceparent), otel.trace.getSpanContext(context), traceparent);
    }
  });
});
