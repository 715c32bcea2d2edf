"""Tests of lease renewal, time limits, reconnects, read-ahead and the circuit breaker."""

import os
import signal
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest

from waystation import CircuitBreaker, ClosedError, InvalidArgumentError, NotFoundError, OutcomeUnknownError


def test_a_handler_keeps_its_lease(queue):
    cases = {  # the cases run concurrently, each with its own group
        "blocks": ("relay.work({})", "time.sleep(8)"),
        "holds-the-lock": ("relay.work({})", "ctypes.PyDLL(None).sleep(8)"),  # PyDLL keeps the interpreter lock
        "blocks-the-loop": ("asyncio.run(AsyncClient(**SETTINGS).work({}))", "time.sleep(8)"),
    }
    for group, (work, block) in cases.items():
        queue.client.admin.create_group(group)
        queue.program(f"""
            import ctypes
            def handler(packet):
                if packet.text == "slow":
                    {block}
                return [packet.attempt, packet.cancelled]
            {work.format(f"{group!r}, handler, lease=3")}
        """)
    queue.send("a", "slow", "fast")
    results = {group: [queue.client.result("a", n, group=group, wait=60).text for n in (1, 2)] for group in cases}
    assert results == {group: ["[1, false]"] * 2 for group in cases}


def test_a_handler_that_never_frees_the_interpreter_lock_loses_its_packet(queue):
    queue.send("a", "")
    program = queue.program("""
        import ctypes
        relay.work("g", lambda packet: (say("started"), ctypes.PyDLL(None).sleep(600)), lease=1, time_limit=1)
    """)
    assert program.line() == "started"
    assert queue.pull(30_000) == [("a", 1, 2)]


def test_a_hung_thread_fails_its_attempt_and_is_replaced(queue):
    queue.set(max_attempts=2)
    queue.send("a", "hangs", "returns")
    hung, end = [], threading.Event()

    def handler(packet):
        if packet.text == "hangs":
            hung.append(packet)
            end.wait()

    worker = queue.start(handler, time_limit=0.5)
    queue.result("a", 2)
    worker.stop()
    end.set()
    assert "time limit of 0.5 s" in queue.dead()[0]["last_error"]
    assert [(packet.attempt, packet.cancelled) for packet in hung] == [(1, True), (2, True)]


def test_a_restart_of_the_node_repeats_no_packet(queue, nodes):
    queue.send_all((f"r{i % 4}", "") for i in range(400))
    seen, reached, restarted = [], threading.Event(), threading.Event()

    def handler(packet):
        seen.append((packet.repo, packet.sequence))
        if len(seen) == 150:
            reached.set()
            restarted.wait(60)

    queue.start(handler, concurrency=2)
    assert reached.wait(60)
    nodes.restart()
    restarted.set()
    for i in range(4):
        queue.result(f"r{i}", 100)
        assert [sequence for repo, sequence in seen if repo == f"r{i}"] == list(range(1, 101))


def test_the_next_address_is_tried(queue):
    queue.send("a", "")
    queue.client = type(queue.client)(["127.0.0.1:1", *queue.team.http], **queue.team.settings)
    queue.start(lambda packet: "found")
    assert queue.result("a") == b"found"


def test_a_handler_is_cancelled_after_a_lease_without_a_stream(queue, nodes, caplog):
    queue.send("a", "")
    packets = []
    queue.start(lambda packet: packets.append(packet) or (len(packets) == 1 and packet.wait_cancelled() / 0), lease=1)
    queue.until(lambda: packets)
    nodes.kill()
    assert packets[0].wait_cancelled(60)
    assert "1 of 'a' has lost its lease (no node has confirmed it for 1 s): its handler is cancelled" in caplog.text
    nodes.start()
    assert queue.result("a") == b"false"


@pytest.mark.parametrize("method", ["work", "work_batch", "work_across"])
def test_a_handler_that_sees_its_cancellation_and_returns_has_not_finished(queue, nodes, method):
    queue.set(late_done=True)  # so that the node would accept "done" after any outage
    queue.send("a", "")
    started, stopped = threading.Event(), threading.Event()

    def handler(given):
        packet = given if method == "work" else given[0]
        if started.is_set():
            return "again" if method == "work" else ["again"]
        started.set()
        packet.wait_cancelled()
        stopped.set()

    queue.start(handler, method, lease=1)
    queue.until(started.is_set)
    nodes.kill()
    queue.until(stopped.is_set)
    nodes.start()
    assert queue.result("a") == b"again"


def test_an_extended_lease_lasts_through_a_longer_outage(queue, nodes):
    queue.send("a", "")
    packets, end = [], threading.Event()
    queue.start(lambda packet: packets.append(packet) or (end.wait() and [packet.attempt, packet.cancelled]), lease=2)
    packet = queue.until(lambda: packets)[0]
    with pytest.raises(InvalidArgumentError, match="between 0 and 43200 seconds"):
        packet.extend_lease(13 * 3600)
    packet.extend_lease(3600)
    packet.extend_lease(0)
    queue.until(lambda: queue.is_extended("a", packet.lease_token))
    nodes.kill()
    assert not packet.wait_cancelled(3)
    nodes.start()
    end.set()
    assert queue.result("a") == b"[1, false]"


def test_a_cancel_stops_the_handler(queue):
    queue.send("a", "cancelled", "next")
    packets = []
    queue.start(lambda packet: packets.append(packet) or packet.text == "next" or packet.wait_cancelled())
    queue.until(lambda: packets)
    queue.http("DELETE", "/v1/repos/a/packets/1")
    queue.result("a", 2)
    assert [packet.cancelled for packet in packets] == [True, False]


@pytest.mark.parametrize("error", [NotFoundError, ClosedError])
def test_a_deleted_group_or_a_closed_client_ends_the_worker(queue, error):
    queue.send("a", "")
    packets = []
    worker = queue.start(lambda packet: packets.append(packet) or packet.wait_cancelled())
    queue.until(lambda: packets)
    queue.client.close() if error is ClosedError else queue.http("DELETE", "/v1/groups/g")
    assert isinstance(worker.exception(60), error)
    assert packets[0].cancelled


def test_a_drain_resends_settlements_until_its_timeout(queue, nodes, monkeypatch, caplog):
    monkeypatch.setattr("waystation._work.stream._SETTLE_TIMEOUT", 0.01)
    monkeypatch.setattr("waystation._work.stream._WARNING_INTERVAL", 0)
    queue.send("a", "")
    stop = threading.Event()

    def handler(packet):
        nodes.kill()
        caplog.clear()
        stop.set()
        return "once"

    with ThreadPoolExecutor() as pool:
        worker = pool.submit(queue.client.work, "g", handler, stop=stop, drain_timeout=120)
        queue.until(lambda: worker.done() or (stop.is_set() and caplog.text.count("keeps trying") >= 3))
        nodes.start()
        worker.result()
    assert queue.result("a") == b"once"


def test_a_drain_says_which_settlements_got_no_answer(queue, waystation_node, monkeypatch):
    monkeypatch.setattr("waystation._work.stream._SETTLE_TIMEOUT", 0.3)
    queue.send("a", "")
    paused = threading.Event()

    def handler(packet):
        os.kill(waystation_node.pid, signal.SIGSTOP)
        os.waitpid(waystation_node.pid, os.WUNTRACED)  # wait until all threads of the node have stopped
        paused.set()

    worker = queue.start(handler, drain_timeout=1)
    assert paused.wait(60)
    with pytest.raises(OutcomeUnknownError, match="1 settlements got no answer"):
        worker.stop()


def test_nothing_is_read_ahead_before_a_packet_is_finished(queue):
    queue.send_all((f"r{i}", "") for i in range(10))
    packets = []
    queue.start(lambda packet: packets.append(packet) or packet.wait_cancelled(), concurrency=2)
    queue.until(lambda: len(packets) == 2)
    assert len(queue.pull()) == 8


def test_packets_that_wait_for_a_busy_handler_go_to_other_workers(queue):
    packets = []
    queue.start(lambda packet: packet.repo == "fast" or packets.append(packet) or packet.wait_cancelled())
    queue.send("fast", *[""] * 200)
    queue.result("fast", 200)
    queue.send_all((f"r{i}", "") for i in range(4))
    queue.until(lambda: packets and queue.workers()[0]["held"] > 1)
    others = []
    queue.until(lambda: others.extend(queue.pull(100)) or len(others) == 3)
    assert {attempt for _, _, attempt in others} == {1}


def test_a_packet_that_kills_its_workers_takes_no_other_with_it(queue):
    queue.set(max_attempts=3, lease="1s")
    queue.send("fast", *[""] * 100)
    source = """
        def handler(packet):
            if packet.text == "poison":
                time.sleep(0.1)
                os._exit(9)
        relay.work("g", handler)
    """
    program = queue.program(source)
    queue.result("fast", 100)
    queue.send_all([("bad", "poison"), *((f"r{i}", "") for i in range(8))])
    for _ in range(3):
        assert program.wait(60) == 9
        program = queue.program(source)
    assert [queue.outcome(f"r{i}")["state"] for i in range(8)] == ["done"] * 8
    assert queue.outcome("bad")["reason"] == "poison"


def test_the_breaker_pauses_tries_and_resumes(queue):
    queue.set(max_attempts=10)
    queue.send_all((f"r{i}", "") for i in range(20))
    calls = []

    def handler(packet):
        calls.append(time.monotonic())
        if len(calls) <= 4:
            raise ConnectionError

    queue.start(handler, breaker=CircuitBreaker(failures=3, rest=1))
    queue.until(lambda: [worker for worker in queue.workers() if worker["state"] == "breaker_open"])
    for i in range(20):
        queue.result(f"r{i}")
    assert len(calls) == 24
    assert calls[3] - calls[2] >= 1 and calls[4] - calls[3] >= 1


def test_the_breaker_holds_only_the_tenant_that_fails(queue):
    queue.set(fair_by="owner")
    queue.send_all((f"acme/r{i}", "") for i in range(6))
    failures = []

    def handler(packet):
        if packet.tenant == "acme":
            failures.append(packet.repo)
            raise ConnectionError
        return "reviewed"

    queue.start(handler, breaker=CircuitBreaker(failures=3, rest=600))
    queue.until(lambda: len(failures) >= 3)
    queue.send("beta/api", "")
    assert queue.outcome("beta/api")["state"] == "done"


def test_slow_start_begins_with_one_packet(queue):
    queue.send_all((f"r{i}", "") for i in range(10))
    packets = []
    queue.start(lambda packet: packets.append(packet) or packet.wait_cancelled(), concurrency=8, slow_start=True)
    queue.until(lambda: packets)
    assert len(queue.pull()) == 9


@pytest.mark.parametrize("options", [{}, {"credit": 1000}])
def test_the_lease_of_a_busy_repository_grows(queue, options):
    queue.send("r", *map(str, range(3000)))
    seen = []
    worker = queue.start(lambda packet: seen.append((packet.sequence, packet.lease_token)), **options)
    queue.until(lambda: len(seen) >= 3000)
    worker.stop()
    assert [sequence for sequence, _ in seen] == list(range(1, 3001))
    assert max(Counter(token for _, token in seen).values()) > 32
