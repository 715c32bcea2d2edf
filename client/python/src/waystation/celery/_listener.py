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

LIFETIME = 60.0
"""A listener that is this many seconds behind misses messages."""

_PAGE = 256
_WAIT = 5.0

logger = logging.getLogger("waystation.celery")


def log_of(link: Link, shared: Binding) -> Log:
    return Log(link, "celery/exchange/" + quote(shared.exchange, safe="") + (shared.key and "/" + quote(shared.key)))


class Listener:
    """Receives messages sent after the queue was bound. It reads a new page only when the previous one is consumed."""

    def __init__(self, link: Link, wake: Callable[[], None]) -> None:
        self._link, self._wake = link, wake
        self.bindings: set[Binding] = set()
        self._logs: dict[Binding, Log] = {}
        self._messages: deque[_message.Envelope] = deque()
        self._taken = threading.Event()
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
        if self._messages:
            return self._messages.popleft()
        self._taken.set()
        return None

    def put_back(self, envelope: _message.Envelope) -> None:
        self._messages.appendleft(envelope)
        self._wake()

    def close(self) -> None:
        self._closed = True
        self._taken.set()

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
            while self._messages and not self._closed:
                self._taken.clear()
                self._wake()
                self._taken.wait(_WAIT)

    def _read(self, shared: Binding, wait: float) -> None:
        for entry in self._logs[shared].read(wait=wait, limit=_PAGE):
            try:
                envelope = _message.decode(entry.content)
            except ValueError as error:
                logger.warning("read the exchange %s: %s", shared.exchange, error)
                continue
            key = envelope["delivery_info"].get("routing_key", "")
            matching = [b.for_listeners() for b in self.bindings if b.exchange == shared.exchange and b.matches(key)]
            if matching and min(matching) == shared:  # deliver only once if the message matches several patterns
                self._messages.append(envelope)
