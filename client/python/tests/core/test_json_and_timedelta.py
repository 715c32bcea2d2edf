"""Content as JSON, and durations as timedelta."""

import asyncio
import inspect
import threading
import typing
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest

import waystation
from waystation import CircuitBreaker, HoldGroup, HoldTenant, InvalidArgumentError, Retry, admin, testing

MINUTE, MOMENT = timedelta(minutes=1), timedelta(milliseconds=20)


@pytest.fixture
def client(node):
    with node.client(timeout=60) as client:
        yield client


@pytest.fixture
def group(client, repo):
    name = repo.replace("/", "-")
    client.admin.create_group(name, repos=[repo], backoff_base=0.01)
    return name


@pytest.fixture
def start(client, group):
    """Returns a function that runs a worker until the test ends."""
    stop, workers = threading.Event(), []
    with ThreadPoolExecutor() as threads:
        yield lambda work, handler, **options: workers.append(
            threads.submit(work, group, handler, stop=stop, **options)
        )
        stop.set()
    for worker in workers:
        worker.result()


def test_each_way_to_publish_takes_json(node, client, repo, group, stored):
    client.publish(repo, json={"to": "Zoë", "n": [1, 2.5]})
    client.publish(repo, json="text")
    client.publish(repo, json=None)
    client.publish(repo, "plain", json=None)
    client.publish_nowait(repo, json=0).result()
    assert client.publish_batch(repo, [{"json": [], "id": "a"}, "b"])[0].id == "a"
    client.publish_many([(repo, {"json": False}), (repo, "c")])

    async def publish():
        async with node.async_client() as client:
            await client.publish(repo, json=1)
            await (await client.publish_nowait(repo, json=2))
            await client.publish_batch(repo, [{"json": 3}])
            await client.publish_many([(repo, {"json": 4})])

    asyncio.run(publish())
    assert (
        b" ".join(stored(client, repo)).decode() == '{"to":"Zoë","n":[1,2.5]} "text" null plain 0 [] b false c 1 2 3 4'
    )


def test_calls_next_packets_and_results_take_json(node, client, repo, group, start):
    def double(packet):
        if packet.json() == {"n": 1}:
            packet.then(json={"n": 10}, id="next")
        return packet.json() and {"n": 2 * packet.json()["n"]}

    async def call():
        async with node.async_client() as client:
            return await client.call(repo, json={"n": 3}, group=group)

    start(client.work, double)
    assert client.call(repo, json={"n": 1}, group=group).json() == {"n": 2}
    assert client.result(repo, "next", group=group, wait=60).json() == {"n": 20}
    assert asyncio.run(call()).json() == {"n": 6}
    assert client.call(repo, json=None, group=group).json() is None


def test_a_packet_of_a_batch_is_done_with_json(client, repo, group, start):
    start(client.work_batch, lambda packets: packets[0].done(json=packets[0].json()))
    assert client.call(repo, json="text", group=group).json() == "text"


def test_a_schedule_takes_json(client, repo):
    packet = {"repo_id": repo, "json": {"absent": None}}
    answer = client.admin.create_schedule("nightly", cron="0 3 1 1 *", packet=packet)
    assert answer["packet"]["content"] == b'{"absent":null}'


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"content": "", "json": {}}, "json: .* together with content"),
        ({}, "content: is missing"),
        ({"content": {"a": 1}}, "content: is dict: .* json="),
        ({"json": [float("nan")]}, "json: is not a JSON value"),
        ({"json": {1}}, "json: is not a JSON value: .*set"),
    ],
)
def test_wrong_content_is_refused(client, repo, arguments, message):
    for send in client.publish, client.publish_nowait, lambda repo, **rest: client.call(repo, group="g", **rest):
        with pytest.raises(InvalidArgumentError, match=message):
            send(repo, **arguments)


def test_a_publisher_takes_timedeltas(node, repo, group):
    with node.client(timeout=MINUTE) as client:
        client.publish(repo, "a", id="a", time_to_live=2 * MINUTE, deliver_after=MINUTE, id_window=3 * MINUTE)
        client.publish(repo, "b", timeout=MINUTE)
        assert client.publish_nowait(repo, "c", timeout=MINUTE).result(MINUTE).sequence == 3
        assert client.publish_nowait(repo, "d").exception(MINUTE) is None
        client.publish_batch(repo, ["e"], timeout=MINUTE)
        client.publish_many([(repo, "f")], timeout=MINUTE)
        client.flush(MINUTE)
        first = client.admin.read_packets(repo, from_=1, wait_ms=MOMENT)["packets"][0]
        assert (first["time_to_live"], first["deliver_after"], first["id_window"]) == (120, 60, 180)
        assert client.result(repo, "a", group=group, wait=MOMENT).pending
        with pytest.raises(TimeoutError, match=r"within 0\.02 s"):
            client.call(repo, "g", group=group, timeout=MOMENT)
        with pytest.raises(InvalidArgumentError, match="deliver_after"):
            client.publish(repo, "h", deliver_after=-MINUTE)
        client.close(MINUTE)


def test_administration_takes_timedeltas(client):
    group = client.admin.create_group("timed", lease=MINUTE, kind_result_ttl={"a": timedelta(days=1)})
    assert (group["lease"], group["kind_result_ttl"]) == (60, {"a": 86400})
    with pytest.raises(InvalidArgumentError, match="max_attempts: is timedelta"):
        client.admin.create_group("untimed", max_attempts=MINUTE)


def test_a_worker_takes_timedeltas(client, repo, group, start):
    def handle(packets):
        packets[0].extend_lease(MINUTE)
        assert not packets[0].wait_cancelled(MOMENT)
        if packets[0].attempt == 1:
            raise Retry(after=MOMENT)
        return [packets[0].attempt]

    client.work(group, print, exit_when_empty=MOMENT)
    durations = dict.fromkeys(("drain_timeout", "time_limit", "lease"), MINUTE)
    start(client.work_across, handle, wait=MOMENT, breaker=CircuitBreaker(failures=1, rest=MOMENT), **durations)
    assert client.call(repo, "", group=group, timeout=MINUTE).json() == 2
    assert [outcome(after=MINUTE).after for outcome in (Retry, HoldGroup, HoldTenant)] == [60, 60, 60]


def parameters():
    """Yield the name and the annotation of each public parameter and option."""
    public = [getattr(module, name) for module in (waystation, testing) for name in module.__all__]
    inputs = [value for name, value in vars(admin).items() if name.endswith("Input")]
    for owner in *public, *inputs, admin.Admin, admin.AsyncAdmin:
        if typing.is_typeddict(owner):
            for name, hint in typing.get_type_hints(owner).items():
                yield f"{owner.__name__}.{name}", hint
        elif not issubclass(owner, waystation.WaystationError):  # programs only read these
            for method, function in inspect.getmembers(owner, inspect.isfunction):
                if method == "__init__" or not method.startswith("_"):
                    # The library imports this one name only for type checkers.
                    hints = typing.get_type_hints(function, localns={"TracerProvider": object})
                    for name in hints.keys() - {"return"}:
                        yield f"{owner.__name__}.{method}.{name}", hints[name]


def test_every_duration_is_declared_to_take_a_timedelta():
    """Only durations are floats or have names that end in _ms. mypy then checks that the code converts them."""
    durations = {name: str(hint) for name, hint in parameters() if "float" in str(hint) or name.endswith("_ms")}
    assert {"Client.__init__.timeout", "WorkOptions.lease", "AsyncAdmin.read_packets.wait_ms"} <= durations.keys()
    assert [name for name, hint in durations.items() if "timedelta" not in hint] == []
