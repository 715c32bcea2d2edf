"""Tests in which waiting tasks fill the namespace's disk limit, or the nodes' disks."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from celery import chord
from celery_site import Site, eventually
from kombu import Connection, Exchange, Queue
from kombu.exceptions import OperationalError
from shop import make_app

from waystation import OutcomeUnknownError, ResourceExhaustedError, UnsentError

WAIT = 60


def fill(team, site, sizes=(250_000,)):
    """Keep the namespace over its limit of 100 KB, with tasks in a queue that no worker consumes."""
    for size in sizes:
        site.task("note", "x" * size).set(queue="ballast").delay()
    with team.root.client(namespace=team.namespace) as relay:
        relay.admin.update_namespace(team.namespace, disk_bytes=100_000, accept_loss=True)

        def is_refused_everywhere():
            try:
                relay.publish_many(((f"probe/{n}", "x") for n in range(64)), timeout=2)
            except UnsentError as unsent:
                return unsent.count == 64
            return False

        eventually(is_refused_everywhere)


def make_room(team):
    with team.root.client(namespace=team.namespace) as relay:
        relay.admin.update_namespace(team.namespace, disk_bytes=1 << 30)


def test_a_worker_starts_at_the_limit_and_stores_its_bindings_later(team, tmp_path):
    with Site(team.url, tmp_path, task_ignore_result=True) as site:
        site.task("note", "waiting").delay()
        fill(team, site)
        site.worker("w", "-P", "solo", mingle=True)
        eventually(lambda: site.journal("end waiting"))
        with pytest.raises(OperationalError, match="--disk-bytes"):
            site.app.control.revoke("some task")
        make_room(team)
        assert eventually(lambda: site.app.control.ping(timeout=2))
        with Connection(team.url) as sender:
            sender.connect()
            eventually(lambda: sender.transport.bindings.route("orders", "eu.fr"))


@pytest.mark.parametrize("backend", [{}, {"result_backend": "rpc://"}], ids=["waystation", "rpc"])
def test_a_worker_logs_the_results_that_do_not_fit_and_goes_on(team, tmp_path, backend):
    with Site(team.url, tmp_path, task_track_started=True, **backend) as site:
        gate = tmp_path / "gate"
        site.worker("w", "-c", "1", "-E")
        first = site.task("note", "first", str(gate)).delay()
        eventually(lambda: site.journal("start first"))
        site.task("fail").delay()
        site.task("refuse", "rejected once").delay()
        for number in range(20):
            site.task("note_late", f"next {number}").delay()
        fill(team, site)
        gate.touch()
        eventually(lambda: len(site.journal("end next")) == 20)
        subject = "is dropped" if backend else f"the result {first.id} is not stored"
        assert any(subject in line and "--disk-bytes" in line for line in site.log().splitlines())
        make_room(team)
        assert site.task("add", 1, 1).delay().get(WAIT) == 2


def test_a_chord_whose_outcomes_do_not_fit_fails_and_the_worker_goes_on(team, tmp_path):
    with Site(team.url, tmp_path) as site:
        chord([site.task("note", n) for n in range(3)], site.task("total")).delay()
        fill(team, site)
        site.worker("w", "-P", "solo")
        eventually(lambda: site.log().count("succeeded") == 3)
        assert "the chord's state cannot be stored" in site.log()


def test_a_refused_chord_raises_the_same_error_as_a_refused_task(team, tmp_path):
    with Site(team.url, tmp_path, task_publish_retry=False) as site:
        fill(team, site)

        def is_refused():
            """On a busy machine, the timeout can interrupt a resend. The outcome of that try is unknown."""
            with pytest.raises(OperationalError, match="--disk-bytes") as raised:
                chord([site.task("add", 1, 1)], site.task("total")).delay()
            assert isinstance(raised.value, ResourceExhaustedError | OutcomeUnknownError)
            return isinstance(raised.value, ResourceExhaustedError)

        eventually(is_refused)


def test_a_large_task_is_refused_within_its_timeout(team, tmp_path):
    """The time that a try allows for a slow upload would add 46 s here."""
    with Site(team.url, tmp_path, task_publish_retry=False) as site, ThreadPoolExecutor() as pool:
        fill(team, site)
        sent = pool.submit(site.task("note", "x" * 6_000_000).apply_async, timeout=5)
        assert "--disk-bytes" in str(sent.exception(45))


def test_the_timeout_of_a_queued_packet_names_the_limit(team, tmp_path):
    with Site(team.url, tmp_path) as site, team.root.client(namespace=team.namespace) as relay:
        fill(team, site)
        pending = relay.publish_nowait("probe/1", "x")

        def names_the_limit():
            with pytest.raises(TimeoutError) as raised:
                pending.result(0.1)
            return "--disk-bytes" in str(raised.value)

        eventually(names_the_limit)
        make_room(team)
        assert pending.result(WAIT).sequence


def test_chains_go_on_at_the_limit(team, tmp_path):
    with Site(team.url, tmp_path, task_ignore_result=True) as site:
        for number in range(5):
            (site.task("add", number, 1) | site.task("note", "second step").set(immutable=True)).delay()
        fill(team, site)
        site.worker("w", "-c", "2")
        eventually(lambda: len(site.journal("end second step")) == 5)


def test_chains_finish_after_the_limit_was_lowered_far_below_the_backlog(team, tmp_path):
    with Site(team.url, tmp_path, task_ignore_result=True) as site:
        (site.task("add", 1, 1) | site.task("note", "second step").set(immutable=True)).delay()
        fill(team, site, [4_000_000] * 18)
        site.worker("w", "-P", "solo")
        eventually(lambda: site.journal("end second step"))


def test_a_task_that_a_task_sends_waits_once_workers_have_used_their_room(team, tmp_path):
    team.namespace, team.key = team.namespace + "-limited", team.root.key
    with team.root.client() as relay:
        relay.admin.create_namespace(team.namespace, disk_bytes=100_000)
    with Site(team.url, tmp_path, broker_connection_timeout=2) as site:  # the task warns after that time
        site.app = make_app(team.url)
        result = (site.task("add", 1, 1) | site.task("add", 2)).delay()
        with team.root.client(namespace=team.namespace) as relay:
            relay.admin.create_group("ballast", repos=["ballast"])
            for _ in range(17):  # the last packet crosses twice the limit plus 64 MiB
                relay.publish("ballast", "x" * 4_000_000, from_worker=True)
        site.worker("w", "-P", "solo")
        eventually(lambda: "raise the limit or purge a queue" in site.log())
        make_room(team)
        assert result.get(WAIT) == 4


def test_refused_events_do_not_block_their_sender(team, tmp_path):
    """Refused events stay in the client's window. The test hangs if each later event waits for the window."""
    with Site(team.url, tmp_path) as site, site.app.connection() as connection:
        Queue("monitor", Exchange("celeryev", "topic"), "#", exclusive=True)(connection).declare()
        dispatcher = site.app.events.Dispatcher(connection, buffer_while_offline=True)
        fill(team, site)
        for _ in range(200):
            dispatcher.send("task-progress", padding="x" * 500_000)
        make_room(team)


def test_a_worker_starts_and_finishes_the_backlog_on_nearly_full_disks(team, nodes, tmp_path):
    with Site(team.url, tmp_path) as site:
        chained = (site.task("add", 1, 1) | site.task("add", 3)).delay()
        with nodes.nearly_full(), team.client() as relay:
            with pytest.raises(ResourceExhaustedError, match="--disk-reserve"):
                eventually(lambda: not relay.publish("probe", "x", timeout=2))
            site.worker("w", "-c", "1", mingle=True)
            assert chained.get(WAIT) == 5
