"""Tests that the transport works with OpenTelemetry's own instrumentation of Celery."""

import threading

from opentelemetry.instrumentation.celery import CeleryInstrumentor
from opentelemetry.sdk.trace import TracerProvider
from production import Team
from shop import make_app


def test_a_tasks_packet_carries_the_trace(team: Team) -> None:
    provider, instrumentor = TracerProvider(), CeleryInstrumentor()
    with team.client() as relay, make_app(team.url) as app:
        instrumentor.instrument(tracer_provider=provider)
        try:
            with provider.get_tracer("shop").start_as_current_span("request") as request:
                app.tasks["add"].apply_async((1, 2), task_id="traced", ignore_result=True)
        finally:
            instrumentor.uninstrument()
        app.tasks["add"].apply_async((1, 2), task_id="odd", ignore_result=True, headers={"traceparent": 7})

        seen, complete = [], threading.Event()

        def keep(packet):
            seen.append(packet.traceparent)
            if len(seen) == 2:
                complete.set()

        group = relay.admin.list_groups()["groups"][0]["name"]
        relay.work(group, keep, stop=complete, exit_when_empty=60)
        relay.work(group, keep, exit_when_empty=1.0)  # collects any surplus packet
    assert sorted(each[3:35] for each in seen) == ["", f"{request.get_span_context().trace_id:032x}"]
