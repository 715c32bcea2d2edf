"""Tests in which all nodes are down for longer than the application's timeouts."""

import contextlib
import functools
import socket
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from celery import chord, states
from celery.exceptions import TimeoutError
from celery_site import Site, eventually, long_test
from kombu import Connection, Queue
from kombu.exceptions import OperationalError
from production import Team
from shop import make_app

from waystation import OutcomeUnknownError, UnavailableError
from waystation.celery import _outage, _shortcut

WAIT = 60


class Workflows:
    """Starts four workflows. The first task of each workflow blocks until the file `gate` exists."""

    def __init__(self, site, gate):
        def held(label, name="note_late"):
            return site.task(name, label, str(gate))

        def add(x, y):
            return site.task("add", x, y).set(immutable=True)

        self._results = [
            (held("held late") | add(1, 1)).delay(),
            (held("held early", "note") | add(2, 2)).delay(),
            chord([held("held part"), add(0, 0)], add(3, 3)).delay(),
            held("held retry", "note_and_retry").delay(),
        ]
        eventually(lambda: len(site.journal("start held")) == 4)

    def check(self):
        assert [result.get(WAIT) for result in self._results] == [2, 4, 6, "retried"]


def test_running_tasks_wait_for_the_cluster(team, nodes, tmp_path):
    hasty = {"broker_connection_timeout": 2, "redis_socket_timeout": 2, "task_publish_retry": False}
    with Site(team.url, tmp_path, **hasty) as site:
        site.app = make_app(team.url)
        site.worker("w", "-c", "5")
        workflows = Workflows(site, tmp_path / "gate")
        nodes.kill()
        (tmp_path / "gate").touch()
        eventually(lambda: site.log().count("waiting for the cluster") >= 4)
        nodes.start()
        workflows.check()


def test_a_producer_that_has_given_up_sends_again(team, nodes):
    """A producer must stay usable after a failure, because Celery beat never replaces its producer."""
    with Connection(team.url, connect_timeout=0.5) as connection:
        producer = connection.Producer()

        def send(body, retries):
            policy = {"max_retries": retries, "interval_start": 0, "interval_step": 0.1}
            producer.publish(body, routing_key="q", declare=[Queue("q")], retry=True, retry_policy=policy)

        send("before", 100)
        nodes.kill()
        with pytest.raises(OperationalError):
            send("during", 1)
        nodes.start()
        send("after", 100)
        queue = connection.SimpleQueue("q", no_ack=True)
        eventually(lambda: queue.get(timeout=WAIT).payload == "after")


def test_a_sender_follows_its_retry_policy_while_all_ports_are_closed(team, nodes):
    """The test hangs if a try waits for its timeout of an hour."""
    patient = functools.partial(make_app, team.url, broker_connection_timeout=3600)
    connected, fresh = patient(), patient(broker_transport_options={"socket_timeout": 3600})
    connected.tasks["add"].delay(1, 1)
    nodes.kill()
    for app in (connected, fresh):
        with pytest.raises(OperationalError, match="connection refused"):
            app.tasks["add"].delay(1, 1)
    # If the first try's time ends while it is connecting, its packet can still be sent. So that outcome is unknown.
    with pytest.raises((UnavailableError, OutcomeUnknownError), match="connection refused") as raised:
        chord([fresh.signature("add", (1, 1))], fresh.signature("total"), app=fresh).delay()
    assert isinstance(raised.value, OperationalError)
    policy = {"max_retries": None, "errback": lambda *_: nodes.start()}
    assert fresh.tasks["add"].apply_async((1, 1), retry_policy=policy).state == "PENDING"


def test_one_try_outlasts_an_election(team, nodes):
    team.http.reverse()  # put the node that will be killed first in the address list
    app = make_app(team.url, task_publish_retry=False, broker_connection_timeout=WAIT)
    app.tasks["add"].delay(1, 1)
    nodes.kill_last()
    for _ in range(20):  # enough to reach a partition that has lost its leader
        app.tasks["add"].delay(1, 1)


@contextlib.contextmanager
def silent(nodes, team):
    """Replace the nodes with sockets that never answer."""
    nodes.kill()
    with contextlib.ExitStack() as stack:
        for host, port in (address.rsplit(":", 1) for address in team.http):
            stack.enter_context(socket.create_server((host, int(port))))
        yield


def test_the_last_error_tells_that_an_earlier_try_may_have_been_stored(team, nodes, monkeypatch):
    monkeypatch.setattr(_shortcut, "_OPEN_FOR", 3600)  # so that the first try goes to a connection that is still open
    app = make_app(team.url)
    for _ in range(2):
        app.tasks["add"].delay(1, 1)
    nodes.kill()
    with pytest.raises(OperationalError, match=r"may have been stored.*connection refused"):
        app.tasks["add"].delay(1, 1)
    with pytest.raises(OperationalError, match=r"^UNAVAILABLE.*connection refused"):
        app.tasks["add"].delay(1, 1)


def test_callers_keep_to_their_own_timeouts(team, nodes):
    """Each call has a short timeout and a one-hour timeout. The test hangs if a call uses the long timeout."""
    patient = functools.partial(make_app, team.url, broker_connection_timeout=3600)
    calls = [
        (patient(), {"timeout": 0.5}),
        (patient(broker_transport_options={"write_timeout": 1}), {}),
        (patient(broker_transport_options={"socket_timeout": 1}), {}),
        (patient(broker_transport_options={"socket_connect_timeout": 1}), {}),
        (make_app(team.url, broker_connection_timeout=1, broker_transport_options={"socket_timeout": 3600}), {}),
    ]
    for app, _ in calls:
        result = app.tasks["add"].apply_async((1, 1), retry_policy={"max_retries": 100})
    with silent(nodes, team):
        for app, options in calls:
            with pytest.raises(OperationalError):
                app.tasks["add"].apply_async((1, 1), retry=False, **options)
        with pytest.raises(TimeoutError):
            result.get(0.1)


def workflows_of(app):
    """Send a chain and a chord, and return their results."""
    add = app.signature("add", (1, 1))
    return [(add.clone() | add.clone()).delay(), chord([add.clone()], app.signature("total"), app=app).delay()]


def test_get_of_a_workflow_times_out_as_its_caller_says(team, nodes):
    results = workflows_of(make_app(team.url))
    nodes.kill()
    for result in results:
        # The only try that fits into the timeout may use a connection from before the kill.
        with pytest.raises(TimeoutError, match=r"connection refused|no answer from"):
            result.get(0.1)
        with pytest.raises(TimeoutError):
            result.wait(timeout=0)


def test_get_of_a_workflow_outlasts_the_timeout_of_the_backend(team, nodes, monkeypatch, caplog):
    app = make_app(team.url)
    results = workflows_of(app)
    for result in results:
        app.backend.store_result(result.id, 4, states.SUCCESS)
    monkeypatch.setattr(app.backend, "_timeout", 1)
    monkeypatch.setattr(_outage, "TIMEOUT", 1)
    nodes.kill()
    with ThreadPoolExecutor() as pool:
        calls = [pool.submit(result.get, WAIT) for result in results]
        eventually(lambda: caplog.text.count("wait for a result") >= 4 or any(call.done() for call in calls))
        nodes.start()
        assert [call.result() for call in calls] == [4, 4]


@long_test
@pytest.mark.timeout(900)
def test_beat_chains_and_chords_outlast_an_outage_of_two_minutes(nodes, tmp_path):
    gate, sites = tmp_path / "gate", {}
    with contextlib.ExitStack() as stack:
        for pool in ("prefork", "threads", "gevent", "eventlet", "solo"):
            (tmp_path / pool).mkdir()
            sites[pool] = stack.enter_context(Site(Team().url, tmp_path / pool, result_expires=100))
            sites[pool].worker(pool, "-P", pool, "-c", "8", "-E")
        main = sites["prefork"]
        main.start("beat", "--schedule", str(tmp_path / "schedule"))
        eventually(lambda: main.journal("end beat"))
        workflows = [Workflows(site, gate) for pool, site in sites.items() if pool != "solo"]
        chains = []
        for pool, limit in [
            ("solo", {}),
            ("prefork", {"soft_time_limit": 60}),
            ("prefork", {"time_limit": 60}),
            ("gevent", {"time_limit": 60}),
        ]:
            site, label = sites[pool], f"limit {limit}"
            first = site.task("note_late", label, str(gate)).set(**limit)
            chains.append((first | site.task("add", 1, 1).set(immutable=True)).delay())
            eventually(lambda site=site, label=label: site.journal(label))

        nodes.kill()
        gate.touch()
        end = time.monotonic() + 120
        eventually(lambda: time.monotonic() > end, timeout=300)
        beats = len(main.journal("end beat"))
        nodes.start()

        for each in workflows:
            each.check()
        assert [result.get(WAIT) for result in chains] == [2] * 4
        eventually(lambda: len(main.journal("end beat")) > beats + 20)
        assert "Message Error" not in main.log()  # Celery beat logs this text when it drops a task
        for pool, site in sites.items():
            assert site.app.control.ping([f"{pool}@test"], timeout=WAIT)
