"""Tests that a worker does not disturb its program's signal handlers, context variables and child processes."""

import asyncio
import contextvars
import os
import signal
import sys
import threading

import pytest

customer = contextvars.ContextVar("customer", default="nobody")


def swap_customer(packet):
    found = customer.get()
    customer.set(packet.repo)
    return found


def set_customer():
    customer.set("host")


async def swap_customer_later(packet):
    await asyncio.sleep(0)
    return swap_customer(packet)


@pytest.mark.parametrize("style", ["threads", "processes", "tasks"])
def test_each_call_begins_with_the_context_of_work(queue, style):
    queue.send_all((f"r{i}", "") for i in range(5))
    stop, settled = threading.Event(), []
    options = {"stop": stop, "warm_up": set_customer}
    options["on_settled"] = lambda answer: settled.append(answer) or (len(settled) == 5 and stop.set())
    if style == "tasks":
        asyncio.run(queue.async_client().work("g", swap_customer_later, **options))
    else:
        contextvars.Context().run(queue.client.work, "g", swap_customer, processes=style == "processes", **options)
    assert [queue.result(f"r{i}") for i in range(5)] == [b"host"] * 5


def test_a_callback_has_the_context_in_which_it_was_added(queue):
    seen = {}

    def publish(name):
        customer.set(name)
        queue.client.publish_nowait("a", "").add_done_callback(lambda _: seen.update({name: customer.get()}))

    for name in "abc":
        contextvars.Context().run(publish, name)
    queue.until(lambda: len(seen) == 3)
    assert seen == {name: name for name in "abc"}


def test_uvicorn_stops_and_the_worker_in_its_lifespan_drains(queue):
    queue.send("a", "")
    program = queue.program("""
        import contextlib, uvicorn
        from starlette.applications import Starlette  # the base class of FastAPI
        stopping = asyncio.Event()
        async def handler(packet):
            say("started")
            await stopping.wait()
            return "finished"
        @contextlib.asynccontextmanager
        async def lifespan(app):
            async with AsyncClient(**SETTINGS) as relay:
                worker = asyncio.create_task(relay.work("g", handler, stop=stopping))
                yield
                stopping.set()
                await worker
        uvicorn.run(Starlette(lifespan=lifespan), host="127.0.0.1", port=0)
    """)
    assert program.line() == "started"
    program.terminate()
    assert program.wait(60) == -signal.SIGTERM
    assert queue.result("a") == b"finished"


def test_a_server_without_a_signal_handler_ends_after_the_drain(queue):
    queue.send("a", "")
    program = queue.program("""
        async def main():
            server = await asyncio.start_server(print, "127.0.0.1", 0)
            worker = AsyncClient(**SETTINGS).work("g", lambda packet: signal.raise_signal(signal.SIGTERM))
            await asyncio.gather(server.serve_forever(), worker)
        asyncio.run(main())
    """)
    assert program.wait(60) == -signal.SIGTERM
    assert queue.result("a") == b""


def test_a_signal_handler_that_exits_does_so_after_the_drain(queue):
    queue.send("a", "")
    program = queue.program("""
        def handler(packet):
            os.kill(os.getpid(), signal.SIGTERM)
            while not os.path.exists(os.path.join(sys.path[0], "gate")):
                time.sleep(0.01)
            return "finished"
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(7))
        relay.work("g", handler)
    """)
    queue.until(lambda: [worker for worker in queue.workers() if worker["state"] == "draining"])
    (queue.folder / "gate").touch()
    assert program.wait(60) == 7
    assert queue.result("a") == b"finished"


def test_a_signal_handler_that_the_program_puts_back_after_work_is_harmless(queue):
    queue.send("a", "")
    program = queue.program("""
        stop, saved = asyncio.Event(), []
        def handler(packet):
            saved.append(signal.signal(signal.SIGTERM, print))
            stop.set()
        asyncio.run(AsyncClient(**SETTINGS).work("g", handler, stop=stop))
        assert signal.signal(signal.SIGTERM, saved[0]) is print
        signal.raise_signal(signal.SIGTERM)
    """)
    assert program.wait(60) == -signal.SIGTERM


def test_an_ignored_signal_stays_ignored(queue):
    queue.send("a", "")
    queue.program("""
        signal.signal(signal.SIGINT, signal.SIG_IGN)
        relay.work("g", lambda packet: signal.getsignal(signal.SIGINT) is signal.SIG_IGN)
    """)
    assert queue.result("a") == b"true"


def test_a_signal_for_the_child_of_a_handler_ends_only_that_child(queue):
    queue.send("a", "", "")
    program = queue.program("""
        def handler(packet):
            if os.fork() == 0:
                signal.raise_signal(signal.SIGTERM)
                os._exit(0)
            signal.raise_signal(signal.SIGTERM)
            return os.waitstatus_to_exitcode(os.wait()[1])
        async def main():
            asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, os._exit, 1)
            await AsyncClient(**SETTINGS).work("g", handler, processes="fork")
        asyncio.run(main())
    """)
    assert [queue.result("a", 1), queue.result("a", 2), program.poll()] == [b"-15", b"-15", None]


@pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_the_programs_of_a_handler_are_killed_with_it(queue, number):
    queue.send("a", "")
    program = queue.program("""
        def handler(packet):
            os.system("sleep 200 & echo started; wait")
        if __name__ == "__main__":
            relay.work("g", handler, processes=True, drain_timeout=0.01)
    """)
    assert program.line() == "started"
    os.kill(program.pid, number)
    program.communicate(timeout=60)  # waits for all processes that share the output


def test_retries_leave_the_seeded_random_numbers_alone(queue, waystation_node):
    waystation_node.stop(kill=True)
    program = queue.program("""
        import random
        before = random.getstate()
        try:
            relay.publish("a", "", timeout=0.5)
        except UnavailableError:
            say(random.getstate() == before)
    """)
    assert program.line() == "True"
