"""Detects when a chord is complete. The node assigns each outcome a number, so exactly one task knows it is last."""

from __future__ import annotations

import json

from celery.exceptions import ChordError

from ._link import Link
from ._log import Entry, Log
from ._room import NoRoomError, if_room

LOST = "the node has deleted the chord's state before its end: raise the namespace's --retention or --disk-bytes"
NO_ROOM = "the chord's state cannot be stored"
_START = b"start"


class Chord:
    """Stores a chord's size apart from its tasks' outcomes, so that only the last task has to read all outcomes.

    Entries are kept for the namespace's whole retention period. A chord's duration is unknown, and an entry's lifetime
    cannot be extended later.
    """

    def __init__(self, link: Link, group_id: str) -> None:
        self._parts = Log.temporary(link, "celery/chord-parts", group_id)
        self._control = Log.temporary(link, "celery/chord", group_id)

    def open(self, id: str) -> None:
        """Begin a run, and record the sequence after which its outcomes are stored.

        A new log starts above the sequences of all logs that the node has forgotten. Only an entry shows where. If the
        record of that sequence or the first outcome is missing later, the node has deleted some of the chord's state.
        """
        self._parts.position = self._parts.append(_START, None, id=id)
        self.finish(id)

    def set_size(self, size: int, id: str) -> None:
        """Store the number of parts. Celery calls this before it sends the header's last task."""
        self._control.append(b"%d" % size, None, "size", id)

    def grow(self) -> None:
        self._control.append(b"1", None, "grow")

    def add_part(self, task_id: str, index: int | None, outcome: bytes, opened: bool) -> list[tuple[str, bytes]] | None:
        """Store a task's outcome. If that completes the chord, return all ids and outcomes in the header's order.

        A task that runs twice counts once. One case completes a chord twice: the task that completed the chord runs
        again, because its worker died before `finish`. Raises ChordError if the chord can no longer be completed.
        """
        try:
            with if_room():
                own = self._parts.append(b"%b\n%b" % (json.dumps([task_id, index]).encode(), outcome), None)
        except NoRoomError as error:
            raise ChordError(f"{NO_ROOM}: {error.message}") from error
        size, self._parts.position = self._read_control(control := self._control.read_all())
        if opened and not any(entry.kind in ("finished", "open") for entry in control):  # older senders write "open"
            raise ChordError(LOST)
        if size is None or own - self._parts.position < size:
            return None
        parts: dict[str, tuple[float, bytes]] = {}
        first, entries = self._parts.position + 1, self._parts.read_all()
        if not entries or entries[0].sequence > first:
            raise ChordError(LOST)
        for entry in entries:
            if entry.content == _START:  # the chord is being sent again
                continue
            head, _, outcome = entry.content.partition(b"\n")
            part, index = json.loads(head)
            parts.setdefault(part, (float("inf") if index is None else index, outcome))
            if len(parts) == size:
                if part != task_id or entry.sequence > own:
                    return None
                return [(part, parts[part][1]) for part in sorted(parts, key=lambda part: parts[part][0])]
        return None

    def finish(self, id: str | None = None) -> None:
        """Record that the entries so far belong to no further run. The group id can then be used for the next run."""
        self._control.append(b"%d" % self._parts.position, None, "finished", id)

    def _read_control(self, entries: list[Entry]) -> tuple[int | None, int]:
        """Return the chord's size (None if unknown), and the last outcome's sequence from earlier runs of this id."""
        size, grown, earlier = None, 0, 0
        for entry in entries:
            if entry.kind == "size":
                size = max(size or 0, int(entry.content))  # a group inside the header reports its own size too
            elif entry.kind == "grow":
                grown += 1
            elif entry.kind == "finished":
                size, grown, earlier = None, 0, int(entry.content)
        return None if size is None else size + grown, earlier
