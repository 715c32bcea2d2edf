"""Tests of the worker behaviour that is specific to AsyncClient."""

import asyncio
import os
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from waystation import Dead


def test_one_client_works_in_several_event_loops(queue):
    queue.send_all((f"r{i % 10}", "") for i in range(1000))
    client, seen, loops, both = queue.async_client(), {}, set(), threading.Barrier(2)
    stop = threading.Event()

    async def handler(packet):
        if (loop := asyncio.get_running_loop()) not in loops:
            loops.add(loop)
            await asyncio.to_thread(both.wait, 60)
        await asyncio.sleep(0)
        seen.setdefault(packet.repo, []).append(packet.sequence)
        if sum(map(len, list(seen.values()))) == 1000:
            stop.set()

    def run():
        asyncio.run(client.work("g", handler, concurrency=2, stop=stop))

    threads = [threading.Thread(target=run) for _ in range(2)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert seen == {f"r{i}": list(range(1, 101)) for i in range(10)}
    assert not both.broken


def test_a_task_is_cancelled_by_the_time_limit_and_by_a_revocation(queue):
    queue.set(max_attempts=1)
    queue.send("a", "hangs", "revoked", "cancels itself", "last")
    cancelled = []

    async def main():
        stop = asyncio.Event()

        async def handler(packet):
            if packet.text == "last":
                packet.output.write("live")
                return stop.set()
            if packet.text == "cancels itself":
                raise asyncio.CancelledError
            if packet.text == "revoked":
                queue.http("DELETE", "/v1/repos/a/packets/2")
            try:
                await asyncio.Event().wait()
            finally:
                cancelled.append(packet.text)

        async with queue.async_client() as client:
            await client.work("g", handler, stop=stop, time_limit=2)
        assert asyncio.all_tasks() == {asyncio.current_task()}

    asyncio.run(main())
    assert cancelled == ["hangs", "revoked"]
    assert [queue.outcome("a", n)["state"] for n in (1, 2, 3, 4)] == ["dead", "cancelled", "dead", "done"]
    assert queue.output("a", 4) == "live"


@pytest.mark.parametrize("ending", ["cancel", "cancel twice", "leave the loop"])
def test_cancelling_work_drains_it(queue, ending):
    queue.send("a", "1", "2")

    async def main():
        started, finish = asyncio.Event(), asyncio.Event()

        async def handler(packet):
            started.set()
            await finish.wait()

        task = asyncio.create_task(queue.async_client().work("g", handler, drain_timeout=600))
        await started.wait()
        if ending == "leave the loop":
            return
        task.cancel()
        await asyncio.to_thread(queue.until, lambda: queue.workers()[0]["state"] == "draining")
        finish.set() if ending == "cancel" else task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task

    asyncio.run(main())
    assert queue.pull() == [("a", 1, 1), ("a", 2, 1)][ending == "cancel" :]


def test_batches_and_warm_up(queue):
    queue.send("a", "1", "x", "3")
    events = []

    async def warm_up():
        events.append("warm")

    async def handler(packets):
        if any(packet.text == "x" for packet in packets):
            raise Dead
        events.extend(packet.text for packet in packets)
        if events[-1] in stops:
            stops[events[-1]].set()

    client, stops = queue.async_client(), {"3": asyncio.Event(), "4": asyncio.Event()}
    asyncio.run(client.work_batch("g", handler, warm_up=warm_up, stop=stops["3"]))
    queue.send("b", "4")
    asyncio.run(client.work_across("g", handler, stop=stops["4"]))
    assert events == ["warm", "1", "3", "4"]


def test_a_packet_does_not_start_if_its_lease_ends_while_the_loop_is_blocked(queue):
    queue.send("a", "first", "revoked", "last")
    started = []

    async def main():
        loop, stop = asyncio.get_running_loop(), asyncio.Event()

        def block_before_the_second_call(loop, coroutine, **options):
            if coroutine.__name__ == "_traced_call" and started == ["first"]:
                loop.set_task_factory(None)
                [packet] = coroutine.cr_frame.f_locals["self"].packets
                queue.client.cancel("a", 2, group="g")
                packet.wait_cancelled()
            return asyncio.Task(coroutine, loop=loop, **options)

        async def handler(packet):
            started.append(packet.text)
            if packet.text == "last":
                stop.set()

        loop.set_task_factory(block_before_the_second_call)
        await queue.async_client().work("g", handler, stop=stop)

    asyncio.run(main())
    assert started == ["first", "last"]


def test_a_worker_with_a_blocked_loop_keeps_only_the_packet_that_blocks_it(queue):
    queue.send_all([(repo, "") for repo in "abcd"])
    started, blocking, unblock, stop = [], threading.Event(), threading.Event(), threading.Event()

    async def handler(packet):
        started.append(packet.repo)
        if len(started) == 2:
            blocking.set()
            unblock.wait()

    work = queue.async_client().work("g", handler, concurrency=4, stop=stop)
    with ThreadPoolExecutor() as pool:
        worker = pool.submit(asyncio.run, work)
        try:
            assert blocking.wait(60)
            finished, hung = started
            assert queue.outcome(finished)["state"] == "done"
            pulled = []
            queue.until(lambda: pulled.extend(queue.pull(100)) or len(pulled) == 2)
            assert sorted(pulled) == [(repo, 1, 1) for repo in "abcd" if repo not in started]

            queue.send(hung, "next")
            queue.client.cancel(hung, 1, group="g")
            queue.until(lambda: "healthy" not in [worker["state"] for worker in queue.workers()])
            assert queue.pull() == [(hung, 2, 1)]

            unblock.set()
            queue.send("e", "")
            queue.result("e")
        finally:
            unblock.set()
            stop.set()
        worker.result()
    assert started == [finished, hung, "e"]


def test_a_worker_with_a_blocked_loop_is_listed_and_logs_the_packet_and_the_remedy(queue, caplog):
    queue.send("a", "")
    unblock, stop = threading.Event(), threading.Event()

    async def stuck_handler(packet):
        unblock.wait()

    def states():
        return [worker["state"] for worker in queue.workers()]

    def warnings():
        return [message for message in caplog.messages if "has blocked the event loop" in message]

    work = queue.async_client().work("g", stuck_handler, time_limit=12, stop=stop)
    with ThreadPoolExecutor() as pool:
        worker = pool.submit(asyncio.run, work)
        try:
            queue.until(lambda: states() == ["busy"])
            queue.until(lambda: len(warnings()) == 2)
            first, second = warnings()
            assert all("Packet 1 of 'a'" in text and "in stuck_handler" in text for text in (first, second))
            assert "to_thread" in first
            assert "restart the process" in second
            assert queue.pull() == [("a", 1, 2)]
            queue.until(lambda: states() == ["unhealthy"])
            queue.send("b", "")
            assert queue.pull() == [("b", 1, 1)]
            assert states() == ["unhealthy"]

            unblock.set()
            queue.send("c", "")
            queue.result("c")
            assert states() == ["healthy"]
        finally:
            unblock.set()
            stop.set()
        worker.result()


BLOCKER_WITH_NEIGHBOURS = """
    waiting, resumed = set(), asyncio.Event()
    async def handler(packet):
        if packet.repo == "blocker":
            while len(waiting) < 2:
                await asyncio.sleep(0.01)
            asyncio.get_running_loop().call_later(0, resumed.set)
            say("blocking")
            open(unblock).read()
            await asyncio.sleep(0.5)
        elif packet.repo != "later":
            waiting.add(packet.repo)
            await resumed.wait()
            say("continued", packet.repo)
        else:
            say("later")
        return str(packet.attempt)
    asyncio.run(AsyncClient(**SETTINGS).work("g", handler, lease=2, drain_timeout=1, concurrency=3))
"""


def start_blocker(queue):
    """Start a worker that blocks its loop while "a" and "b" run. Return the worker, and a function that unblocks it."""
    os.mkfifo(pipe := queue.folder / "unblock")
    queue.send_all([("a", ""), ("b", ""), ("blocker", "")])
    worker = queue.program(f"\n    unblock = {str(pipe)!r}{BLOCKER_WITH_NEIGHBOURS}")
    assert worker.line() == "blocking"
    return worker, lambda: pipe.write_bytes(b"")


def test_the_other_packets_are_released_if_a_cancelled_handler_keeps_the_loop_blocked(queue):
    worker, unblock = start_blocker(queue)
    queue.client.cancel("blocker", 1, group="g")
    pulled = []
    queue.until(lambda: pulled.extend(queue.pull(100)) or len(pulled) == 2)
    assert sorted(pulled) == [("a", 1, 1), ("b", 1, 1)]
    unblock()
    queue.send("later", "")
    assert worker.line() == "later"


def test_a_handler_that_blocks_the_loop_runs_once_if_another_packet_is_cancelled(queue):
    worker, unblock = start_blocker(queue)
    queue.client.cancel("a", 1, group="g")
    assert queue.pull(6000) == []
    unblock()
    assert worker.line() == "continued b"
    assert [queue.result("blocker"), queue.result("b")] == [b"1", b"1"]


def test_a_handler_that_blocks_the_loop_for_longer_than_its_lease_keeps_it(queue):
    queue.send_all([("a", ""), ("b", "")])
    worker = queue.program("""
        async def handler(packet):
            say(packet.repo, packet.attempt)
            time.sleep(3)
        asyncio.run(AsyncClient(**SETTINGS).work("g", handler, lease=2, concurrency=2))
    """)
    assert sorted([worker.line(), worker.line()]) == ["a 1", "b 1"]
    assert [queue.outcome(repo)["state"] for repo in "ab"] == ["done", "done"]


def test_a_worker_gets_work_done_on_a_loop_that_is_always_slow(queue):
    queue.program("""
        async def handler(packet):
            if packet.repo == "first":
                asyncio.get_running_loop().call_soon(hog)
        def hog():
            time.sleep(1.5)
            asyncio.get_running_loop().call_soon(hog)
        asyncio.run(AsyncClient(**SETTINGS).work("g", handler))
    """)
    for repo in "first", "second":
        queue.send(repo, "")
        queue.result(repo)


def test_a_panic_of_a_library_counts_as_an_attempt(queue):
    class Panic(BaseException):
        pass

    queue.set(max_attempts=2)
    queue.send("a", "bad", "good")
    attempts = []

    async def main():
        stop = asyncio.Event()

        async def handler(packet):
            attempts.append((packet.text, packet.attempt))
            if len(attempts) == 3:
                return stop.set()
            raise Panic

        async with queue.async_client() as client:
            await client.work("g", handler, stop=stop)

    asyncio.run(main())
    assert attempts == [("bad", 1), ("bad", 2), ("good", 1)]
    assert "Panic" in queue.dead()[0]["last_error"]


def test_a_cancelled_future_of_one_packet_charges_no_other_of_its_batch(queue):
    queue.set(max_attempts=1)
    queue.send_all((f"r{i}", "") for i in range(4))
    queue.program("""
        async def handler(packets):
            if "r2" in [packet.repo for packet in packets]:
                raise asyncio.CancelledError
        asyncio.run(AsyncClient(**SETTINGS).work_across("g", handler, size=4, wait=0.5))
    """)
    assert [queue.outcome(f"r{i}")["state"] for i in range(4)] == ["done", "done", "dead", "done"]
