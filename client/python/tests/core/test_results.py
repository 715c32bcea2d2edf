import asyncio
import socket
import uuid
from concurrent.futures import ThreadPoolExecutor

import pytest

from waystation import Client, NoResultError, NotFoundError, TooLateError, UnavailableError, UnsentError


@pytest.fixture
def group(relay, repo):
    return relay.admin.create_group(uuid.uuid4().hex, repos=[repo])["name"]


@pytest.fixture
def worker(team, group, json_worker):
    return json_worker(team, group)


@pytest.fixture
def background():
    with ThreadPoolExecutor() as pool:
        yield pool.submit


@pytest.mark.parametrize("options", [{}, {"unordered": True}])
def test_a_call_returns_the_result_also_when_repeated(relay, repo, group, worker, background, options):
    options = {"id": "7", "metadata": {"a": "b"}, "time_to_live": 90.5, "priority": "low", **options}
    call = background(relay.call, repo, b"\xff?", group=group, **options)
    assert worker.pull() == b"\xff?"
    worker.settle("done", result_text="yes")
    assert (call.result().text, call.result().id) == ("yes", "7")
    assert relay.call(repo, b"\xff?", group=group, **options).content == b"yes"
    assert relay.result(repo, "7", group=group).text == "yes"


@pytest.mark.parametrize("result", [{}, {"result_text": "late"}])
def test_a_call_outlasts_its_requests(relay, repo, group, worker, background, monkeypatch, result):
    monkeypatch.setattr("waystation._results._MAX_WAIT", 0.001)
    call = background(relay.call, repo, b"", group=group)
    worker.pull()
    assert relay.result(repo, 1, group=group, wait=0.2).pending
    worker.settle("done", **result)
    assert (call.result().state, call.result().text) == ("done", result.get("result_text", ""))


def test_a_call_without_a_worker_says_how_to_continue(relay, repo, group):
    with pytest.raises(TimeoutError, match="id='mine'"):
        relay.call(repo, b"", group=group, id="mine", timeout=0.1)


def test_a_dead_letter_is_raised_listed_and_redriven(team, relay, repo, group, worker, background):
    call = background(relay.call, repo, b"bad", group=group)
    worker.pull()
    worker.settle("dead", error="cannot parse")
    with pytest.raises(NoResultError, match="cannot parse") as failure:
        call.result()
    assert failure.value.result.state == "dead"

    async def listed():
        async with team.async_client() as client:
            return [letter async for letter in client.dead_letters(group)]

    (letter,) = relay.dead_letters(group, repo=repo)
    assert asyncio.run(listed()) == [letter]
    assert (letter["sequence"], letter["last_error"]) == (1, "cannot parse")
    assert not list(relay.dead_letters(group, since=letter["at"].replace(year=2200)))
    assert relay.admin.redrive_dead_letters(group)["redriven"] == 1
    assert worker.pull() == b"bad"


def test_dead_letters_continue_over_pages(relay, repo, group, eventually):
    relay.publish_batch(repo, [(b"", {"time_to_live": 0.001})] * 1100)
    eventually(lambda: len(list(relay.dead_letters(group))) == 1100)


def test_cancel_tells_an_id_from_a_sequence(relay, repo, group):
    relay.publish_batch(repo, [(b"", {"id": "2"}), (b"", {"id": "1"})])
    assert relay.cancel(repo, "2")["sequence"] == 1
    assert [relay.result(repo, n, group=group).state for n in (1, 2)] == ["cancelled", "pending"]
    with pytest.raises(NotFoundError):
        relay.cancel(repo, 3)


def test_a_settled_packet_cannot_be_cancelled(relay, repo, group, worker):
    relay.publish(repo, b"")
    worker.pull()
    worker.settle("done")
    with pytest.raises(TooLateError):
        relay.cancel(repo, 1, group=group)


def test_following_continues_after_a_crash_without_repeating(team, nodes, json_worker):
    with team.client() as relay:
        relay.admin.create_group("g", lease=600)
        relay.publish("a/b", b"", id="x")
        worker = json_worker(team, "g")
        worker.pull()
        worker.write(0, "é\n".encode())
        events = relay.follow("a/b", "x", group="g")
        assert (next(events).kind, next(events).text) == ("attempt", "é\n")
        nodes.restart()
        assert relay.result("a/b", 1, group="g").pending
        worker.write(3, b"\xff")
        worker.settle("done", result_text="ok")
        output, outcome = events
        assert (output.data, output.attempt, outcome.result.text) == (b"\xff", 1, "ok")


def test_asyncio_calls_and_follows(team, repo, group, worker):
    async def main():
        async with team.async_client() as relay:
            with pytest.raises(NotFoundError):
                await anext(relay.follow(repo, 1, group=group))
            call = asyncio.create_task(relay.call(repo, b"", group=group))
            await asyncio.to_thread(worker.pull)
            worker.write(0, b"out")
            worker.settle("done", result_text="ok")
            assert (await call).text == (await relay.result(repo, 1, group=group)).text == "ok"
            return [(event.kind, event.text) async for event in relay.follow(repo, 1, group=group)]

    assert asyncio.run(main()) == [("attempt", ""), ("output", "out"), ("outcome", "")]


def test_a_call_that_times_out_in_an_outage_names_the_failure(nowhere):
    with Client(nowhere, timeout=0.01) as relay, pytest.raises(TimeoutError, match="connection refused"):
        relay.call("r", b"", group="g", timeout=2)


def test_a_call_behind_unsent_packets_says_that_it_was_not_sent() -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        client = Client(f"127.0.0.1:{silent.getsockname()[1]}", timeout=0.1)
        client.publish_nowait("cafe\u0301", "first")
        with pytest.raises(TimeoutError, match=r"not sent .* earlier packets"):
            client.call("caf\u00e9", "second", group="g", timeout=0.1)
        with pytest.raises(UnavailableError, match=r"not sent .* earlier packets"):
            client.call("caf\u00e9", "second", group="g")
        with pytest.raises(UnsentError):
            client.close()
