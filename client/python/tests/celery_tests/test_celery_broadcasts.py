"""Tests of the messages that are sent to all workers, while a worker is too busy to take them."""

from urllib.parse import quote

import pytest
from celery.exceptions import TaskRevokedError
from celery_site import Site, eventually
from kombu import Connection, Exchange, Queue

from waystation.celery import _listener

WAIT = 60
NEWS = Exchange("news", type="fanout")


@pytest.fixture
def short_lifetime(monkeypatch):
    monkeypatch.setattr(_listener, "LIFETIME", 5.0)


def stored(team, exchange):
    return team.request("GET", f"/v1/repos/{quote('celery/exchange/' + exchange, safe='')}/packets")["packets"]


def subscribe(connection):
    """Bind a private queue. Return its consumer, which has not started, and the list for its messages."""
    got = []
    queue = Queue("reader", NEWS, exclusive=True)
    return connection.Consumer([queue], callbacks=[lambda body, _: got.append(body)], no_ack=True), got


@pytest.mark.usefixtures("short_lifetime")
def test_a_solo_worker_obeys_the_commands_of_a_long_task_before_its_next_task(team, tmp_path):
    with Site(team.url, tmp_path, control_queue_ttl=1) as site:
        site.worker("w", "-P", "solo")
        site.task("note", "long", str(tmp_path / "gate")).delay()
        eventually(lambda: site.journal("start long"))
        revoked = site.task("note", "revoked").delay()
        for _ in range(3):
            assert not site.app.control.ping(timeout=0.1)
        revoked.revoke()
        eventually(lambda: not stored(team, "celery.pidbox"))
        (tmp_path / "gate").touch()
        with pytest.raises(TaskRevokedError):
            revoked.get(WAIT)
        site.task("note", "next").delay().get(WAIT)
        assert site.journal("start") == ["start long", "start next"]


@pytest.mark.usefixtures("short_lifetime")
def test_a_worker_without_a_free_process_runs_every_broadcast_task(team, tmp_path):
    with Site(team.url, tmp_path, worker_prefetch_multiplier=1) as site:
        site.worker("w", "-c", "1")
        site.task("note_late", "long", str(tmp_path / "gate")).delay()
        eventually(lambda: site.journal("start long"))
        results = [site.task("add", n, n).apply_async(queue="everyone") for n in range(10)]
        assert stored(team, "everyone")
        eventually(lambda: not stored(team, "everyone"))
        (tmp_path / "gate").touch()
        assert [result.get(WAIT) for result in results] == list(range(0, 20, 2))


def test_a_listener_whose_memory_is_full_continues_when_there_is_room(team, monkeypatch, caplog):
    monkeypatch.setattr(_listener, "_MAX_BYTES", 1)
    with Connection(team.url) as connection:
        consumer, got = subscribe(connection)
        consumer.consume()
        for n in range(20):
            connection.Producer().publish(n, exchange=NEWS)
        while len(got) < 20:
            connection.drain_events(timeout=WAIT)
    assert got == list(range(20))
    assert "missed" not in caplog.text


def test_a_listener_that_cannot_read_has_ten_minutes_and_then_logs_what_it_has_missed(team, monkeypatch, caplog):
    with Connection(team.url) as connection:
        consumer, got = subscribe(connection)
        with monkeypatch.context() as patch:
            patch.setattr(_listener, "LIFETIME", 0.1)
            for _ in range(2):
                connection.Producer().publish("expired", exchange=NEWS)
        eventually(lambda: not stored(team, "news"))
        connection.Producer().publish("kept", exchange=NEWS)
        assert [packet["time_to_live"] for packet in stored(team, "news")] == ["600s"]
        consumer.consume()
        connection.drain_events(timeout=WAIT)
    assert got == ["kept"]
    assert "missed 2 messages of the exchange news" in caplog.text
