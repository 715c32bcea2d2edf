"""Tests the spans of senders and workers with the real OpenTelemetry SDK. The node itself creates no spans."""

import asyncio
import json
from collections.abc import Iterator
from typing import Any

import pytest
from opentelemetry.sdk.trace import ReadableSpan, TracerProvider, sampling
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.trace import NoOpTracerProvider, SpanKind, StatusCode, get_current_span

from waystation import AsyncClient, Client, Dead, InvalidArgumentError, NoResultError, Packet, UnsentError

FOREIGN = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"


class Traced:
    """Sets up a queue's client with a tracer provider, and reads the finished spans."""

    def __init__(self, queue: Any) -> None:
        self.queue, self._exporter, self.provider = queue, InMemorySpanExporter(), TracerProvider()
        self.provider.add_span_processor(SimpleSpanProcessor(self._exporter))
        self.tracer = self.provider.get_tracer("application")
        self.settings = {"namespace": queue.namespace, "tracing": self.provider}
        self.relay: Client = queue.team.client(**self.settings)
        queue.client = self.relay

    def spans(self, name: str, count: int) -> list[Any]:
        def found() -> list[ReadableSpan]:
            return [span for span in self._exporter.get_finished_spans() if span.name == name]

        self.queue.until(lambda: len(found()) >= count)
        assert len(found()) == count
        return found()

    def stored(self, repo: str) -> list[str]:
        """Return the traceparents of a repository's packets."""
        return [p.get("traceparent", "") for p in self.queue.http("GET", f"/v1/repos/{repo}/packets")["packets"]]


@pytest.fixture
def traced(queue: Any) -> Iterator[Traced]:
    queue.http("POST", "/v1/groups", {"name": "keep"})
    with queue.client:
        yield Traced(queue)


def ids(context: Any) -> str:
    """Return the trace id and span id, formatted as in a traceparent."""
    return f"{context.trace_id:032x}-{context.span_id:016x}"


def test_one_trace_has_the_send_each_attempt_and_the_next_step(traced: Traced) -> None:
    def handler(packet: Packet) -> None:
        if packet.kind == "second":
            raise Dead("unknown schema")
        if packet.attempt == 1:
            raise KeyError("not yet")
        traced.tracer.start_span("query").end()
        packet.then("more", kind="second")

    with traced.tracer.start_as_current_span("request") as request:
        traced.relay.publish("acme/api", "größe", id="abc", kind="first", metadata={"token": "secret"})
    traced.queue.start(handler, name="w1")
    (send,), (failed, done, rejected) = traced.spans("send", 1), traced.spans("process g", 3)

    packet = {
        "messaging.system": "waystation",
        "messaging.destination.name": "acme/api",
        "messaging.message.id": "abc",
        "messaging.message.body.size": 7,
        "messaging.waystation.kind": "first",
        "messaging.waystation.sequence": 1,
    }
    assert send.attributes == {**packet, "messaging.operation.name": "send", "messaging.operation.type": "send"}
    assert done.attributes == {
        **packet,
        "messaging.operation.name": "process",
        "messaging.operation.type": "process",
        "messaging.consumer.group.name": "g",
        "messaging.client.id": "w1",
        "messaging.waystation.attempt": 2,
    }
    assert (send.kind, done.kind) == (SpanKind.PRODUCER, SpanKind.CONSUMER)
    assert ids(send.parent) == ids(request.get_span_context())
    assert ids(failed.parent) == ids(done.parent) == ids(done.links[0].context) == ids(send.context)
    assert ids(traced.spans("query", 1)[0].parent) == ids(rejected.parent) == ids(done.context)
    assert (failed.attributes["error.type"], failed.status.description) == ("retry", "KeyError: 'not yet'")
    assert (rejected.attributes["error.type"], rejected.status.description) == ("dead", "unknown schema")
    assert done.status.status_code == StatusCode.UNSET


def test_each_way_of_publishing_makes_a_span_for_each_packet(traced: Traced) -> None:
    relay = traced.relay
    options: Any = {"id": "x"}
    with traced.tracer.start_as_current_span("request") as request:
        relay.publish_nowait("a", "1").result()
        relay.publish_batch("a", ["2", ("3", options)])
        relay.publish_many([("a", b"4"), ("a", "5", {"kind": "k"})])
    spans = sorted(traced.spans("send", 5), key=lambda span: span.attributes["messaging.waystation.sequence"])
    assert [ids(span.context) for span in spans] == [each[3:52] for each in traced.stored("a")]
    assert {ids(span.parent) for span in spans} == {ids(request.get_span_context())}
    assert options == {"id": "x"}
    relay.publish("a", "3", id="x")
    assert traced.spans("send", 6)[-1].attributes["messaging.waystation.duplicate"] is True


def test_a_refusal_is_an_error_of_the_send(traced: Traced, caplog: pytest.LogCaptureFixture) -> None:
    with pytest.raises(InvalidArgumentError):
        traced.relay.publish("", "refused by the client")
    traced.relay.publish_nowait("a", "refused by the node", kind="k" * 100)
    traced.queue.until(lambda: "flush() reports all failures" in caplog.text)  # tracing must not suppress this warning
    with pytest.raises(UnsentError):
        traced.relay.flush()
    for span in traced.spans("send", 2):
        assert (span.status.status_code, span.attributes["error.type"]) == (StatusCode.ERROR, "invalid_argument")


def test_packets_that_a_failure_holds_back_end_their_spans(traced: Traced) -> None:
    packets: Any = [("a", "x", {"kind": "k" * 100}), ("a", "y"), ("a", "z")]
    with traced.queue.team.client(**traced.settings, window=6) as relay, pytest.raises(UnsentError) as unsent:
        relay.publish_many(packets)
    assert all("error.type" in span.attributes for span in traced.spans("send", unsent.value.count))


def test_a_traceparent_of_the_user_stays(traced: Traced) -> None:
    traced.relay.publish("a", "1", traceparent=FOREIGN)
    with traced.tracer.start_as_current_span("request") as request:
        traced.relay.publish("a", "2", traceparent=FOREIGN)
    traced.relay.publish("a", "3", traceparent="nonsense")
    assert traced.stored("a") == [FOREIGN, FOREIGN, "nonsense"]
    alone, inside, invalid = traced.spans("send", 3)
    assert alone.kind == inside.kind == SpanKind.CLIENT
    assert ids(alone.parent) == ids(inside.links[0].context) == FOREIGN[3:52]
    assert ids(inside.parent) == ids(request.get_span_context())
    traced.queue.start(lambda packet: None)
    assert invalid.parent is None and traced.spans("process g", 3)[2].parent is None


def test_an_unsampled_trace_is_passed_on_and_no_sdk_changes_nothing(traced: Traced) -> None:
    for provider in TracerProvider(sampling.ALWAYS_OFF), NoOpTracerProvider():
        with traced.queue.team.client(namespace=traced.queue.namespace, tracing=provider) as relay:
            relay.publish("a", "x")
    unsampled, without = traced.stored("a")
    assert int(unsampled[-2:], 16) & 1 == 0 and without == ""


@pytest.mark.parametrize(("method", "repos"), [("work_batch", "aa"), ("work_across", "ab")])
def test_a_batch_links_its_packets(traced: Traced, method: str, repos: str) -> None:
    def handler(packets: list[Packet]) -> None:
        if packets[0].depth == 0:
            max(packets, key=lambda packet: packet.key).then("next")

    for repo in repos:
        traced.relay.publish(repo, "x")
    sends = traced.spans("send", 2)
    traced.queue.start(handler, method, **({"size": 2, "wait": 30} if method == "work_across" else {}))
    assert traced.queue.result(repos[1], repos.count(repos[1])) == b""
    batch = traced.spans("process g", 2 if method == "work_batch" else 1)[0]
    assert batch.parent is None and batch.attributes["messaging.batch.message_count"] == 2
    assert batch.attributes.get("messaging.destination.name") == ("a" if repos == "aa" else None)
    assert {ids(link.context) for link in batch.links} == {ids(send.context) for send in sends}
    assert [each[3:52] for each in traced.stored(repos[1])[-2:]] == [ids(sends[1].context)] * 2


def test_calls_and_workers_of_asyncio(traced: Traced) -> None:
    async def handler(packet: Packet) -> str:
        await asyncio.sleep(0)
        if packet.text == "bad":
            raise Dead
        return ids(get_current_span().get_span_context())

    async def main() -> str:
        relay: AsyncClient = traced.queue.team.async_client(**traced.settings)
        async with relay:
            stop = asyncio.Event()
            with traced.tracer.start_as_current_span("service"):
                worker = asyncio.create_task(relay.work("g", handler, stop=stop))
            with traced.tracer.start_as_current_span("request"):
                result = await relay.call("a", "good", group="g")
                with pytest.raises(NoResultError):
                    await relay.call("a", "bad", group="g")
            stop.set()
            await worker
        return result.text

    inside = asyncio.run(main())
    sends, (good, bad) = traced.spans("send", 2), traced.spans("process g", 2)
    assert inside == ids(good.context) and bad.attributes["error.type"] == "dead"
    assert [ids(link.context) for link in good.links] == [
        ids(sends[0].context),
        ids(traced.spans("service", 1)[0].context),
    ]
    for sequence, send in enumerate(sends, 1):
        assert ids(send.parent) == ids(traced.spans("request", 1)[0].context)
        assert (send.status.status_code, send.attributes["messaging.waystation.sequence"]) == (
            StatusCode.UNSET,
            sequence,
        )


@pytest.mark.parametrize("method", ["fork", "spawn"])
def test_a_handlers_process_exports_its_spans_before_it_ends(queue: Any, method: str) -> None:
    queue.send("a", "x", traceparent=FOREIGN)
    program = queue.program(f"""
        from opentelemetry import trace
        from opentelemetry.sdk.trace import TracerProvider
        from opentelemetry.sdk.trace.export import BatchSpanProcessor, ConsoleSpanExporter

        provider = TracerProvider(shutdown_on_exit=False)
        exporter = ConsoleSpanExporter(formatter=lambda span: span.to_json(None) + "\\n")
        provider.add_span_processor(BatchSpanProcessor(exporter, schedule_delay_millis=600_000))
        trace.set_tracer_provider(provider)

        def handler(packet):
            return f"0x{{trace.get_current_span().get_span_context().span_id:016x}}"

        if __name__ == "__main__":
            Client(**SETTINGS, tracing=provider).work("g", handler, processes={method!r})
    """)
    inside = queue.result("a").decode()
    program.terminate()
    span = json.loads(program.line())
    assert (span["name"], span["context"]["span_id"], span["parent_id"]) == ("process g", inside, "0x" + FOREIGN[36:52])


def test_opentelemetry_is_needed_only_with_tracing(queue: Any) -> None:
    program = queue.program("""
        relay.publish("a", "x")
        relay.work("g", lambda packet: None, exit_when_empty=0.1)
        say(any(name.startswith("opentelemetry") for name in sys.modules))
        sys.modules["opentelemetry"] = None
        try:
            Client(**SETTINGS, tracing=True)
        except InvalidArgumentError as error:
            say(error)
    """)
    assert program.line() == "False"
    assert program.line().endswith("install waystation[otel]")
    with pytest.raises(InvalidArgumentError, match="pass True, or a TracerProvider"):
        queue.team.client(tracing="yes")
