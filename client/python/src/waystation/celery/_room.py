"""Keeps workers working while their namespace is at its disk limit.

Only finished tasks make room, so a worker that waits for room may wait for ever. The rule: only a task that is sent
waits for room, because it must not be lost. The node accepts a worker's tasks far above the limit. Results, chord
states, bindings, control messages and events are written inside `if_room`, and their callers handle NoRoomError. The
node would delete most of these first anyway.

If the nodes' disks are nearly full, nothing is dropped, because another namespace may have filled them. A worker then
marks these writes as it marks its tasks, so that the nodes accept them within their reserve.
"""

from __future__ import annotations

import contextlib
import math
import time
from collections.abc import Callable, Iterator
from contextvars import ContextVar

from .._errors import WaystationError
from . import _worker
from ._outage import T, are_disks_full, is_disk_limit

_GRACE = 5.0  # seconds to wait for room, because a partition learns late that other partitions have made some
_FORGET_AFTER = 30.0  # after this many seconds without a refusal, the next refusal gets a new grace period
_FIRST_TRY = 1.0  # the client reports a refusal only at its timeout, so the first try is short
_PAUSE = 0.25

_optional = ContextVar("waystation_optional", default=False)


class NoRoomError(WaystationError):
    """The disk limit has refused a write inside `if_room`. The error is not retriable, so no caller waits for room."""

    code = "NO_ROOM"


@contextlib.contextmanager
def if_room() -> Iterator[None]:
    """In a `with` block, make writes raise NoRoomError at the disk limit. Outages are handled as usual."""
    outer = _optional.set(True)
    try:
        yield
    finally:
        _optional.reset(outer)


def is_optional() -> bool:
    return _optional.get()


class Room:
    """Tracks the refusals of one link. Its writes share one grace period, so that not every task waits for it."""

    def __init__(self) -> None:
        self._full_since = self._refused_at = self._disks_full_at = -math.inf

    def unless_full(self, attempt: Callable[[float], T], timeout: float) -> T:
        """Try a write for `timeout` seconds. Raise NoRoomError once the disk limit has outlasted the grace period."""
        deadline, seconds = time.monotonic() + timeout, min(timeout, _FIRST_TRY)
        while True:
            try:
                return attempt(seconds)
            except WaystationError as error:
                now = time.monotonic()
                if is_disk_limit(error):
                    if now - self._refused_at > _FORGET_AFTER:
                        self._full_since = now
                    self._refused_at = now
                    if now >= min(self._full_since + _GRACE, deadline):
                        raise NoRoomError(error.message) from error
                    time.sleep(_PAUSE)
                elif error.retriable and now < deadline:
                    if are_disks_full(error):
                        self._disks_full_at = now
                    seconds = max(deadline - now, _PAUSE)
                else:
                    raise

    def was_just_full(self) -> bool:
        """Report whether the grace period is over, and the latest refusal is only seconds old."""
        return self._refused_at > max(self._full_since + _GRACE, time.monotonic() - _GRACE)

    def needs_reserve(self) -> bool:
        """Report whether a write must be marked as a worker's, because the disks are nearly full."""
        return _worker.is_worker() and time.monotonic() - self._disks_full_at < _FORGET_AFTER

    def note_success(self) -> None:
        self._refused_at = -math.inf
