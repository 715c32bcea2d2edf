"""Implements `publish_many`. For speed, it avoids creating an object, a lock and a queue entry for each packet.

The caller's thread encodes the packets, and hashes each repository to one of a few queues, called tracks. A track
collects packets into a Bundle, which fits into one request. Each track sends one bundle at a time, which keeps each
repository's order. A bundle's packets become ordinary Pending objects in two cases: one of their repositories already
has queued packets, or the request must be retried. The code for single packets then handles them and their failures.
"""

from __future__ import annotations

import unicodedata
from collections.abc import Generator, Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any

from ._errors import ClosedError, InvalidArgumentError, UnavailableError
from ._frame import TARGET_BYTES, Bundle
from ._lane import MAX_IN_FLIGHT
from ._packet import Content, PacketOptions, encode_packet, iterate
from ._runtime import Job
from ._window import Failure, Pending, unsent_error

if TYPE_CHECKING:
    from ._base import BaseClient

BulkPacket = tuple[str, Content | PacketOptions] | tuple[str, Content, PacketOptions]

_TRACKS = 6  # chosen so that, with the default window, a bundle of 1 KiB packets fills a request
_NO_OPTIONS: PacketOptions = {}


class Bulk:
    """The state of one call of `publish_many`."""

    def __init__(self, client: BaseClient, timeout: float | None) -> None:
        if client._closed:
            raise ClosedError("the client is closed")
        self.stored = 0
        self._client, self._timeout = client, timeout
        self._publisher = client._publishers.get()
        self._filling = [Bundle() for _ in range(_TRACKS)]
        self._in_flight: dict[int, tuple[Job[list[Failure]], int]] = {}
        self._failures: list[Failure] = []

    def run(self, packets: Iterable[BulkPacket]) -> Generator[Job[Any]]:
        """Yield the jobs that the caller must wait for. Closing the iterator withdraws the packets in flight."""
        interruption = None
        try:
            try:
                for track in self._fill(packets):
                    yield from self._send(track)
            except Exception as error:  # a packet is invalid or the iterable failed; earlier packets are still sent
                interruption = error
            for track in [*range(_TRACKS)] * 2:  # two rounds: first send the last bundles, then wait for them
                yield from self._send(track)
        finally:
            for job, _ in self._in_flight.values():
                job.cancel()
        if self._failures:
            raise unsent_error(self._failures, len(self._failures)) from interruption
        if interruption:
            raise interruption

    def _fill(self, packets: Iterable[Any]) -> Iterator[int]:
        """Sort packets into bundles by repository. When a bundle is full, yield its index so that it is sent."""
        window, filling, compression = self._publisher.window, self._filling, self._client._compression
        # Each track has one bundle in flight. All these bundles must fit within the limit on unconfirmed packets.
        max_count = min(window.max_packets // _TRACKS, MAX_IN_FLIGHT)
        max_size = min(window.max_size // _TRACKS, TARGET_BYTES)
        traced = self._client._tracing is not None
        prepared: Pending | None
        for packet in iterate(packets):
            match packet:
                case repo, dict() as options:
                    prepared = self._client._prepare(repo, None, options)
                    data = prepared._data
                case repo, content if not traced:
                    data, prepared = encode_packet(repo, content, _NO_OPTIONS, compression), None
                case repo, content:
                    prepared = self._client._prepare(repo, content, _NO_OPTIONS)
                    data = prepared._data
                case repo, content, options if isinstance(options, Mapping):
                    prepared = self._client._prepare(repo, content, options)
                    data = prepared._data
                case _:
                    raise InvalidArgumentError("pass (repo, content) or (repo, content, options)", field="packets")
            track = hash(repo if repo.isascii() else unicodedata.normalize("NFC", repo)) % _TRACKS
            bundle = filling[track]
            bundle.size += len(data)
            if bundle.size > max_size or len(bundle.repos) >= max_count:
                yield track
                bundle = filling[track]
                bundle.size = len(data)
            if prepared:
                bundle.prepared[len(bundle.repos)] = prepared
            bundle.repos.append(repo)
            bundle.packets.append(data)
            if self._failures:
                return

    def _send(self, track: int) -> Iterator[Job[Any]]:
        """Wait until the bundle in flight at this index is answered. Then send the next, unless a packet has failed."""
        if track in self._in_flight:
            job, count = self._in_flight[track]
            yield job
            failures = job.result()
            self.stored += count - len(failures)
            self._failures += failures
            del self._in_flight[track]
        bundle, self._filling[track] = self._filling[track], Bundle()
        if self._failures:
            error = UnavailableError("not sent, because an earlier packet has failed")
            for packet in bundle.pendings(self._publisher.window):
                self._failures.append((packet.repo, packet.id, error))
                packet._outcome = error
                packet._run_callbacks()  # ends the packet's tracing span
        elif bundle.repos:
            sending = self._publisher.publish_bundle(bundle, self._timeout)
            self._in_flight[track] = Job(sending), len(bundle.repos)
