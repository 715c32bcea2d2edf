"""Tests of the packets that a handler receives, and of how its outcome settles them."""

import gzip
import os
import random
import socket
import threading
import time

import pytest
import zstandard
from production import LONG

from waystation import Client, Dead, HoldGroup, InvalidArgumentError, NotFoundError, Retry, UnavailableError


def test_handles_each_packet_once_and_in_order(queue):
    each = 150 if LONG else 50
    queue.send_all([(f"r{i % 20}", str(i // 20)) for i in range(20 * each)])
    seen, active = {}, set()

    def handler(packet):
        assert packet.repo not in active
        active.add(packet.repo)
        if packet.sequence % 10 == 0:
            time.sleep(0.001)
        seen.setdefault(packet.repo, []).append(int(packet.text))
        active.remove(packet.repo)

    worker = queue.start(handler, concurrency=8)
    queue.until(lambda: sum(map(len, list(seen.values()))) >= 20 * each)
    worker.stop()
    assert seen == {f"r{i}": list(range(each)) for i in range(20)}
    assert queue.pull(wait_ms=0) == []


def test_an_idle_worker_exits_but_not_while_a_handler_runs(queue):
    queue.send("a", "")
    queue.client.work("g", lambda packet: packet.wait_cancelled(1.5), exit_when_empty=1)
    assert queue.result("a") == b"false"


def test_runs_as_many_handlers_as_the_concurrency(queue):
    queue.send_all([(f"r{i % 6}", "x") for i in range(60)])
    barrier = threading.Barrier(6)
    queue.start(lambda packet: packet.sequence == 1 and barrier.wait(60) and None, concurrency=6)
    for i in range(6):
        queue.result(f"r{i}", 10)
    assert not barrier.broken


def test_packet_has_the_fields_of_its_sender(queue):
    fields = {"packet_id": "p1", "kind": "diff", "metadata": {"branch": "main"}, "priority": "high", "cost": 7}
    queue.send("acme/é", "text ✓", unordered=True, **fields)
    seen = []
    queue.start(seen.append, name="w1", version="2", metadata={"zone": "a"})
    (p,) = queue.until(lambda: seen)
    assert (p.text, p.id, p.kind, p.metadata, p.priority, p.cost) == ("text ✓", *fields.values())
    assert (p.base_repo, p.attempt, p.depth, p.suspect) == ("acme/é", 1, 0, False)
    assert p.key.removeprefix(f"{p.repo}#1@").isdigit()
    assert p.repo != p.base_repo
    assert abs(p.accepted_at.timestamp() - time.time()) < 120
    (worker,) = queue.workers()
    assert (worker["name"], worker["version"], worker["metadata"]) == ("w1", "2", {"zone": "a"})


def test_return_value_is_the_result(queue):
    values = {"none": None, "text": "é", "bytes": b"\xff", "json": {"a": [1]}, "big": b"x" * (2**20 + 1), "odd": {1}}
    queue.send_all((name, "") for name in values)
    queue.start(lambda packet: values[packet.repo])
    results = [queue.result(name) for name in ("none", "text", "bytes", "json")]
    assert queue.client.result("none", 1, group="g").state == "done"
    assert results == [b"", "é".encode(), b"\xff", b'{"a": [1]}']
    assert "return a reference" in queue.outcome("big")["last_error"]
    assert "cannot be stored" in queue.outcome("odd")["last_error"]


def test_exceptions_settle_the_packet(queue):
    queue.set(max_attempts=2)
    queue.send_all((repo, "") for repo in ("bug", "exit", "dead", "free", "later", "bug"))
    calls = {}

    def handler(packet):
        calls.setdefault(packet.repo, []).append((packet.sequence, packet.attempt, time.monotonic()))
        if packet.key.startswith("bug#1@"):
            raise KeyError("\udc80" + "é" * 9000)
        if packet.repo == "exit":
            raise SystemExit(3)
        if packet.repo == "dead":
            raise Dead("no: never")
        if packet.repo == "free" and len(calls["free"]) < 4:
            raise Retry(uncharged=True)
        if packet.repo == "later" and packet.attempt == 1:
            raise Retry(after=0.5)

    queue.start(handler)
    queue.result("bug", 2), queue.result("free"), queue.result("later"), queue.outcome("exit"), queue.outcome("dead")
    assert [call[:2] for call in calls["bug"]] == [(1, 1), (1, 2), (2, 1)]
    assert [call[1] for call in calls["free"]] == [1, 1, 1, 1]
    assert calls["later"][1][2] - calls["later"][0][2] >= 0.45
    dead = {letter["repo_id"]: letter for letter in queue.dead()}
    assert (dead["dead"]["reason"], dead["dead"]["last_error"]) == ("rejected", "no: never")
    assert dead["bug"]["last_error"].startswith("KeyError")
    assert "in handler" in dead["exit"]["last_error"]


def test_hold_group_stops_the_other_repositories(queue):
    queue.send_all((f"r{i}", "") for i in range(12))
    calls = []

    def handler(packet):
        calls.append((time.monotonic(), packet.attempt))
        if len(calls) == 5:
            raise HoldGroup(after=1.5)

    queue.start(handler)
    queue.until(lambda: len(calls) == 13)
    # The fifth call pauses the group. Two more calls may start, because other partitions learn of the pause late.
    assert calls[7][0] - calls[4][0] >= 1.4
    assert {attempt for _, attempt in calls} == {1}


def test_next_steps_output_and_cost(queue):
    queue.set(budget=1000, budget_period="1h")
    queue.send("a", "first", cost=1000)

    def handler(packet):
        packet.set_cost(1)  # lowers the cost from 1000, so that the budget does not delay the next packet for an hour
        if packet.depth:
            return f"{packet.kind} {packet.text}"
        packet.then(f"of attempt {packet.attempt}", kind="summary")
        print("attempt", packet.attempt, file=packet.output)
        packet.output.write(b"x" * 600_000)
        if packet.attempt == 1:
            raise Retry

    queue.set(budget=1100)
    queue.start(handler)
    assert queue.result("a") == b""
    assert queue.result("a", 2) == b"summary of attempt 2"
    assert queue.output("a") == "attempt 2\n" + "x" * 600_000


def test_a_refused_next_packet_fails_the_attempt(queue):
    queue.set(max_attempts=1)
    queue.send("a", "")
    queue.start(lambda packet: packet.then("", kind="k" * 100))
    assert "publish next packets" in queue.outcome("a")["last_error"]


def test_superseded_packets(queue):
    queue.set(newest_by="repo", stop_superseded=True)
    queue.send("a", "old", metadata={"base": "1"})
    started = threading.Event()

    def handler(packet):
        if packet.text == "old":
            started.set()
            packet.wait_cancelled(60)
            raise RuntimeError("stopped")
        return [packet.superseded, packet.superseded_metadata, packet.attempt]

    queue.start(handler)
    assert started.wait(60)
    queue.send("a", "new")
    assert queue.result("a", 2) == b'[1, {"base": "1"}, 1]'


ZSTD_OF_THE_GO_CLIENT = bytes.fromhex("28b52ffd649410c500007866756e63206d61696e2829207b7d0a01540f04308221014da3c516")


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def test_contents_are_verified_and_decompressed(queue):
    queue.set(max_attempts=1)
    data = random.Random(1).randbytes(5000)
    queue.send("gzip", gzip.compress(data), content_encoding="gzip")
    queue.send("zstd", zstandard.compress(data), content_encoding="zstd")
    queue.send("crc", data, content_crc32c=crc32c(data))
    queue.send("large", data * 1600)
    queue.send("go", ZSTD_OF_THE_GO_CLIENT, content_encoding="zstd")
    queue.send("broken", gzip.compress(data)[:-20], content_encoding="gzip")
    queue.start(lambda packet: packet.content[-5000:])
    assert [queue.result(repo) for repo in ("gzip", "zstd", "crc", "large")] == [data] * 4
    assert queue.result("go") == b"func main() {}\n" * 300
    assert "decompress" in queue.outcome("broken")["last_error"]


def test_checksum_agrees_with_its_definition():
    from waystation._work import checksum

    assert checksum.crc32c(b"123456789") == 0xE3069283
    source = random.Random(2)
    for size in [*range(270), *(2**power + d for power in range(9, 14) for d in range(-1, 7))]:
        data = source.randbytes(size)
        assert checksum.crc32c(data) == crc32c(data), size


def test_checksums_of_many_contents_detect_damage():
    from waystation._work import checksum

    source = random.Random(3)
    for _ in range(300):
        contents = [source.randbytes(source.choice([0, 1, 3, 4, 30, 1024])) for _ in range(source.randint(1, 9))]
        pairs = [(content, checksum.crc32c(content)) for content in contents]
        assert checksum.all_match(pairs)
        content, crc = pairs.pop()
        if content and source.random() < 0.5:
            damaged = bytearray(content)
            damaged[source.randrange(len(content))] ^= 1 << source.randrange(8)
            content = bytes(damaged)
        else:
            crc ^= 1 << source.randrange(32)
        assert not checksum.all_match([*pairs, *[(content, crc)] * source.randint(1, 2)])


def test_variant_gets_its_repositories(queue):
    queue.set(variant="new", variant_match="to=new")
    queue.start(lambda packet: "regular")
    queue.start(lambda packet: "new", variant="new")
    queue.until(lambda: len(queue.workers()) == 2)
    queue.send("a", "", metadata={"to": "new"})
    queue.send("b", "")
    assert (queue.result("a"), queue.result("b")) == (b"new", b"regular")


def test_warm_up_precedes_the_stream(queue):
    queue.send("a", "")
    events = []
    queue.start(lambda packet: events.append("packet"), warm_up=lambda: events.append(queue.workers()))
    queue.result("a")
    assert events == [[], "packet"]
    with pytest.raises(ZeroDivisionError):
        queue.client.work("g", print, warm_up=lambda: 1 / 0)


async def coroutine(packet):
    pass


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("concurrency", 0),
        ("lease", 30_000_000),
        ("time_limit", float("nan")),
        ("credit", "8"),
        ("metadata", {"a": 1}),
        ("processes", "spoon"),
        ("processes", 4),
        ("handle_signals", "no"),
        ("breaker", 5),
        ("group", ""),
        ("handler", None),
        ("handler", coroutine),
    ],
)
def test_bad_options_are_named(field, value):
    with pytest.raises(InvalidArgumentError) as caught:
        Client("127.0.0.1:1").work(**{"group": "g", "handler": print, field: value})
    assert caught.value.field == field


def test_a_delay_is_not_taken_for_a_message():
    with pytest.raises(TypeError, match="after=60"):
        Retry(60)


def test_refusals_end_the_worker(queue):
    with pytest.raises(TypeError, match="concurrency"):
        queue.client.work("g", print, concurency=2)
    with pytest.raises(NotFoundError):
        queue.client.work("typo", print, existing_group=True)
    with pytest.raises(InvalidArgumentError):
        queue.client.work("n" * 300, print)
    with pytest.raises(NotFoundError), queue.team.root.client(namespace="typo") as client:
        client.work("g", print)


def test_a_failure_is_logged_with_the_id_that_commands_show(queue, caplog):
    queue.send("a", "not JSON", packet_id="job-7")
    queue.start(lambda packet: packet.json())
    queue.until(lambda: "the handler failed on" in caplog.text)
    assert "id 'job-7'" in caplog.text


def test_a_worker_that_never_reached_a_node_says_so(queue, nodes, caplog):
    nodes.kill()
    worker = queue.start(print)
    queue.until(lambda: "keeps trying" in caplog.text)
    with pytest.raises(UnavailableError, match="connection refused"):
        worker.stop()


def test_the_default_name_has_the_machine_and_is_unique(queue):
    queue.start(print), queue.start(print)
    queue.until(lambda: len({worker["name"] for worker in queue.workers()}) == 2)
    assert all(worker["name"].startswith(f"{socket.gethostname()[:64]}-{os.getpid()}-") for worker in queue.workers())
