"""One call of `work`: it starts the handlers' threads, tasks or processes, replaces stuck ones, and waits."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import inspect
import math
import threading
from collections.abc import Callable, Iterator
from time import monotonic, sleep
from typing import TYPE_CHECKING, Any

from .. import _runtime
from .._duration import Duration, to_seconds
from .._errors import InvalidArgumentError
from .._packet import random_name
from . import signals
from .calls import Across, Batch, Single
from .durations import check_seconds
from .options import StreamOptions, WorkOptions, check_count, check_work_options
from .scheduler import Scheduler
from .slots import Runner, TaskSlot, ThreadSlot, loop_holder, position_of
from .stream import WorkStream

if TYPE_CHECKING:
    from .._base import BaseClient

_POLL_INTERVAL = 0.05
_REPEATED_SIGNAL = 0.5  # a second signal within this time counts as a duplicate, such as from a wrapper script
_DEFAULT_BATCH = 32
_MAX_ACROSS = 4096
_DECLARED = ("lease", "existing_group", "repos", "kinds", "variant", "name", "version", "weight", "metadata")


def batch_form(handler: Callable[[Any], object], options: WorkOptions) -> Batch:
    return Batch(handler, options.get("max_batch") or _DEFAULT_BATCH)


def across_form(handler: Callable[[Any], object], size: int, wait: Duration) -> Across:
    check_count("size", size, 1, _MAX_ACROSS)
    return Across(handler, size, check_seconds("wait", wait, 0, 86_400))


class Worker:
    def __init__(self, client: BaseClient, group: str, form: Single, options: WorkOptions) -> None:
        check_work_options(options)
        if not callable(form.handler):
            raise InvalidArgumentError(f"{form.handler!r} is not a function", field="handler")
        self._options = options
        declared = _stream_options(group, form, options)
        if client._tracing is not None:
            declared.name = declared.name or random_name()
            form.spans = client._tracing.worker(group, declared.name)
        self._scheduler = Scheduler(declared, form, options)
        self._stream = WorkStream(client, self._scheduler, options.get("on_settled"))
        self._stream.verifies = options.get("verify_checksums") is not False
        self._slot_type: Callable[[Scheduler], Runner] = ThreadSlot
        self._slots: list[Runner] = []
        self._retired: list[Runner] = []
        self._streaming = False
        self._stopping_since = math.inf
        self._error: BaseException | None = None

    def run(self) -> None:
        """Run handlers in threads or processes, and block until the worker stops."""
        _runtime.check_may_block()
        self._refuse_coroutines("use AsyncClient")
        if not self._use_processes() and (warm_up := self._options.get("warm_up")):
            warm_up()
        with self._running(self._raise_after_drain):
            try:
                while self._supervise():
                    if self._streaming and not self._stream.finished.done():
                        concurrent.futures.wait([self._stream.finished], _POLL_INTERVAL)
                    else:
                        sleep(_POLL_INTERVAL / 10)
            except BaseException:  # raised by one of the application's signal handlers
                self._end_now()
                if self._streaming:
                    concurrent.futures.wait([self._stream.finished])
                raise
        self._join()

    async def run_async(self) -> None:
        """Run handlers in tasks or processes. The first cancellation starts a drain, and the second aborts it."""
        if self._use_processes():
            self._refuse_coroutines("with processes, pass a plain function")
        else:
            loop, thread = asyncio.get_running_loop(), threading.get_ident()
            self._scheduler.read_loop_position = lambda: position_of(thread)
            self._slot_type, self._scheduler.read_loop_holder = TaskSlot, lambda: loop_holder(loop)
            if (warm_up := self._options.get("warm_up")) and inspect.isawaitable(warming := warm_up()):
                await warming
        with self._running():
            while self._supervise():
                with self._scheduler.lock:
                    self._scheduler.note_loop()
                try:
                    await asyncio.sleep(_POLL_INTERVAL)
                except asyncio.CancelledError as error:
                    if isinstance(self._error, asyncio.CancelledError):
                        self._end_now()
                    self._error, self._scheduler.draining = error, True
        if tasks := [slot.task for slot in self._retired if isinstance(slot, TaskSlot)]:
            await asyncio.wait(tasks, timeout=1.0)  # let cancelled handlers run their `finally` blocks
            self._join()
        else:
            await asyncio.to_thread(self._join)

    def _refuse_coroutines(self, remedy: str) -> None:
        for name, function in ("handler", self._scheduler.form.handler), ("warm_up", self._options.get("warm_up")):
            if inspect.iscoroutinefunction(function):
                raise InvalidArgumentError(f"is an async function: {remedy}", field=name)

    def _use_processes(self) -> bool:
        if processes := self._options.get("processes"):
            from .processes import ProcessSlot  # multiprocessing is slow to import

            method = processes if isinstance(processes, str) else None
            self._slot_type = lambda scheduler: ProcessSlot(scheduler, method, self._options.get("warm_up"))
        return bool(processes)

    @contextlib.contextmanager
    def _running(self, on_error: Callable[[BaseException], None] | None = None) -> Iterator[None]:
        ignores_signals = self._options.get("handle_signals") is False
        with contextlib.nullcontext() if ignores_signals else signals.listening(self._on_signal, on_error):
            try:
                yield
            finally:
                self._scheduler.draining = True
                for slot in self._slots:
                    with self._scheduler.lock:
                        self._scheduler.abandon(slot, None, monotonic())
                    self._dismiss(slot)

    def _on_signal(self) -> bool:
        """A first signal stops gracefully, a later one at once. Return False if the signal should end the process."""
        self._scheduler.draining = self._scheduler.signalled = True
        self._stopping_since = min(self._stopping_since, monotonic())
        if monotonic() - self._stopping_since < _REPEATED_SIGNAL:
            return True
        self._end_now()
        return not (self._streaming and self._stream.finished.done())

    def _raise_after_drain(self, error: BaseException) -> None:
        self._error = self._error or error

    def _end_now(self) -> None:
        """Release the running packets, and wait only briefly for the node."""
        self._scheduler.draining, self._scheduler.drain_timeout, self._stream.settle_timeout = True, 0.0, 1.0

    def _supervise(self) -> bool:
        """Supervise the slots and the stream. Return False once the worker has ended."""
        scheduler = self._scheduler
        for slot in self._slots.copy():
            if slot.error is not None:
                self._error, scheduler.draining = self._error or slot.error, True
                with scheduler.lock:
                    scheduler.abandon(slot, None, monotonic())
            if slot.retired:
                self._slots.remove(slot)
                self._dismiss(slot)
            elif (packets := slot.packets) and all(packet._cancelled for packet in packets):
                slot.interrupt()
        if scheduler.stop is not None and scheduler.stop.is_set():
            scheduler.draining = True
        while len(self._slots) < scheduler.concurrency and not scheduler.draining:
            slot = self._slot_type(scheduler)
            slot.start()
            self._slots.append(slot)
        if self._streaming:
            if not self._stream.finished.done():
                return True
            # If the node has refused the worker, wait up to the drain timeout for the cancelled handlers to return.
            self._stopping_since = min(self._stopping_since, monotonic())
            return scheduler.running > 0 and monotonic() - self._stopping_since < scheduler.drain_timeout
        if not scheduler.draining and all(slot.ready for slot in self._slots):
            self._stream.start()
            self._streaming = True
        return self._streaming or not scheduler.draining

    def _dismiss(self, slot: Runner) -> None:
        slot.interrupt()
        slot.wake()
        self._retired = [*(other for other in self._retired if other.alive), slot]

    def _join(self) -> None:
        for slot in self._retired:
            slot.join()
        if self._error is not None:
            raise self._error
        if self._streaming:
            self._stream.finished.result()


def _stream_options(group: str, form: Single, options: WorkOptions) -> StreamOptions:
    concurrency, max_batch = options.get("concurrency") or 1, options.get("max_batch") or 0
    large = not max_batch and not isinstance(form, Batch)
    if isinstance(form, Batch):
        # `work_across` defaults to one packet per lease, because its batches need many different repositories.
        max_batch = max_batch or (1 if isinstance(form, Across) else form.size)
    elif not max_batch and (credit := options.get("credit")):
        max_batch = max(credit // concurrency, 1)  # divide the credit, so that each handler can get a repository
    declared: dict[str, Any] = {name: to_seconds(value) for name in _DECLARED if (value := options.get(name))}
    declared["carries_state"] = True
    stall = to_seconds(options.get("time_limit", 3600.0) or math.inf)
    return StreamOptions(
        group, max_batch=max_batch, large_leases=large, concurrency=concurrency * form.size, stall=stall, **declared
    )
