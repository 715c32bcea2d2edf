"""Creates OpenTelemetry spans. This module and the OpenTelemetry API are imported only if `tracing` is set.

A client makes the spans `send` and `process`, and the nodes make those in between. The packet's traceparent joins
them. docs/operate/tracing.md lists the names and attributes, which all clients share.
"""

from __future__ import annotations

import contextlib
from collections.abc import Awaitable, Iterator, Mapping
from typing import Any

from opentelemetry import trace
from opentelemetry.context import Context
from opentelemetry.trace import Link, Span, SpanKind, StatusCode
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from ._errors import InvalidArgumentError, NoResultError, WaystationError
from ._results import Result
from ._window import Pending, Window
from ._work.outcomes import DEAD, DONE, Verdicts
from ._work.packet import Packet

_ID = "messaging.message.id"
_SEQUENCE = "messaging.waystation.sequence"
_FLUSH_TIMEOUT_MS = 3000  # shorter than the 5 s that a handler's process gets to exit before it is killed
_W3C = TraceContextTextMapPropagator()  # used instead of the global propagator, which may write another format


class Tracing:
    """A client's tracer. If `provider` is True, the global provider is used."""

    def __init__(self, provider: object) -> None:
        if provider is not True and not isinstance(provider, trace.TracerProvider):
            raise InvalidArgumentError(f"is {provider!r}: pass True, or a TracerProvider", field="tracing")
        self._provider = provider if isinstance(provider, trace.TracerProvider) else None
        self.tracer = trace.get_tracer("waystation", tracer_provider=self._provider)

    def __reduce__(self) -> tuple[type[Tracing], tuple[bool]]:
        return Tracing, (True,)  # a provider cannot be pickled, so a spawned process uses its global provider

    def send(self, repo: str, content: bytes, options: Mapping[str, Any]) -> Send:
        return Send(self.tracer, repo, content, options)

    def worker(self, group: str, name: str) -> WorkerTracing:
        return WorkerTracing(self, group, name)

    def flush(self) -> None:
        """Export the finished spans now. A process must call this if it will not run the SDK's exit hook."""
        if force_flush := getattr(self._provider or trace.get_tracer_provider(), "force_flush", None):
            force_flush(_FLUSH_TIMEOUT_MS)


class Send:
    """The span for publishing one packet. Send the packet with `self.options`, which has the traceparent."""

    def __init__(self, tracer: trace.Tracer, repo: str, content: bytes, options: Mapping[str, Any]) -> None:
        attributes = _attributes("send", repo) | _packet_attributes(options.get("id"), options.get("kind"), content)
        if own := options.get("traceparent"):  # the packet keeps the user's traceparent, and the span links to it
            origin = _extract(own)
            parent = None if trace.get_current_span().get_span_context().is_valid else origin
            self._span = tracer.start_span("send", parent, SpanKind.CLIENT, attributes, _links(origin))
            self.options = options
        else:
            self._span = tracer.start_span("send", None, SpanKind.PRODUCER, attributes)
            self.options = {**options, "traceparent": _traceparent_of(self._span)}

    def pending(self, window: Window, repo: str, id: str, data: bytes, unordered: bool) -> Pending:
        """Return a Pending for the packet. The span ends when the packet is stored or fails."""
        packet = _TracedPending(window, repo, id, data, unordered)
        packet._callbacks = (self._finished,)
        return packet

    async def call(self, result: Awaitable[Result]) -> Result:
        """Await a call's result and end the span. NoResultError counts as success, because the packet was stored."""
        try:
            done = await result
        except NoResultError as error:
            self._stored(error.result.id, error.result.sequence)
            raise
        except BaseException as error:
            self.fail(error)
            raise
        self._stored(done.id, done.sequence)
        return done

    def fail(self, error: BaseException) -> None:
        code = error.code.lower() if isinstance(error, WaystationError) else type(error).__name__
        _mark_failed(self._span, code, str(error))
        self._span.end()

    def _finished(self, packet: Pending) -> None:
        if isinstance(packet._outcome, WaystationError):
            self.fail(packet._outcome)
        else:
            receipt = packet._outcome.receipt
            self._stored(receipt.packet_id, receipt.sequence, receipt.duplicate)

    def _stored(self, id: str, sequence: int, duplicate: bool = False) -> None:
        self._span.set_attributes(_present({_ID: id, _SEQUENCE: sequence, "messaging.waystation.duplicate": duplicate}))
        self._span.end()


class _TracedPending(Pending):
    __slots__ = ()
    _traced = True


class WorkerTracing:
    """Makes the spans of one worker, in the thread, task or process that calls the handler."""

    def __init__(self, tracing: Tracing, group: str, name: str) -> None:
        self.tracing = tracing
        self._span_name = f"process {group}"
        self._attributes = {"messaging.consumer.group.name": group, "messaging.client.id": name}

    @contextlib.contextmanager
    def process(self, packets: list[Packet]) -> Iterator[Verdicts]:
        """Run a `with` block in a handler's span. Add the outcomes to the yielded list, to set the span's status."""
        span = self._start(packets)
        own = _traceparent_of(span) if len(packets) == 1 else None
        for packet in packets:
            packet._next_traceparent = own or packet.traceparent
        verdicts: Verdicts = []
        with trace.use_span(span, end_on_exit=True):
            yield verdicts
            if not verdicts:
                _mark_failed(span, "retry", "the batch has failed, and each half is tried by itself")
            elif failed := next((verdict for verdict in verdicts if verdict.outcome != DONE), None):
                _mark_failed(span, "dead" if failed.outcome == DEAD else "retry", failed.fields["error"])

    def _start(self, packets: list[Packet]) -> Span:
        first = packets[0]
        one_repo = all(packet.repo == first.repo for packet in packets)
        attributes = _attributes("process", first.repo if one_repo else "") | self._attributes
        if len(packets) == 1:
            parent = _extract(first.traceparent)
            links = _links(parent) + _links(None)
            attributes |= _packet_attributes(first.id, first.kind, first.content)
            attributes |= {_SEQUENCE: first.sequence, "messaging.waystation.attempt": first.attempt}
        else:
            parent, links = Context(), []
            for packet in packets:
                links += _links(_extract(packet.traceparent), _present({_ID: packet.id, _SEQUENCE: packet.sequence}))
            attributes["messaging.batch.message_count"] = len(packets)
        return self.tracing.tracer.start_span(self._span_name, parent, SpanKind.CONSUMER, attributes, links)


def _attributes(operation: str, repo: str) -> dict[str, Any]:
    names = {"messaging.operation.name": operation, "messaging.operation.type": operation}
    return _present({"messaging.system": "waystation", "messaging.destination.name": repo, **names})


def _packet_attributes(id: object, kind: object, content: bytes) -> dict[str, Any]:
    return _present({_ID: id, "messaging.waystation.kind": kind, "messaging.message.body.size": len(content)})


def _present(attributes: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in attributes.items() if value}


def _extract(traceparent: object) -> Context:
    """Return a new context with the span that the traceparent names. It is empty if the traceparent is invalid."""
    return _W3C.extract({"traceparent": str(traceparent)}, Context())


def _links(context: Context | None, attributes: Mapping[str, Any] | None = None) -> list[Link]:
    """Return a link to the context's span, if there is a span. Passing None selects the current context."""
    target = trace.get_current_span(context).get_span_context()
    return [Link(target, attributes)] if target.is_valid else []


def _traceparent_of(span: Span) -> str | None:
    carrier: dict[str, str] = {}
    _W3C.inject(carrier, trace.set_span_in_context(span))
    return carrier.get("traceparent")


def _mark_failed(span: Span, type: str, text: str) -> None:
    span.set_attribute("error.type", type)
    span.set_status(StatusCode.ERROR, text.partition("\n")[0])  # keep only the first line, to omit any traceback
