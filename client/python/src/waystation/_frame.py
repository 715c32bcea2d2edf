"""The body of a publish request.

Packets are encoded once, on the caller's thread. A packet's position (the number by which the node detects resends) can
change between tries. Protobuf allows fields in any order, so each try appends the position to the encoded bytes.
"""

from __future__ import annotations

import functools
import unicodedata
from collections.abc import Sequence
from typing import Any

from ._lane import MAX_IN_FLIGHT, Entry, Lane
from ._proto import varint
from ._window import Pending, Window

TARGET_BYTES = 768 << 10  # even with positions added, a request stays below 1 MiB, which many proxies require


class Frame:
    """Builds one PublishStreamRequest, and records which repository's queue (lane) each packet comes from."""

    def __init__(self, producer: str) -> None:
        self.parts: list[tuple[Lane, list[Entry]]] = []
        self.count = 0
        self._room = TARGET_BYTES
        self._chunks: list[bytes] = []
        self._producer = producer

    def add(self, lane: Lane) -> bool:
        """Add a lane's next packets, and return False if none fits. An empty frame accepts a packet of any size."""
        entries, self._room = lane.take(MAX_IN_FLIGHT - self.count, self._room, at_least_one=not self.count)
        if not entries:
            return False
        self.parts.append((lane, entries))
        self.count += len(entries)
        for entry in entries:
            position = _position(self._producer, lane.epoch, entry._sequence) if lane.repo else b""
            self._chunks += (_header(len(entry._data) + len(position)), entry._data, position)
        return True

    def encode(self) -> bytes:
        chunks, self._chunks = self._chunks, []
        return b"".join(chunks)


class Bundle:
    """A set of encoded packets from `publish_many` that is small enough for one request."""

    def __init__(self) -> None:
        self.repos: list[str] = []
        self.packets: list[bytes] = []
        self.size = 0
        self.prepared: dict[int, Pending] = {}  # the packets that have options, keyed by index

    def pendings(self, window: Window) -> list[Pending]:
        """Return a Pending for each packet. A repository's packets form a batch, which stops at its first failure."""
        pendings: list[Pending] = []
        batches: dict[str, list[Pending]] = {}
        for at, (repo, data) in enumerate(zip(self.repos, self.packets, strict=True)):
            pendings.append(packet := self.prepared.get(at) or Pending(window, repo, "", data, False))
            packet._seen = True
            if not packet._unordered:
                packet._batch = batch = batches.setdefault(unicodedata.normalize("NFC", repo), [])
                batch.append(packet)
        return pendings


class BundleFrame(Frame):
    """The request for a bundle's first try. Its packets enter their repositories' queues only through `expand`."""

    def __init__(self, producer: str, bundle: Bundle, lanes: list[Lane]) -> None:
        """`lanes[i]` is the queue of packet i's repository. It must be idle, and able to number packets."""
        super().__init__(producer)
        self.count, self.lanes = len(lanes), set(lanes)
        self.pendings: list[Pending] = []
        self.stored = False  # true if the first try stored all packets, so that `expand` is not needed
        self._bundle, self._lane_of = bundle, lanes
        chunks = self._chunks
        for lane, data in zip(lanes, bundle.packets, strict=True):
            position = _position(producer, lane.epoch, lane.next)
            lane.next += 1
            lane.busy = True
            chunks += (_header(len(data) + len(position)), data, position)

    def expand(self, window: Window) -> None:
        """Track each packet separately, in its repository's queue and as unconfirmed, so that it can be retried."""
        if self.pendings or self.stored:
            return
        self.pendings = self._bundle.pendings(window)
        window.adopt(self.pendings)
        sent: dict[Lane, list[Entry]] = {lane: [] for lane in self.lanes}
        for lane, packet in zip(self._lane_of, self.pendings, strict=True):
            sent[lane].append(packet)
        for lane, entries in sent.items():
            for sequence, entry in enumerate(entries, lane.next - len(entries)):
                entry._lane, entry._sequence, entry._doubts = lane, sequence, 1
            lane.entries[:0] = entries
        self.parts = list(sent.items())

    def by_part(self, results: Sequence[Any]) -> list[Any]:
        """Reorder the results from the order of sending to the order of `parts`, which is grouped by repository."""
        found: dict[Entry, Any] = dict(zip(self.pendings, results, strict=True))
        return [found[entry] for _, entries in self.parts for entry in entries]


@functools.lru_cache(1 << 14)
def _header(size: int) -> bytes:
    return b"\x0a" + varint(size)


@functools.lru_cache(1 << 12)
def _position(producer: str, epoch: int, sequence: int) -> bytes:
    """Return the field `position` of a packet."""
    fields = _position_prefix(producer, epoch) + varint(sequence)
    return b"\x2a" + varint(len(fields)) + fields


@functools.lru_cache(64)
def _position_prefix(producer: str, epoch: int) -> bytes:
    """Return the start of an encoded Position. The caller appends the value of the sequence."""
    name = producer.encode()
    return b"\x0a" + varint(len(name)) + name + b"\x10" + varint(epoch) + b"\x18"
