import time

from waystation._nodes import Nodes, _State


def test_a_late_probe_does_not_lead_back_to_a_node_that_has_just_failed():
    nodes = Nodes(["draining", "late"])
    for address in ("draining", "late"):
        nodes[address].record(_State.SERVING, 0.001, time.monotonic())
    nodes["late"].waited = 0.6
    assert nodes["late"].overdue
    nodes["draining"].failed_at = time.monotonic()
    assert nodes.pick() == "late"

    nodes["late"].state = _State.DOWN
    assert nodes.pick() == "draining"


def test_a_node_that_failed_long_ago_is_preferred_to_one_whose_probe_is_late():
    nodes = Nodes(["late", "unready"])
    nodes["late"].record(_State.SERVING, 0.001, time.monotonic())
    nodes["late"].waited = 0.6
    nodes["unready"].record(_State.UNREADY, 0.001, time.monotonic())
    nodes["unready"].failed_at = time.monotonic() - 60
    assert nodes.pick() == "unready"
