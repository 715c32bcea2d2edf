"""Tests that a suspended worker process loses its leases, and that a worker with a blocking handler keeps them."""

import contextlib
import os
import signal
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the tests read /proc")


def pulse_processes(worker):
    found = []
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            if path.read_bytes().endswith(b"pulse_program.py\0%d\0" % worker.pid):
                found.append(int(path.parent.name))
    return found


def await_state(queue, state):
    queue.until(lambda: state in [worker["state"] for worker in queue.workers()])


def test_a_stopped_worker_loses_its_packet_and_works_again_when_it_continues(queue):
    queue.send("a", "")
    worker = queue.program("""
        def handler(packet):
            if packet.repo == "a":
                say("started")
                os.kill(os.getpid(), signal.SIGSTOP)
                say(packet.wait_cancelled())
        relay.work("g", handler, lease=2, concurrency=4)
    """)
    assert worker.line() == "started"
    assert queue.pull(30_000) == [("a", 1, 2)]
    await_state(queue, "unhealthy")
    worker.send_signal(signal.SIGCONT)
    assert worker.line() == "True"
    queue.send("b", "")
    queue.result("b")


def test_the_pulses_have_a_process_that_is_no_child_is_replaced_and_ends_with_the_worker(queue):
    queue.send("a", "")
    worker = queue.program("""
        import ctypes
        def handler(packet):
            if packet.repo == "b":
                ctypes.PyDLL(None).sleep(600)
            try:
                os.waitpid(-1, os.WNOHANG)
            except ChildProcessError:
                return "no child"
        relay.work("g", handler, lease=2)
    """)
    assert queue.result("a") == b"no child"
    [first] = pulse_processes(worker)
    os.kill(first, signal.SIGKILL)
    queue.until(lambda: set(pulse_processes(worker)) - {first})
    queue.send("b", "")
    await_state(queue, "busy")
    worker.kill()
    queue.until(lambda: not pulse_processes(worker))


def test_a_worker_that_cannot_send_pulses_says_so_and_keeps_its_packet(queue):
    queue.send("a", "")
    worker = queue.program("""
        import ctypes, logging
        logging.basicConfig(stream=sys.stdout)
        sys.executable = "/missing/python"
        relay.work("g", lambda packet: ctypes.PyDLL(None).sleep(4) + packet.attempt, lease=2)
    """)
    assert queue.result("a") == b"1"
    worker.kill()
    assert "sends no pulses" in worker.line()
