"""Tests that stopping a worker, by a signal or otherwise, does not use up any packet's attempts."""

import os
import signal
import threading

import pytest

WORK = {"plain": "relay.work({})", "asyncio": "asyncio.run(AsyncClient(**SETTINGS).work({}))"}


@pytest.mark.parametrize(
    ("style", "number", "processes"),
    [("plain", signal.SIGTERM, False), ("asyncio", signal.SIGINT, False), ("plain", signal.SIGINT, True)],
)
def test_a_signal_lets_the_running_handler_finish(queue, style, number, processes):
    queue.send("a", "1", "2", "3")
    gate = queue.folder / "gate"
    program = queue.program(f"""
        def handler(packet):
            say("started")
            while not os.path.exists({str(gate)!r}):
                time.sleep(0.01)
            return "finished"
        if __name__ == "__main__":
            signal.signal(signal.SIGTERM, own := lambda *_: None)
            before = signal.getsignal(signal.SIGINT)
            {WORK[style].format(f"'g', handler, processes={processes}")}
            say(signal.getsignal(signal.SIGTERM) is own, signal.getsignal(signal.SIGINT) is before)
    """)
    assert program.line() == "started"
    os.killpg(program.pid, number)
    if style == "plain":
        queue.until(lambda: queue.workers()[0]["state"] == "draining")
    gate.touch()
    assert (program.line(), program.wait(60)) == ("True True", 0)
    assert queue.result("a") == b"finished"
    assert queue.pull() == [("a", 2, 1), ("a", 3, 1)]


@pytest.mark.parametrize("processes", [False, True])
def test_a_second_signal_ends_the_drain(queue, processes):
    queue.send("a", "")
    program = queue.program(f"""
        def handler(packet):
            say("started")
            time.sleep(600)
        if __name__ == "__main__":
            relay.work("g", handler, drain_timeout=600, processes={processes})
    """)
    assert program.line() == "started"
    queue.until(lambda: program.terminate() or (program.poll() is not None and program.line() == ""))
    assert queue.pull() == [("a", 1, 1)]


def test_signals_end_a_program_whose_event_loop_is_blocked(queue):
    queue.send("a", "")
    program = queue.program("""
        async def handler(packet):
            say("started")
            time.sleep(600)
        asyncio.run(AsyncClient(**SETTINGS).work("g", handler))
    """)
    assert program.line() == "started"
    queue.until(lambda: program.terminate() or program.poll() == -signal.SIGTERM)
    assert queue.pull() == [("a", 1, 1)]


def test_a_failure_that_the_signal_has_caused_is_not_charged(queue):
    queue.send("a", "")
    program = queue.program("""
        import subprocess
        relay.work("g", lambda packet: subprocess.run(["sh", "-c", "echo started; exec sleep 600"], check=True))
    """)
    assert program.line() == "started"
    os.kill(program.pid, signal.SIGTERM)
    queue.until(lambda: queue.workers()[0]["state"] == "draining")
    os.killpg(program.pid, signal.SIGTERM)
    assert program.wait(60) == 0
    assert queue.pull() == [("a", 1, 1)]


def test_the_drain_timeout_releases_the_packet(queue):
    queue.send("a", "")
    packets, end = [], threading.Event()
    worker = queue.start(lambda packet: packets.append(packet) or end.wait(), drain_timeout=0.1)
    queue.until(lambda: packets)
    worker.stop()
    end.set()
    assert packets[0].cancelled
    assert queue.pull() == [("a", 1, 1)]


def test_no_handler_starts_after_stop(queue):
    queue.send_all((f"r{i % 10}", "") for i in range(300))
    stop, seen, answers = threading.Event(), [], []

    def handler(packet):
        seen.append(packet)
        if len(seen) == 200:
            stop.set()

    queue.client.work("g", handler, stop=stop, on_settled=answers.append)
    assert len(seen) == 200
    assert [(a.outcome, a.error) for a in answers] == [("done", None)] * 200
    rest = []
    queue.until(lambda: rest.extend(queue.pull(100)) or len(rest) == 100)
    assert {attempt for _, _, attempt in rest} == {1}
