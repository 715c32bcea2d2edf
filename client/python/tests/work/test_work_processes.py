"""Tests of handlers that run in child processes, and of workers that run after a fork."""

import os
import signal
import sys
from pathlib import Path

import pytest


def is_gone(pid):
    try:
        with open(f"/proc/{pid}/stat") as stat:
            return stat.read().rpartition(")")[2].split()[0] == "Z"
    except OSError:
        try:
            os.kill(int(pid), 0)
        except ProcessLookupError:
            return True
    return False


@pytest.mark.parametrize("method", ["fork", "spawn"])
def test_a_child_has_all_features_of_a_handler(queue, method):
    queue.send("a", "first", "cancelled", metadata={"k": "v"})
    program = queue.program(f"""
        def warm_up():
            global warmed_in
            warmed_in = os.getpid()
        def handler(packet):
            if packet.text == "cancelled":
                packet.extend_lease(3600)
                say(packet.lease_token)
                say(packet.wait_cancelled())
            elif packet.text == "next":
                raise Dead("rejected")
            packet.output.write("live")
            packet.then("next")
            return [packet.metadata, warmed_in == os.getpid(), os.getppid()]
        if __name__ == "__main__":
            relay.work("g", handler, processes={method!r}, warm_up=warm_up, concurrency=2)
    """)
    assert queue.result("a") == b'[{"k": "v"}, true, %d]' % program.pid
    assert queue.output("a") == "live"
    token = program.line()
    queue.until(lambda: queue.is_extended("a", token))
    queue.http("DELETE", "/v1/repos/a/packets/2")
    assert program.line() == "True"
    assert queue.outcome("a", 3)["last_error"] == "rejected"


def test_a_child_that_hangs_or_dies_is_replaced(queue):
    queue.set(max_attempts=1)
    queue.send("a", "hangs", "dies", "works")
    program = queue.program("""
        import ctypes
        def handler(packet):
            say(os.getpid())
            if packet.text == "hangs":
                ctypes.PyDLL(None).sleep(600)
            if packet.text == "dies":
                os.kill(os.getpid(), 9)
            return os.getpid()
        if __name__ == "__main__":
            relay.work("g", handler, processes=True, time_limit=2, lease=1)
    """)
    idle = queue.result("a", 3)
    assert is_gone(program.line())
    assert "time limit" in queue.outcome("a", 1)["last_error"]
    assert "killed by signal 9" in queue.outcome("a", 2)["last_error"]
    os.kill(int(idle), 9)
    queue.until(lambda: is_gone(int(idle)))
    queue.send("a", "is not at fault")
    assert queue.result("a", 4) != idle


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux reports that a message was not read")
def test_a_child_that_dies_before_it_reads_a_call_charges_no_packet(queue):
    queue.set(max_attempts=1)
    queue.send("a", "")
    queue.program('relay.work("g", lambda packet: os.getpid(), processes="fork")')
    child = int(queue.result("a"))
    os.kill(child, signal.SIGSTOP)
    queue.until(lambda: all(") T " in path.read_text() for path in Path(f"/proc/{child}/task").glob("*/stat")))
    queue.send("a", "")
    queue.until(lambda: queue.workers()[0]["held"])
    os.kill(child, signal.SIGKILL)
    assert int(queue.result("a", 2)) != child


def test_only_the_packet_that_kills_a_batch_is_charged(queue):
    queue.set(max_attempts=1)
    queue.send_all((f"r{i}", "") for i in range(4))
    queue.program("""
        def handler(packets):
            if "r2" in [packet.repo for packet in packets]:
                os._exit(1)
        if __name__ == "__main__":
            relay.work_across("g", handler, size=4, wait=0.3, processes=True)
    """)
    assert [queue.outcome(f"r{i}")["state"] for i in range(4)] == ["done", "done", "dead", "done"]


def test_children_and_leases_end_with_a_killed_parent(queue):
    queue.send_all([("a", ""), ("b", "")])
    program = queue.program("""
        def handler(packet):
            say(os.getpid())
            time.sleep(600)
        if __name__ == "__main__":
            relay.work("g", handler, processes=True, concurrency=2, lease=1)
    """)
    children = [program.line(), program.line()]
    program.kill()
    queue.until(lambda: all(map(is_gone, children)))
    assert queue.pull(30_000)[0][2] == 2


def test_a_child_that_cannot_start_ends_the_worker(queue):
    queue.send("a", "")
    program = queue.program("""
        for options in dict(processes="fork", warm_up=lambda: 1 / 0), dict(processes="spawn", warm_up=lambda: 0):
            try:
                relay.work("g", print, **options)
            except Exception as error:
                say("ZeroDivisionError" in str(error), "pickle" in str(error))
    """)
    assert [program.line(), program.line(), program.wait(60)] == ["True False", "False True", 0]
    assert queue.pull() == [("a", 1, 1)]


def test_a_client_that_has_worked_works_again_after_a_fork(queue):
    program = queue.program("""
        relay.work("g", print, exit_when_empty=0)
        if os.fork() == 0:
            say("forked")
            relay.work("g", lambda packet: os.getppid())
        os.wait()
    """)
    assert program.line() == "forked"
    queue.send("a", "")
    assert int(queue.result("a")) == program.pid
