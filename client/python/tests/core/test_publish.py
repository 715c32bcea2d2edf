import asyncio
import gzip
import os
import pickle
import queue
import signal
import threading
import unicodedata

import pytest
import zstandard

from waystation import (
    Client,
    ClosedError,
    FencedError,
    IdConflictError,
    InvalidArgumentError,
    OutcomeUnknownError,
    UnavailableError,
    UnsentError,
    WindowFullError,
)
from waystation._compression import GZIP, ZSTD, decompress

REFUSED_BY_THE_NODE = {"id": "x" * 300}


def numbers(count):
    return [b"%d" % n for n in range(count)]


def test_an_id_of_another_kind_is_refused(relay, repo):
    relay.publish(repo, "x", id="order-17", kind="email")
    with pytest.raises(IdConflictError, match="belongs to packet 1"):
        relay.publish(repo, "x", id="order-17", kind="invoice")
    assert relay.publish(repo, "x", id="order-17", kind="email").duplicate
    assert relay.publish(repo, "later").sequence == 2


def test_a_packet_keeps_its_fields_and_its_id_is_stored_once(relay, repo):
    options = {"kind": "diff", "metadata": {"größe": "1"}, "priority": "high", "cost": 7}
    first = relay.publish(repo, "é", id="a/b", time_to_live=90, deliver_after=1.5, **options)
    again = relay.publish(repo, "other", id="a/b", first_wins=True)
    assert (first.repo, first.id, first.sequence, first.duplicate) == (repo, "a/b", 1, False)
    assert (again.sequence, again.duplicate, again.content_differs) == (1, True, True)
    packet = relay.admin.lookup_packet(repo, "a/b")
    assert {name: packet[name] for name in options} == {**options, "priority": "HIGH"}
    assert (packet["content"], packet["time_to_live"], packet["deliver_after"]) == ("é".encode(), 90, 1.5)


def test_pipelined_packets_keep_their_order_beyond_the_window(team, repo, stored):
    with team.client(window=1500) as relay:
        pending = [relay.publish_nowait(f"{repo}/{n % 2}", b"%d" % (n // 2)) for n in range(5000)]
        relay.flush()
        assert [p.result(0).sequence for p in pending] == [n // 2 + 1 for n in range(5000)]
        assert stored(relay, repo + "/1") == numbers(2500)


def test_large_packets_share_a_pipeline_with_small_ones(team, repo):
    with team.client(window_bytes=4 << 20) as relay:
        pending = [relay.publish_nowait(repo, bytes(size)) for size in (0, 700 << 10, 8 << 20, 1, 3 << 20, 1)]
        assert [p.result().sequence for p in pending] == [1, 2, 3, 4, 5, 6]


def test_two_spellings_of_a_name_are_one_repository(relay, repo, stored):
    names = [unicodedata.normalize(form, repo + "größe") for form in ("NFC", "NFD")]
    for n in range(20):
        relay.publish_nowait(names[n % 2], b"%d" % n)
    relay.flush()
    assert stored(relay, names[0]) == numbers(20)


def test_a_queued_packet_does_not_change_with_its_buffer(relay, repo, stored):
    buffer = bytearray(b"before")
    pending = relay.publish_nowait(repo, buffer)
    buffer[:] = b"after!"
    pending.result()
    assert stored(relay, repo) == [b"before"]


@pytest.mark.parametrize("options", [{}, {"id": "mine"}, {"id_by_content": True}])
def test_the_receipt_of_an_unordered_packet_finds_it(relay, repo, options):
    receipt = relay.publish(repo, b"x", unordered=True, **options)
    assert relay.admin.lookup_packet(receipt.repo, receipt.sequence)["packet_id"] == receipt.id


def test_a_packet_carries_its_id_window_and_forget_idle(team):
    with team.client() as relay:
        receipt = relay.publish("order-1", b"x", id="paid", id_window=300, forget_idle=True)
        packet = relay.admin.lookup_packet(receipt.repo, receipt.sequence)
        assert packet["id_window"] and packet["forget_idle"]


@pytest.mark.parametrize("producer", [None, "stable"])
def test_a_refused_packet_is_reported_and_the_others_continue(team, repo, stored, producer):
    with team.client(producer=producer) as relay:
        for n in range(10):
            relay.publish_nowait(repo, b"%d" % n, **(REFUSED_BY_THE_NODE if n == 4 else {}))
        with pytest.raises(UnsentError, match="1 packet has no receipt") as unsent:
            relay.flush()
        ((_, _, error),) = pickle.loads(pickle.dumps(unsent.value)).failures
        assert (type(error), error.field) == (InvalidArgumentError, "packet_id")
        assert stored(relay, repo) == numbers(4) + numbers(10)[5:]


@pytest.mark.parametrize("bad", [REFUSED_BY_THE_NODE, {"priority": "urgent"}])
def test_a_batch_stops_at_its_first_refusal(team, repo, stored, bad):
    with team.client(window=3) as relay:
        with pytest.raises(InvalidArgumentError) as refusal:
            relay.publish_batch(repo, [b"a", (b"b", {"id": "b"}), (b"c", bad), *numbers(10)])
        assert [r.sequence for r in refusal.value.receipts] == [1, 2]
        assert [r.sequence for r in relay.publish_batch(repo, ["y", "z"])] == [3, 4]
        assert stored(relay, repo) == [b"a", b"b", b"y", b"z"]


@pytest.mark.parametrize(
    ("name", "content", "options", "field"),
    [
        ("", b"", {}, "repo"),
        (7, b"", {}, "repo"),
        ("r\ud800", b"", {}, "repo"),
        ("r\n", b"", {}, "repo_id"),
        ("r", {"a": 1}, {}, "content"),
        pytest.param("r", bytes((8 << 20) + 1), {}, "content", id="large"),
        ("r", b"", {"id": 7}, "id"),
        ("r", b"", {"idd": "x"}, "idd"),
        ("r", b"", {"metadata": {"a": 1}}, "metadata"),
        ("r", b"", {"metadata": {"a": "x" * 70000}}, "metadata"),
        ("r", b"", {"time_to_live": float("nan")}, "time_to_live"),
        ("r", b"", {"cost": -1}, "cost"),
        ("r", b"", {"timeout": "5"}, "timeout"),
    ],
)
def test_bad_input_names_its_field(relay, name, content, options, field):
    with pytest.raises(InvalidArgumentError) as refusal:
        relay.publish(name, content, **options)
    assert refusal.value.field == field


def test_a_newer_producer_fences_the_older_one_for_good(team, repo):
    with team.client(producer=repo) as older, team.client(producer=repo) as newer:
        older.publish(repo, b"1")
        newer.publish(repo, b"2")
        for _ in range(2):
            with pytest.raises(FencedError, match="another process"):
                older.publish(repo, b"refused")
        assert newer.publish(repo, b"3").sequence == 3


def test_a_refused_packet_does_not_make_the_older_producer_take_its_name_back(team, repo, stored):
    with team.client(producer=repo) as older, team.client(producer=repo) as newer:
        with pytest.raises(InvalidArgumentError):
            older.publish(repo, b"refused", **REFUSED_BY_THE_NODE)
        newer.publish(repo, b"0")
        with pytest.raises((FencedError, OutcomeUnknownError)):  # unknown if a change of leader caused a resend
            older.publish(repo, b"late")
        newer.publish(repo, b"1")
        assert stored(newer, repo) == numbers(2)


def test_an_evicted_lane_continues_under_a_new_epoch(team, repo, stored, monkeypatch):
    monkeypatch.setattr("waystation._publisher._MAX_IDLE_LANES", 2)
    with team.client() as relay:
        for n in range(15):
            relay.publish(f"{repo}/{n % 5}", b"%d" % (n // 5))
        assert stored(relay, repo + "/0") == numbers(3)


@pytest.mark.parametrize(("name", "encoding"), [("gzip", GZIP), ("zstd", ZSTD)])
def test_only_content_that_shrinks_is_compressed(team, repo, name, encoding):
    text = b"func main() {}\n" * 1000
    with team.client(compression=name) as relay:
        relay.publish_batch(repo, [text, os.urandom(5000), b"a" * 100])
        packets = relay.admin.read_packets(repo, from_=1)["packets"]
    assert [p["content_encoding"] for p in packets] == [name.upper(), "IDENTITY", "IDENTITY"]
    assert decompress(packets[0]["content"], encoding) == text


def test_content_that_no_worker_would_decompress_is_refused(team, repo):
    with team.client(compression="gzip") as relay, pytest.raises(InvalidArgumentError, match="decompress at most"):
        relay.publish(repo, bytes((64 << 20) + 1))


@pytest.mark.parametrize(("compress", "encoding"), [(gzip.compress, GZIP), (zstandard.compress, ZSTD)])
def test_damaged_or_huge_content_is_not_decompressed(compress, encoding):
    for content in (b"garbage", compress(os.urandom(5000))[:-20], compress(bytes(65 << 20))):
        with pytest.raises(InvalidArgumentError):
            decompress(content, encoding)


def test_a_callback_can_neither_block_nor_end_the_client(waystation_node):
    errors = queue.SimpleQueue()

    def callback(_):
        try:
            relay.publish("r", b"")
        except RuntimeError as error:
            errors.put(error)
        raise SystemExit

    with waystation_node.client() as relay:
        os.kill(waystation_node.pid, signal.SIGSTOP)
        os.waitpid(waystation_node.pid, os.WUNTRACED)  # wait until all threads of the node have stopped
        relay.publish_nowait("r", b"").add_done_callback(callback)
        os.kill(waystation_node.pid, signal.SIGCONT)
        assert "must not wait" in str(errors.get(timeout=60))
        assert relay.publish("r", b"").sequence == 2


def test_without_a_node_each_wait_ends_with_the_cause(nowhere):
    relay = Client(nowhere, window=2, timeout=0.3)
    with pytest.raises((UnavailableError, OutcomeUnknownError), match="refused"):
        relay.publish("r", b"", timeout=2)
    queued = [relay.publish_nowait("r", b"", id=id, timeout=60) for id in "ab"]
    with pytest.raises(WindowFullError):
        relay.publish_nowait("r", b"")
    with pytest.raises(TimeoutError):
        queued[0].result(0.01)
    with pytest.raises(TimeoutError, match="2 packets still wait"):
        relay.flush()
    with pytest.raises(UnsentError, match=r"r \(id b\)") as unsent:
        relay.close()
    assert unsent.value.count == 2
    relay.close()
    with pytest.raises(ClosedError):
        relay.publish("r", b"")


def test_a_packet_that_timed_out_does_not_double_or_block_the_next(waystation_node, stored):
    with waystation_node.client() as relay:
        relay.admin.create_group("keep")
        relay.publish("r", b"0")
        os.kill(waystation_node.pid, signal.SIGSTOP)
        os.waitpid(waystation_node.pid, os.WUNTRACED)  # wait until all threads of the node have stopped
        with pytest.raises(OutcomeUnknownError):
            relay.publish("r", b"1", timeout=0.5)
        with pytest.raises(UnavailableError, match="not sent"):
            relay.publish("r", b"withdrawn", timeout=0.1)
        os.kill(waystation_node.pid, signal.SIGCONT)
        relay.publish("r", b"2")
        assert stored(relay, "r") == numbers(3)


def test_a_crash_of_the_node_loses_and_doubles_nothing(team, nodes, stored):
    with team.client(timeout=None) as relay:
        relay.admin.create_group("keep")
        for n, content in enumerate(numbers(3000)):
            pending = relay.publish_nowait("r", content)
            if n == 500:
                pending.result()
            if n == 2000:
                nodes.restart()
        relay.flush()
        assert stored(relay, "r") == numbers(3000)


def test_one_client_serves_several_event_loops(team, relay, repo, stored):
    shared = team.async_client(window=10)

    async def publish(name):
        receipts = await asyncio.gather(*(shared.publish(name, content) for content in numbers(50)))
        pending = [await shared.publish_nowait(name, content) for content in numbers(50)]
        await shared.flush()
        assert [r.sequence for r in receipts + [await p for p in pending]] == list(range(1, 101))

    asyncio.run(publish(repo + "/first"))
    threads = [threading.Thread(target=asyncio.run, args=[publish(f"{repo}/{n}")]) for n in range(3)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    asyncio.run(shared.close())
    for name in ("first", 0, 1, 2):
        assert stored(relay, f"{repo}/{name}") == numbers(50) * 2


def test_a_cancelled_publish_is_withdrawn(team, nodes, stored):
    async def main():
        async with team.async_client(window=1) as relay:
            await relay.admin.create_group("keep")
            nodes.kill()
            await relay.publish_nowait("r", b"0")
            for publish in (relay.publish, relay.publish_nowait):
                with pytest.raises(TimeoutError):
                    await asyncio.wait_for(publish("r", b"withdrawn"), 0.05)
            nodes.start()
            await relay.publish_batch("r", [b"1"])

    asyncio.run(main())
    assert stored(team.client(), "r") == numbers(2)
