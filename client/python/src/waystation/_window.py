"""Tracks packets from their publish call until their outcome, and passes them from callers to the IO thread."""

from __future__ import annotations

import asyncio
import contextlib
import copy
import hashlib
import logging
import math
import os
import re
import threading
import unicodedata
from collections import OrderedDict
from collections.abc import Callable, Generator
from contextvars import copy_context
from typing import Any

from . import _runtime
from ._duration import Duration, to_seconds
from ._errors import ClosedError, UnsentError, WaystationError
from ._lane import Ended, Entry
from ._packet import Receipt
from ._runtime import acquire, check_may_block

_log = logging.getLogger("waystation")

_MAX_FAILURES = 10_000
_UPLOAD_CHECK = 0.25  # seconds

Admission = asyncio.Future[None]  # this future belongs to the IO thread's loop
Failure = tuple[str, str, WaystationError]  # a packet's repository, id and error


class Pending(Entry):
    """A packet that waits for its receipt. To get the receipt, call `result`, or await this object in any event loop.

    It is lighter than a concurrent.futures.Future, whose lock and condition would cost more than the rest of a publish.
    """

    __slots__ = ("_callbacks", "_outcome", "_seen", "_timer", "_unordered", "_window", "id", "repo")
    _traced = False  # if true, the first callback ends the packet's tracing span

    def __init__(self, window: Window, repo: str, id: str, data: bytes, unordered: bool) -> None:
        self.repo, self.id = repo, id
        self._window, self._data, self._unordered = window, data, unordered
        self._sequence = self._doubts = 0
        self._timer = False
        self._withdrawn = self._seen = False  # _seen: the program knows the outcome, so `flush` need not report it
        self._batch, self._lane = (), None
        self._outcome: Any = None  # the node's PublishResult, or a WaystationError
        self._callbacks: tuple[Callable[[Pending], object], ...] = ()

    def done(self) -> bool:
        return self._outcome is not None

    def result(self, timeout: Duration | None = None) -> Receipt:
        """Block until the packet has its receipt, or raise its error. A TimeoutError does not stop the sending."""
        if error := self.exception(timeout):
            raise error
        r, repo = self._outcome.receipt, self.repo
        id = r.packet_id or self.id
        if self._unordered and not re.search(r".~unordered-[0-9a-f]{32}\Z", repo):  # do not add a second suffix
            repo = f"{unicodedata.normalize('NFC', repo)}~unordered-{hashlib.sha256(id.encode()).hexdigest()[:32]}"
        return Receipt(repo, id, r.sequence, r.duplicate, r.content_differs, r.dead_group, r.dead_sequence, r.withdrawn)

    def exception(self, timeout: Duration | None = None) -> WaystationError | None:
        """Block until the packet is stored or has failed. Return its error, or None if it was stored."""
        if self._outcome is None and not self._wait(timeout := to_seconds(timeout)):
            cause = f": {error}" if (error := self._last_error()) else ""
            raise TimeoutError(f"no receipt for a packet of {self.repo} within {timeout:g} s{cause}")
        self._seen = True
        # Return a copy, because several packets share one error, and raising an error changes its traceback.
        return copy.copy(self._outcome) if isinstance(self._outcome, WaystationError) else None

    def add_done_callback(self, callback: Callable[[Pending], object]) -> None:
        """Call `callback` with this object once it is done.

        The callback must not block, because it runs on the client's IO thread unless the packet is already done.
        """
        self._seen = True
        context = copy_context()
        if not self._subscribe(lambda done: context.run(callback, done)):
            callback(self)

    def __await__(self) -> Generator[Any, None, Receipt]:
        if self._outcome is None:
            yield from self._wait_async(None).__await__()
        return self.result()

    def _subscribe(self, callback: Callable[[Pending], object]) -> bool:
        if self._outcome is not None:
            return False
        if self._window.runtime.pid != os.getpid():
            raise ClosedError("the packet was published before a fork: only the parent process gets its receipt")
        with self._window.lock:
            if self._outcome is None:
                self._callbacks += (callback,)
                return True
        return False

    def _last_error(self) -> WaystationError | None:
        lane = self._lane  # the IO thread may clear it
        return lane.last_error if lane else None

    def _wait_for_upload(self, seconds: float) -> bool:
        """Like `_wait`, but give up once a node has refused the packet for lack of room."""
        for _ in range(math.ceil(seconds / _UPLOAD_CHECK)):
            if (error := self._last_error()) and error.code == "RESOURCE_EXHAUSTED":
                break
            if self._wait(min(seconds, _UPLOAD_CHECK)):
                return True
        return False

    def _wait(self, timeout: float | None) -> bool:
        check_may_block()
        done = threading.Lock()
        done.acquire()
        return not self._subscribe(lambda _: done.release()) or acquire(done, timeout)

    async def _wait_async(self, timeout: float | None) -> bool:
        loop = asyncio.get_running_loop()
        done = loop.create_future()

        def wake() -> None:
            if not done.done():
                done.set_result(None)

        def notify(_: Pending) -> None:
            with contextlib.suppress(RuntimeError):  # the loop has been closed
                loop.call_soon_threadsafe(wake)

        if self._subscribe(notify):
            timer = None if timeout is None else loop.call_later(timeout, wake)
            try:
                await done
            finally:
                if timer:
                    timer.cancel()
        return self.done()

    def _run_callbacks(self) -> None:
        callbacks, self._callbacks = self._callbacks, ()
        for callback in callbacks:
            try:
                callback(self)
            except BaseException:  # even SystemExit must not end the IO thread
                _log.exception("the callback of a packet of %s failed", self.repo)


def unsent_error(failures: list[Failure], count: int) -> UnsentError:
    lines = [f"\n  {repo}{f' (id {id})' if id else ''}: {error}" for repo, id, error in failures[:10]]
    more = f"\n  and {count - len(lines)} more" if count > len(lines) else ""
    unsent = UnsentError(f"{count} packet{'s have' if count > 1 else ' has'} no receipt:{''.join(lines)}{more}")
    unsent.count, unsent.failures = count, failures
    return unsent


class Window:
    """Limits the number and total size of unfinished packets. Further packets wait, and are admitted in call order.

    Any thread may call `admit`. The other methods and the `wake` callback run on the IO thread. `wake` is called when
    new packets were admitted. `on_exit` is called if the program exits with unsent packets or unreported failures.
    """

    def __init__(self, packets: int, size: int, wake: Callable[[], None], on_exit: Callable[[], None]) -> None:
        self.runtime = _runtime.current()
        self.lock = threading.RLock()  # reentrant, because a signal handler may publish
        self.closed = False
        self.max_packets, self.max_size = packets, size
        self._wake, self._on_exit, self._hooked = wake, on_exit, False
        self._inside: dict[Pending, None] = {}
        self._size = 0
        self._new: list[Pending] = []
        self._outside: OrderedDict[Pending, Admission] = OrderedDict()
        self._failed: list[Pending] = []
        self._failed_beyond = 0

    def admit(self, packet: Pending) -> Admission | None:
        """Queue a packet. If the window is full, return a future that resolves when the packet is admitted or ends."""
        with self.lock:
            if self.closed:
                raise ClosedError("the client is closed")
            if self._outside or not self._enter(packet):
                admission = self._outside[packet] = self.runtime.loop.create_future()
                return admission
        return None

    def adopt(self, packets: list[Pending]) -> None:
        """Count packets as unconfirmed, even beyond the limits. They must already be in their repositories' queues."""
        with self.lock:
            self._inside.update(dict.fromkeys(packets))
            self._size += sum(len(packet._data) for packet in packets)

    def take(self) -> list[Pending]:
        with self.lock:
            new, self._new = self._new, []
        return new

    def unfinished(self) -> list[Pending]:
        with self.lock:
            return [packet for packet in (*self._inside, *self._outside) if packet._outcome is None]

    def is_outside(self, packet: Pending) -> bool:
        return packet in self._outside

    def finish(self, ended: list[Ended], *, release: bool = True) -> None:
        """Set the outcome of each unfinished packet. If `release` is true, also free its room for waiting packets."""
        admitted = []
        with self.lock:
            for packet, outcome in ended:
                if packet._outcome is None:
                    packet._outcome = outcome
                    if not packet._seen and isinstance(outcome, WaystationError):
                        self._note_failure(packet)
                if release:
                    if packet in self._inside:
                        del self._inside[packet]
                        self._size -= len(packet._data)
                    elif packet in self._outside:
                        admitted.append(self._outside.pop(packet))
                    packet._data, packet._lane, packet._batch = b"", None, ()
            while self._outside and self._enter(next(iter(self._outside))):
                admitted.append(self._outside.popitem(last=False)[1])
        for packet, _ in ended:
            if packet._callbacks:
                packet._run_callbacks()
        for admission in admitted:
            admission.set_result(None)
        self._unhook_if_idle()

    def take_failures(self) -> UnsentError | None:
        """Return an error for the failures that the program has not seen. Each failure is reported only once."""
        failures = [(p.repo, p.id, p._outcome) for p in self._failed if not p._seen]
        count, self._failed, self._failed_beyond = len(failures) + self._failed_beyond, [], 0
        self._unhook_if_idle()
        return unsent_error(failures, count) if count else None

    def _enter(self, packet: Pending) -> bool:
        size = self._size + len(packet._data)
        if self._inside and (len(self._inside) >= self.max_packets or size > self.max_size):
            return False
        # Wake the IO thread before adding the packet. Otherwise Ctrl-C between the steps would leave it unsent.
        if not self._new:
            self.runtime.loop.call_soon_threadsafe(self._wake)
        if not self._hooked:
            self.runtime.exit_hooks.append(self._on_exit)
            self._hooked = True
        self._inside[packet], self._size = None, size
        self._new.append(packet)
        return True

    def _note_failure(self, packet: Pending) -> None:
        awaited = len(packet._callbacks) > packet._traced
        if not self._failed and not awaited and not packet._withdrawn:  # warn, as the program may never call `flush`
            _log.warning("a packet of %s has failed; flush() reports all failures: %s", packet.repo, packet._outcome)
        if len(self._failed) >= _MAX_FAILURES and self._failed[0]._seen:
            self._failed = [p for p in self._failed if not p._seen]
        if len(self._failed) < _MAX_FAILURES:
            self._failed.append(packet)
        else:
            self._failed_beyond += 1

    def _unhook_if_idle(self) -> None:
        """Remove the exit hook of an idle client, so that the client can be garbage-collected."""
        with self.lock:
            if self._hooked and not self._inside and not self._failed:
                self._hooked = False
                with contextlib.suppress(ValueError):  # the program is exiting
                    self.runtime.exit_hooks.remove(self._on_exit)
