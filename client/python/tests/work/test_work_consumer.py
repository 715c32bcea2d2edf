"""Tests of Consumer, the pull interface that the Celery transport uses."""

import threading

import pytest

from waystation import Dead, NotFoundError
from waystation._work.consumer import Consumer
from waystation._work.options import StreamOptions


def test_hands_out_each_repository_in_order(queue):
    queue.send("a", "1", "2")
    queue.send("b", "3")
    ready = threading.Event()
    consumer = Consumer.open(queue.client, StreamOptions("g"), credit=8, on_ready=ready.set)
    assert ready.wait(60)
    taken = {packet.text: packet for packet in (consumer.take(60), consumer.take(60))}
    assert sorted(taken) == ["1", "3"]
    assert consumer.take() is None
    ready.clear()
    consumer.settle(taken["1"], "first")
    consumer.fail(taken["1"], Dead("too late"))
    assert ready.wait(60)
    assert consumer.take(60).text == "2"
    consumer.fail(taken["3"], Dead("why"))
    assert consumer.flush(60)
    consumer.close()
    assert queue.result("a") == b"first"
    assert [(letter["repo_id"], letter["last_error"]) for letter in queue.dead()] == [("b", "why")]
    assert queue.pull() == [("a", 2, 1)]


def test_keeps_a_taken_packet_while_it_is_paused(queue):
    queue.send("a", "1")
    consumer = Consumer.open(queue.client, StreamOptions("g", lease=2), credit=4)
    packet = consumer.take(60)
    consumer.set_credit(0)
    queue.until(lambda: queue.workers()[0]["state"] == "draining")
    queue.send("b", "2")
    assert consumer.take(3) is None
    consumer.set_credit(4)
    other = consumer.take(60)
    assert (other.text, other.attempt, packet.cancelled) == ("2", 1, False)
    consumer.settle(packet, "kept")
    consumer.give_back(other)
    assert queue.result("a") == b"kept"
    consumer.close()


def test_keeps_a_taken_packet_through_a_restart(queue, nodes):
    queue.send("a", "1")
    consumer = Consumer.open(queue.client, StreamOptions("g"), credit=4)
    packet = consumer.take(60)
    queue.send("b", "2")
    other = consumer.take(60)
    nodes.kill()
    consumer.settle(packet, "kept")
    consumer.give_back(other)
    nodes.start()
    assert queue.result("a") == b"kept"
    consumer.close()
    assert queue.pull() == [("b", 1, 1)]


def test_reports_a_deleted_group(queue):
    consumer = Consumer.open(queue.client, StreamOptions("g"), credit=1)
    assert consumer.wait_ready(60)
    queue.http("DELETE", "/v1/groups/g")
    with pytest.raises(NotFoundError):
        consumer.take(60)
    consumer.close()
