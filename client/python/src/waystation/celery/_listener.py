"""A private, temporary queue for remote control and events. It reads its exchange's repository without leases."""

from __future__ import annotations

import logging
import threading
import time
from collections import deque
from collections.abc import Callable
from urllib.parse import quote

from .._errors import WaystationError
from . import _message
from ._bindings import Binding
from ._link import Link
from ._log import Log

LIFETIME = 600.0
"""The seconds for which the node keeps a message. A listener that cannot read for longer misses the message."""

SHORT_LIFETIME = 60.0
"""The same for events and for replies to commands, which are many and soon out of date."""

_MAX_BYTES = 64 << 20  # a listener reads no further page while its waiting messages need this much memory
_OVERHEAD = 2048  # roughly the bytes that a decoded message needs besides its content
_PAGE = 256
_WAIT = 5.0

logger = logging.getLogger("waystation.celery")


def log_of(link: Link, shared: Binding) -> Log:
    return Log(link, "celery/exchange/" + quote(shared.exchange, safe="") + (shared.key and "/" + quote(shared.key)))


class Listener:
    """Receives messages sent after the queue was bound.

    Threads read them into memory as they arrive, because a busy consumer may take them only after they have expired.
    """

    def __init__(self, link: Link, wake: Callable[[], None]) -> None:
        self._link, self._wake = link, wake
        self.bindings: set[Binding] = set()
        self._logs: dict[Binding, Log] = {}
        self._messages: deque[tuple[_message.Envelope, int]] = deque()  # each with its size
        self._bytes = 0
        self._room = threading.Condition()  # guards the two fields above
        self._following = self._closed = False
        self._error: WaystationError | None = None

    def bind(self, binding: Binding) -> None:
        self.bindings = self.bindings | {binding}
        if (shared := binding.for_listeners()) not in self._logs:
            log = log_of(self._link, shared)
            log.skip_to_end()
            self._logs[shared] = log
            if self._following:
                self._start(shared)

    def follow(self) -> None:
        if not self._following:
            self._following = True
            for shared in self._logs:
                self._start(shared)

    def take(self) -> _message.Envelope | None:
        if self._error:
            raise self._error
        if not self._following and not self._messages:
            for shared in self._logs:
                self._read(shared, 0)
        with self._room:
            if not self._messages:
                return None
            envelope, size = self._messages.popleft()
            self._bytes -= size
            self._room.notify_all()
        return envelope

    def put_back(self, envelope: _message.Envelope) -> None:
        with self._room:
            self._messages.appendleft((envelope, 0))
        self._wake()

    def close(self) -> None:
        with self._room:
            self._closed = True
            self._room.notify_all()

    def _start(self, shared: Binding) -> None:
        threading.Thread(target=self._follow, args=(shared,), name="waystation-listener", daemon=True).start()

    def _follow(self, shared: Binding) -> None:
        while not self._closed:
            try:
                self._read(shared, _WAIT)
            except WaystationError as error:
                if not error.retriable:
                    self._error = error
                    return self._wake()
                logger.warning("read the exchange %s: %s", shared.exchange, error)
                time.sleep(1)
            if self._messages:
                self._wake()
            with self._room:
                self._room.wait_for(lambda: self._bytes < _MAX_BYTES or self._closed)

    def _read(self, shared: Binding, wait: float) -> None:
        log = self._logs[shared]
        before, entries = log.position, log.read(wait=wait, limit=_PAGE)
        if (missed := log.position - before - len(entries)) > 0:
            cause = "the node had deleted them before this process could read them"
            logger.warning("missed %d messages of the exchange %s: %s", missed, shared.exchange, cause)
        for entry in entries:
            try:
                envelope = _message.decode(entry.content)
            except ValueError as error:
                logger.warning("read the exchange %s: %s", shared.exchange, error)
                continue
            key = envelope["delivery_info"].get("routing_key", "")
            matching = [b.for_listeners() for b in self.bindings if b.exchange == shared.exchange and b.matches(key)]
            if matching and min(matching) == shared:  # deliver only once if the message matches several patterns
                size = len(entry.content) + _OVERHEAD
                with self._room:
                    self._messages.append((envelope, size))
                    self._bytes += size
