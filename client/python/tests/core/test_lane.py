"""Tests one repository's send queue against a simulated node that randomly refuses packets and loses messages."""

import random

import pytest
from production import LONG

from waystation._errors import WaystationError, make_error
from waystation._lane import Lane, Refusal
from waystation._window import Pending


def refusal(code, expected=0):
    return Refusal(make_error(code, ""), expected)


class Node:
    def __init__(self, rng, invalid):
        self.rng, self.invalid = rng, invalid
        self.stored, self.epoch, self.receipts = [], 0, []

    def answer(self, epoch, position, content):
        if content in self.invalid:
            return refusal("INVALID_ARGUMENT")
        if self.rng.random() < 0.1:
            return refusal(self.rng.choice(["UNAVAILABLE", "RESOURCE_EXHAUSTED", "UNKNOWN"]))
        if epoch > self.epoch:
            if position > 1:
                return refusal("UNKNOWN_PRODUCER")
            self.epoch, self.receipts = epoch, []
        if position > len(self.receipts) + 1:
            return refusal("GAP", len(self.receipts) + 1)
        if position > len(self.receipts):
            self.stored.append(content)
            self.receipts.append(len(self.stored))
        return refusal("UNKNOWN") if self.rng.random() < 0.1 else self.receipts[position - 1]


@pytest.mark.parametrize("first_seed", [0, 1000])
def test_packets_are_stored_once_in_order_and_each_outcome_is_true(first_seed):
    for seed in range(first_seed, first_seed + (300 if LONG else 100)):
        rng = random.Random(seed)
        packets = [Pending(None, "r", "", bytes([n]), False) for n in range(40)]
        node, lane, ended = Node(rng, {p._data for p in rng.sample(packets, 3)}), Lane("r", 1), []
        for packet in packets:
            packet._lane = lane
            lane.entries.append(packet)
        for _ in range(2000):
            if lane.entries and rng.random() < 0.1:
                rng.choice(lane.entries)._withdraw()
            ended += lane.sweep()
            if not lane.entries:
                break
            if lane.awaits_epoch:
                lane.set_epoch(lane.epoch + 1)
            sent, _ = lane.take(rng.randint(1, 12), 1000, at_least_one=True)
            answers = [node.answer(lane.epoch, p._sequence, p._data) for p in sent]
            if rng.random() < 0.2:
                answers = [refusal("UNKNOWN")] * len(sent)
            ended += lane.answer(sent, answers, any(isinstance(a, Refusal) for a in answers))
        assert len(ended) == len(packets), seed
        assert node.stored == sorted(set(node.stored)), seed
        for packet, outcome in ended:
            if isinstance(outcome, WaystationError):
                assert packet._data not in node.stored, seed
                assert packet._withdrawn or packet._data in node.invalid, seed
            else:
                assert node.stored[outcome - 1] == packet._data, seed
