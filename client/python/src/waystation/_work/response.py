"""Decodes a WorkResponse. Fields that every packet needs are decoded at once. Other fields are decoded on demand."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterable, Iterator
from typing import Any, NamedTuple

from .. import _proto
from .checksum import all_match
from .packet import Origin, Packet, Source, State

_MAX_CHECKED_TOGETHER = 16 << 10  # larger contents are verified separately, as they would slow the combined check
_TO_FOLLOW = State(b"")  # marks a packet as stateful until its handler call gets the real state
_Columns = _proto.columns(
    "WorkResponse",
    *("ready", "draining", "returnable", "ranges", "renewals"),
    *(f"settlements.{name}" for name in ("repo_id", "sequence", "count", "error", "dead")),
    *(f"deliveries.{name}" for name in ("sequence", "lease_token", "lease_ms")),
    *(f"deliveries.{name}" for name in ("redelivered", "starts_first", "state", "state_follows")),
    *(f"deliveries.packet.{name}" for name in ("repo_id", "content", "content_crc32c", "content_encoding")),
    "deliveries.lease_expires_at.seconds",
    "deliveries.lease_expires_at.nanos",
)


class Grant(NamedTuple):
    """Consecutive packets with the same repository and lease token."""

    packets: list[Packet]
    lease_ms: int
    expiry: float  # when the lease ends by the node's clock, or 0
    redelivered: bool = False
    starts_first: bool = False


class Response:
    """A decoded WorkResponse. Decoding needs no lock, so it does not block handlers. Raises DecodeError."""

    def __init__(self, payload: bytes, origin: Origin) -> None:
        self._source = Source(payload, origin)
        columns = _Columns.FromString(payload)
        self.ready, self.draining, self.returnable = any(columns.ready), any(columns.draining), any(columns.returnable)
        self.ranges = any(columns.ranges)
        self.renewals = self._source.message.renewals if columns.renewals else ()
        self.answers = list(self._answers(columns.settlements))
        """A repository, sequences, and the SettlementResult if it may say more than that they are settled."""
        self.grants = self._grants(columns.deliveries)
        self.packet_size = len(payload) / (len(columns.deliveries.sequence) or 1)

    def _answers(self, columns: Any) -> Iterator[tuple[str, list[int], Any]]:
        repos, sequences, counts = columns.repo_id[:], columns.sequence[:], columns.count[:]
        if columns.error or columns.dead or len(repos) != len(sequences) or len(counts) not in (0, len(repos)):
            for answer in self._source.message.settlements:
                yield answer.repo_id, _sequences(answer.sequence, answer.count), answer
        elif counts:
            yield from zip(repos, map(_sequences, sequences, counts), itertools.repeat(None))
        else:
            yield from ((repos[run.start], sequences[run], None) for run in _runs(repos))

    def _grants(self, columns: Any) -> list[Grant]:
        repos, tokens, sequences = columns.packet.repo_id[:], columns.lease_token[:], columns.sequence[:]
        if not len(repos) == len(tokens) == len(sequences):
            raise _proto.DecodeError("a delivery lacks its repository, sequence or lease token")
        contents, source = self._contents(columns.packet, len(repos)), itertools.repeat(self._source)
        packets = list(map(Packet, source, itertools.count(), repos, sequences, tokens, contents))
        if columns.state or columns.state_follows:
            self._add_states(packets)
        runs, leases = _runs(zip(repos, tokens, strict=True)), columns.lease_ms
        expiry = self._expiries(columns)
        if len(leases) == len(packets) and not (columns.redelivered or columns.starts_first):
            return [Grant(packets[run], leases[run.start], expiry(run.start)) for run in runs]
        firsts = ((run, packets[run.start]._delivery) for run in runs)
        return [Grant(packets[run], d.lease_ms, expiry(run.start), d.redelivered, d.starts_first) for run, d in firsts]

    def _add_states(self, packets: list[Packet]) -> None:
        for packet, delivery in zip(packets, self._source.message.deliveries, strict=True):
            if delivery.HasField("state"):
                packet._sent_state = stored = delivery.state
                packet._state = State(stored)
            elif delivery.state_follows:
                packet._state = _TO_FOLLOW

    def _contents(self, columns: Any, count: int) -> list[bytes | None]:
        """Return the verified contents. An element is None if `Packet._unpack` must process that content later."""
        contents, crcs = columns.content[:], columns.content_crc32c
        plain = len(contents) == count and not columns.content_encoding
        if plain and not self._source.origin.verifies:
            return list(contents)
        if not plain or len(crcs) != count or max(map(len, contents), default=0) > _MAX_CHECKED_TOGETHER:
            messages = [delivery.packet for delivery in self._source.message.deliveries]
            contents, crcs = list(map(_small_content, messages)), [message.content_crc32c for message in messages]
        checked = itertools.compress(zip(contents, crcs[:], strict=True), contents)
        return contents if all_match(checked) else [None] * count

    def _expiries(self, columns: Any) -> Callable[[int], float]:
        """Return a function that maps a delivery's index to the end of its lease."""
        seconds, nanos = columns.lease_expires_at.seconds, columns.lease_expires_at.nanos
        if len(seconds) == len(nanos) == len(columns.sequence):
            return lambda at: seconds[at] + nanos[at] / 1e9
        return lambda at: self._source.message.deliveries[at].lease_expires_at.ToNanoseconds() / 1e9


def _sequences(first: int, count: int) -> list[int]:
    return list(range(first, first + (count or 1)))


def _small_content(message: Any) -> bytes | None:
    if message.content_encoding or not message.content_crc32c:
        return None
    return content if 0 < len(content := message.content) <= _MAX_CHECKED_TOGETHER else None


def _runs(keys: Iterable[object]) -> Iterator[slice]:
    """Yield the index range of each run of equal keys."""
    end = 0
    for _, equal in itertools.groupby(keys):
        start, end = end, end + len(list(equal))
        yield slice(start, end)
