"""A log is a repository without a consumer group. Any number of processes can read its entries until they expire."""

from __future__ import annotations

import base64
import functools
import hashlib
import math
from datetime import datetime
from typing import NamedTuple

from .._packet import random_name
from .._transport import path_of
from ._link import Link
from ._outage import TIMEOUT

_PAGE = 1000


class Entry(NamedTuple):
    sequence: int
    content: bytes
    kind: str
    accepted_at: float


class Log:
    """Reads and appends to one log. `position` is the last sequence that this object has read."""

    def __init__(self, link: Link, repo: str, *, unordered: bool = False) -> None:
        self._link, self._repo, self._unordered = link, repo, unordered
        self.position = 0
        self.head = 0

    @classmethod
    def temporary(cls, link: Link, repo: str, key: str) -> Log:
        """Return a log that leaves nothing behind once its entries have expired.

        The node forgets an empty repository only if its name has the suffix of an unordered packet, so this name gets
        that suffix. The node still accepts further packets under the name, and numbers them as usual.
        """
        return cls(link, f"{repo}~unordered-{hashlib.sha256(key.encode()).hexdigest()[:32]}", unordered=True)

    def append(self, content: bytes, lifetime: float | None, kind: str | None = None, id: str | None = None) -> int:
        """Store an entry for `lifetime` seconds (default: the namespace's retention), and return its sequence.

        A second call with the same `id` stores nothing.
        """
        # Delay delivery for almost the whole lifetime. Otherwise a consumer group without a filter would receive the
        # packet, and delete it by settling it.
        delay = lifetime * 0.99 if lifetime else float("inf")
        options = {"id": id or random_name(), "kind": kind, "time_to_live": lifetime, "unordered": self._unordered}
        return self._link.publish(self._repo, content, delay, **options)

    def append_nowait(self, content: bytes, lifetime: float) -> None:
        """Store an entry without waiting. A `lifetime` above 60 s may exceed the retention, and be refused.

        Raises NoRoomError if entries that the disk limit refuses have filled the client's window. For a few seconds
        after any NoRoomError, entries are dropped without a try, because each try would block.
        """
        if not self._link.room.was_just_full():
            send = functools.partial(self._link.client.publish_nowait, self._repo, content, time_to_live=lifetime)
            self._link.room.unless_full(lambda seconds: send(timeout=seconds, deliver_after=lifetime * 0.99), TIMEOUT)

    def read(self, *, wait: float = 0, limit: int = _PAGE) -> list[Entry]:
        """Return the next entries. If there are none, wait up to `wait` seconds for one."""
        query = {"from": self.position + 1, "limit": limit, "wait_ms": math.ceil(wait * 1000) or None}
        page = self._link.read(path_of("/v1/repos/{}/packets", self._repo, **query), wait)
        entries = [
            Entry(
                int(packet["sequence"]),
                base64.b64decode(packet["content"]),
                packet.get("kind", ""),
                datetime.fromisoformat(packet["accepted_at"]).timestamp(),
            )
            for packet in page["packets"]
        ]
        self.head = int(page["head"])
        self.position = entries[-1].sequence if entries else self.head
        return entries

    def read_all(self) -> list[Entry]:
        entries = self.read()
        while self.position < self.head:
            entries += self.read()
        return entries

    def skip_to_end(self) -> None:
        self.read(limit=1)
        self.position = self.head
