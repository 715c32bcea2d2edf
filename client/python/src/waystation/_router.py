"""Chooses the node that gets a repository's packets. It prefers the partition's leader if that is reachable."""

from __future__ import annotations

import struct
import time
from typing import Any

from ._lane import Lane
from ._transport import Transport

_ROUTES_INTERVAL = 1.0


class Router:
    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._cluster, self._seed = "", 0
        self._leaders: list[tuple[int, str]] = []  # for each partition, the leader's term and node id
        self._addresses: dict[str, str] = {}
        self._next_request: dict[str, float] = {}

    def wants_routes(self, address: str) -> bool:
        return time.monotonic() >= self._next_request.get(address, 0.0)

    def mistrust_routes(self) -> None:
        self._next_request.clear()

    def merge(self, address: str, routes: Any) -> None:
        """Merge a node's Routes. The leader with the higher term wins, because a node may report outdated leaders."""
        self._next_request[address] = time.monotonic() + _ROUTES_INTERVAL
        self._transport.discovery.learn_routes(address, routes)
        if (routes.cluster_id, routes.hash_seed, len(routes.partitions)) != (
            (self._cluster, self._seed, len(self._leaders))
        ):
            self._cluster, self._seed = routes.cluster_id, routes.hash_seed
            self._leaders = [(-1, "")] * len(routes.partitions)
        self._addresses = {node.id: node.http for node in routes.nodes}
        for at, partition in enumerate(routes.partitions):
            if 0 < partition.leader <= len(routes.nodes) and partition.term > self._leaders[at][0]:
                self._leaders[at] = (partition.term, routes.nodes[partition.leader - 1].id)

    def leader_of(self, lane: Lane) -> str:
        """Return the address of the node that leads the repository's partition, or "" to use any node."""
        address = lane.leader
        # Unordered packets go to any node. Letting the node forward them is faster than hashing each name in Python.
        if not address and lane.repo and len(self._addresses) > 1 and self._leaders:
            if lane.hash is None or lane.hash[0] != self._seed:
                lane.hash = (self._seed, xxhash64(lane.repo.encode(), self._seed))
            address = self._addresses.get(self._leaders[lane.hash[1] * len(self._leaders) >> 64][1], "")
        return address if address and self._transport.discovery.is_usable(address) else ""


_MASK = (1 << 64) - 1
_P1, _P2, _P3 = 0x9E3779B185EBCA87, 0xC2B2AE3D27D4EB4F, 0x165667B19E3779F9
_P4, _P5 = 0x85EBCA77C2B2AE63, 0x27D4EB2F165667C5


def _rotate(x: int, bits: int) -> int:
    x &= _MASK
    return (x << bits | x >> 64 - bits) & _MASK


def _round(state: int, word: int) -> int:
    return _rotate(state + word * _P2, 31) * _P1 & _MASK


def xxhash64(data: bytes, seed: int) -> int:
    """The hash with which nodes map a repository to its partition."""
    at, h = len(data) // 32 * 32, seed + _P5
    if at:
        states = [seed + _P1 + _P2, seed + _P2, seed, seed - _P1]
        for words in struct.iter_unpack("<4Q", data[:at]):
            states = list(map(_round, states, words))
        h = sum(map(_rotate, states, (1, 7, 12, 18)))
        for state in states:
            h = (h ^ _round(0, state)) * _P1 + _P4
    h += len(data)
    while len(data) - at >= 8:
        h = _rotate(h ^ _round(0, int.from_bytes(data[at : at + 8], "little")), 27) * _P1 + _P4
        at += 8
    if len(data) - at >= 4:
        h = _rotate(h ^ int.from_bytes(data[at : at + 4], "little") * _P1, 23) * _P2 + _P3
        at += 4
    for byte in data[at:]:
        h = _rotate(h ^ byte * _P5, 11) * _P1
    h &= _MASK
    h = (h ^ h >> 33) * _P2 & _MASK
    h = (h ^ h >> 29) * _P3 & _MASK
    return h ^ h >> 32
