"""Tests of state, checkpoints, timers and sends."""

import asyncio
import contextlib
import re
import socket
import socketserver
import threading
from datetime import UTC, datetime, timedelta

import pytest
from production import User

from waystation import Dead, InvalidArgumentError, Retry, StaleLeaseError, WaystationError

pytestmark = pytest.mark.usefixtures("waystation_node")


def append(packet):
    """Append the packet's first letter to the state, and return the state from before."""
    assert packet.stateful
    before = packet.state
    packet.set_state(before + packet.content[:1])
    return before


def test_the_state_is_what_the_done_packets_made_of_it(stateful):
    def handler(packet):
        before = append(packet)
        if packet.text == "flaky" and packet.attempt == 1:
            raise Retry
        if packet.text == "dead":
            raise Dead
        if packet.text == "clear":
            packet.set_state(None)
        return before

    stateful.send("r", "a", "flaky", "dead", "b", "clear", "c")
    stateful.start(lambda packets: [handler(p) for p in packets], "work_across")
    stateful.discard("r", 3)
    assert [stateful.result("r", n) for n in (1, 2, 4, 5, 6)] == [b"", b"a", b"af", b"afb", b""]
    stateful.send_all([("r", "d"), ("other", "x")])
    assert (stateful.result("r", 7), stateful.result("other")) == (b"c", b"")


def test_a_counter_survives_a_crash_of_the_node(stateful, waystation_node):
    tokens, halfway, restarted = set(), threading.Event(), threading.Event()

    def count(packet):
        tokens.add(packet.lease_token)
        if packet.sequence == 500:
            halfway.set()
            restarted.wait()
        packet.set_state(json=packet.state_json(0) + 1)
        return packet.state if packet.text == "read" else None

    stateful.send("r", *["add"] * 999, "read")
    stateful.start(count)
    assert halfway.wait(60)
    waystation_node.restart(kill=True)
    restarted.set()
    assert stateful.result("r", 1000) == b"1000"
    assert len(tokens) < 500  # a lease has many packets


@pytest.mark.parametrize("ending", [Dead, "too large"])
@pytest.mark.parametrize("marks", [False, True])
def test_a_batch_with_a_failure_changes_no_state(stateful, marks, ending):
    def handler(packets):
        for packet in packets:
            before = append(packet)
            if packet.text == "poison" and ending == "too large":
                return packet.set_state(bytes(300_000))
            if packet.text == "poison":
                raise ending
            if marks or packet.text == "read":
                packet.done(before)

    stateful.send("r", "a", "b", "poison")
    stateful.start(handler, "work_batch")
    stateful.discard("r", 3)
    stateful.send("r", "c", "d", "read")
    assert stateful.result("r", 6) == b"abcd"


def test_a_child_has_state_checkpoints_and_timers(stateful):
    stateful.send("r", "a", "b", "crash", "c")
    stateful.program("""
        def handler(packets):
            for packet in packets:
                packet.done(packet.state)
                packet.set_state(packet.state + packet.content[:1] + packet.checkpoint)
                if packet.text == "crash" and not packet.checkpoint:
                    packet.save_checkpoint("!")
                    os._exit(1)
                if packet.text == "c":
                    packet.then("timer", timer_in=0.01)
        if __name__ == "__main__":
            relay.work_batch("g", handler, processes="spawn")
    """)
    assert stateful.result("r", 4) == b"abc!"
    stateful.until(lambda: stateful.http("GET", "/v1/repos/r/packets")["head"] == "5")
    assert stateful.result("r", 5) == b"abc!c"


def test_a_state_that_cannot_be_stored_fails_the_packet(stateful):
    stateful.send("large", "")
    receipt = stateful.client.publish("r", "", unordered=True)
    stateful.start(lambda packet: packet.set_state(bytes((256 << 10) + 1)))
    assert "the state is too large" in stateful.outcome("large")["last_error"]
    assert "is not stateful" in stateful.outcome(receipt.repo, receipt.sequence)["last_error"]


def test_a_checkpoint_reaches_only_the_packets_next_attempts(queue):
    async def main():
        stop, seen = asyncio.Event(), []

        async def handler(packet):
            seen.append(packet.content + packet.checkpoint)
            if packet.attempt < 3:
                await packet.save_checkpoint_async(packet.checkpoint + b"+")
                raise Retry
            if packet.text == "b":
                packet.then("", timer="t", timer_in=3600)
                stop.set()

        async with queue.async_client() as client:
            await client.work("g", handler, stop=stop)
        return seen

    queue.send("r", "a", "b")
    assert asyncio.run(main()) == [b"a", b"a+", b"a++", b"b", b"b+", b"b++"]
    assert queue.result("r", 2) == b""


def test_a_checkpoint_needs_the_lease(queue):
    packets = []
    queue.send("r", "a")
    queue.start(packets.append)
    queue.result("r")
    assert (packets[0].stateful, packets[0].state) == (False, b"")
    with pytest.raises(StaleLeaseError):
        packets[0].save_checkpoint("late")
    with pytest.raises(InvalidArgumentError, match="at most 262144"):
        packets[0].save_checkpoint(bytes(300_000))


def test_a_timer_delays_nothing_and_replaces_its_namesake(queue):
    seen, client = [], queue.client
    assert client.publish("r", "far", timer_at=datetime.now().astimezone() + timedelta(hours=1)).sequence == 0
    client.publish_batch("r", [("replaced", {"timer": "t", "timer_in": 3600}), "now"])
    client.publish_many([("r", "named", {"timer": "t", "timer_in": -5})])
    queue.start(lambda packet: seen.append(packet.text))
    queue.until(lambda: len(seen) == 2)
    client.publish_nowait("r", "past", timer_at=datetime(2020, 1, 1, tzinfo=UTC)).result()
    assert queue.until(lambda: len(seen) == 3 and seen) == ["now", "named", "past"]


@pytest.mark.parametrize(
    ("options", "field"),
    [
        ({"timer": "t"}, "timer"),
        ({"timer_in": 1, "timer_at": datetime(2030, 1, 1, tzinfo=UTC)}, "timer"),
        ({"timer_in": timedelta(days=400)}, "timer_in"),
        ({"timer_at": 1_900_000_000}, "timer_at"),
        ({"timer_at": None}, "timer"),
        ({"timer_in": None}, "timer"),
        ({"timer_in": float("nan")}, "timer_in"),
        ({"timer_at": datetime(2020, 1, 1)}, "timer_at"),
        ({"timer_at": datetime.fromtimestamp(1_900_000, UTC)}, "timer_at"),
        ({"timer_in": 1, "deliver_after": 1}, "deliver_after"),
    ],
)
def test_a_wrong_timer_is_refused(queue, options, field):
    with pytest.raises(InvalidArgumentError) as refused:
        queue.client.publish("r", "", **options)
    assert refused.value.field.endswith(field)


@pytest.mark.parametrize(
    "work",
    [
        'relay.work("g", handler, concurrency=1)',
        'relay.work("g", handler, concurrency=1, processes="spawn")',
        'relay.work_batch("g", lambda packets: (handler(p) for p in packets), concurrency=1, max_batch=1)',
        'asyncio.run(AsyncClient(**SETTINGS).work("g", handler, concurrency=1))',
    ],
)
def test_an_effect_after_the_handler_is_dropped_with_one_warning(stateful, work):
    stateful.send("r", "then", "set_state", "cancel_timer", "last")
    program = stateful.program(f"""
        import logging
        logging.basicConfig(stream=sys.stdout, format="%(message)s")
        earlier = []
        def handler(packet):
            for late in earlier:
                for method in late.text, "then", "set_state", "cancel_timer":
                    getattr(late, method)("late")
            earlier.append(packet)
            packet.set_state(packet.state + b".")
            if packet.text == "last":
                say(packet.state.decode())
        if __name__ == "__main__":
            {work}
    """)
    for sequence, method in enumerate(("then", "set_state", "cancel_timer"), 1):
        assert re.match(f"{method} was called on <Packet {sequence} of 'r'.* before returning", program.line())
    assert program.line() == "...."


def test_a_cancelled_handler_gets_no_warning_of_a_late_effect(stateful, caplog):
    packets = []

    def handler(packet):
        if packet.text == "abandoned":
            packets.append((packet, threading.current_thread()))
            stateful.until(lambda: stateful.dead())

    stateful.set(max_attempts=1)
    stateful.send("r", "abandoned")
    stateful.start(handler, time_limit=0.05)
    packet, thread = stateful.until(lambda: packets)[0]
    thread.join()
    packet.then("late")
    assert "after the handler returned" not in caplog.text


def test_a_handler_never_gets_a_timer_that_it_cancelled(stateful):
    seen = []

    def handler(packet):
        seen.append(packet.text)
        if packet.text == "cancel":
            packet.then("set here", repo="r", timer="t", timer_in=0)
            packet.cancel_timer("t")
            packet.then("last", timer_in=0.05)

    stateful.send("r", "cancel")
    stateful.client.publish("r", "fired", timer="t", timer_in=0)
    stateful.until(lambda: stateful.http("GET", "/v1/repos/r/packets")["head"] == "2")
    stateful.start(handler)
    assert stateful.until(lambda: "last" in seen and seen) == ["cancel", "last"]


def test_a_thousand_sends_arrive_once_and_in_order(queue):
    seen = []

    def handler(packet):
        if packet.repo == "target":
            return seen.append(int(packet.text))
        for number in range(1000):
            packet.then(f"{number:4000}", repo="target")
        with pytest.raises(InvalidArgumentError, match="at most 1000"):
            packet.then("")
        if packet.attempt == 1:
            raise Retry

    queue.send("source", "")
    queue.start(handler)
    assert queue.until(lambda: len(seen) >= 1000 and seen) == list(range(1000))


def test_the_group_limits_the_depth_except_for_timers(queue):
    depths = []

    def handler(packet):
        depths.append(packet.depth)
        packet.then("", **({"timer_in": 0} if len(depths) == 21 else {}))

    queue.set(max_depth=20)
    queue.send("r", "")
    queue.start(handler)
    queue.until(queue.dead)
    assert depths == [*range(21)] * 2
    assert "--max-depth" in queue.outcome("r", 42)["last_error"]


@pytest.fixture
def older_node(waystation_node):
    """A proxy that makes the node state an older feature level, and the proxy's address as its own."""

    def copy(source, target, edit=bytes):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 20):
                target.sendall(edit(data))
            target.shutdown(socket.SHUT_RDWR)

    def disguise(data):
        data = data.replace(waystation_node.address.encode(), address.encode())
        return re.sub(rb'(feature_level": ?)\d\d', rb"\g<1>18", data)

    def serve(client, *_):
        with socket.create_connection(("127.0.0.1", waystation_node.address.rpartition(":")[2])) as node:
            threading.Thread(target=copy, args=(client, node), daemon=True).start()
            copy(node, client, disguise)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), serve) as proxy:
        proxy.daemon_threads, address = True, f"127.0.0.1:{proxy.server_address[1]}"
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        yield User([address])
        proxy.shutdown()


def test_an_older_cluster_gets_no_timer(queue, older_node):
    with older_node.client() as client:
        queued = [client.publish_nowait("r", "", **options) for options in ({}, {"timer_in": 60}, {})]
        with pytest.raises(WaystationError, match="UNIMPLEMENTED: the cluster has feature level 18"):
            queued[1].result()
        assert [queued[0].result().sequence, queued[2].result().sequence] == [1, 2]
        with pytest.raises(InvalidArgumentError, match="not allowed in a call"):
            client.call("r", "", group="g", timer_in=60)
        stop, errors = threading.Event(), []

        def handler(packet):
            stop.set()
            with pytest.raises(Retry, match="upgrade --yes") as refused:
                packet.cancel_timer("t")
            errors.append(refused.value.uncharged)

        client.work("g", handler, stop=stop)
    assert errors == [True]
