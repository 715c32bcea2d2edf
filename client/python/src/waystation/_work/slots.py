"""The slots that call a handler in this process: threads, and asyncio tasks."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import itertools
import sys
import threading
import traceback
from contextvars import copy_context
from time import monotonic

from .outcomes import Verdicts
from .packet import Packet
from .scheduler import Scheduler, Slot

_YIELD_INTERVAL = 0.002  # how often a slot yields, so that handlers that never await do not starve the event loop
_SHOWN_FRAMES = 8
_SHUTDOWN = (asyncio.CancelledError, KeyboardInterrupt, GeneratorExit)  # how a task learns that its loop is ending
_CALLS: dict[object, Slot] = {}  # the tasks that are in a handler; it covers all workers, because they may share a loop


def loop_holder(loop: asyncio.AbstractEventLoop) -> Slot | None:
    """Return the slot whose handler is running on the loop. Any thread may ask.

    Tasks that a handler has started do not count, because they may work for other packets too.
    """
    return _CALLS.get(asyncio.current_task(loop))


def position_of(thread: int) -> str:
    """Describe the innermost calls of a thread. Any thread may ask."""
    frame = sys._current_frames().get(thread)
    calls = itertools.islice(traceback.walk_stack(frame), _SHOWN_FRAMES) if frame else ()
    return ", called from ".join(f"{call.f_code.co_filename}:{line} in {call.f_code.co_name}" for call, line in calls)


class Runner(Slot):
    """The base class of the slots that run a handler in a thread, task or process."""

    ready = True  # whether the slot can take packets
    error: BaseException | None = None  # if set, the worker stops with this error

    def __init__(self, scheduler: Scheduler) -> None:
        super().__init__()
        self.scheduler = scheduler

    def start(self) -> None:
        raise NotImplementedError

    @property
    def alive(self) -> bool:
        raise NotImplementedError

    def interrupt(self) -> None:
        """Try to stop the handler. This is called when its packets are cancelled or the slot is retired."""

    def join(self) -> None:
        """Wait until the retired slot has released its resources, such as a child process."""


class ThreadSlot(Runner):
    """Runs the handler in a thread. A thread cannot be killed, so at the time limit it is abandoned and replaced."""

    def __init__(self, scheduler: Scheduler) -> None:
        super().__init__(scheduler)
        self._wakeup = threading.Event()
        self._thread = threading.Thread(
            target=copy_context().run, args=[self._run], name="waystation-handler", daemon=True
        )

    def start(self) -> None:
        self._thread.start()

    @property
    def alive(self) -> bool:
        return self._thread.is_alive()

    def wake(self) -> None:
        self._wakeup.set()

    def _run(self) -> None:
        try:
            self._serve()
        except BaseException as error:
            self.error = error

    def _serve(self) -> None:
        advance, verdicts = self.scheduler.advance, None
        while not self.retired:
            if packets := advance(self, verdicts, monotonic()):
                verdicts = self._call(packets)
                for packet in packets:
                    if packet._output and (stored := packet._output._stored()):
                        stored.result()
            else:
                verdicts = None
                self._idle()

    def _call(self, packets: list[Packet]) -> Verdicts:
        form = self.scheduler.form
        verdicts = form.unpack(packets)
        return form.call(packets) if verdicts is None else verdicts

    def _idle(self) -> None:
        self._wakeup.wait(self.timeout)
        self._wakeup.clear()


class TaskSlot(Runner):
    """Runs the handler in a task on the caller's event loop. Leases are renewed even while that loop is blocked."""

    def __init__(self, scheduler: Scheduler) -> None:
        super().__init__(scheduler)
        self._loop = asyncio.get_running_loop()
        self._thread = threading.get_ident()
        self._wakeup = asyncio.Event()
        self._awaiting = False
        self._interrupted = False

    def start(self) -> None:
        self.task = self._loop.create_task(self._run(), name="waystation-handler")

    @property
    def alive(self) -> bool:
        return not self.task.done()

    def wake(self) -> None:
        if threading.get_ident() == self._thread:
            self._wakeup.set()
            return
        with contextlib.suppress(RuntimeError):  # the loop is closed
            self._loop.call_soon_threadsafe(self._wakeup.set)

    def retire(self) -> None:
        super().retire()
        with contextlib.suppress(RuntimeError):  # the loop is closed
            self._loop.call_soon_threadsafe(self.interrupt)  # a blocked loop runs this before its overdue timers and IO

    def interrupt(self) -> None:
        if self._awaiting and not self._interrupted:
            self._interrupted = True
            self.task.cancel()

    async def _run(self) -> None:
        try:
            await self._serve()
        except _SHUTDOWN:
            with self.scheduler.lock:
                self.scheduler.abandon(self, None, monotonic())
            raise
        except BaseException as error:
            self.error = error

    async def _serve(self) -> None:
        advance, form, verdicts = self.scheduler.advance, self.scheduler.form, None
        yield_at = 0.0
        while not self.retired:
            if not (packets := advance(self, verdicts, now := monotonic())):
                verdicts = None
                await self._idle()
                continue
            self.parked = []
            if now >= yield_at:
                await asyncio.sleep(0)
                yield_at = monotonic() + _YIELD_INTERVAL
            if (verdicts := form.unpack(packets)) is None:
                # Each call runs in a new task, so that ContextVars and other task state do not leak into the next call.
                verdicts = await self._loop.create_task(self._traced_call(), name="waystation-call")
            for packet in packets:
                if packet._output and (stored := packet._output._stored()):
                    await asyncio.wrap_future(stored)

    async def _traced_call(self) -> Verdicts | None:
        # Other tasks have run since the packets were taken. They may have blocked the loop until a lease was lost.
        if not (packets := self.scheduler.confirm(self, monotonic())):
            return None
        if (spans := self.scheduler.form.spans) is None:
            verdicts = await self._call(packets)
        else:
            with spans.process(packets) as verdicts:
                verdicts += await self._call(packets)
        if verdicts and not any(packet._output for packet in packets):  # output is stored before the settlement
            self.parked = verdicts
        return verdicts

    async def _call(self, packets: list[Packet]) -> Verdicts:
        form, task = self.scheduler.form, asyncio.current_task(self._loop)
        self._awaiting, _CALLS[task] = True, self
        try:
            value = form.handler(form.argument(packets))
            if inspect.isawaitable(value):
                value = await value
        except asyncio.CancelledError as error:
            if self.task.cancelling() > self._interrupted:
                raise
            return form.fail(packets, error) if self._interrupted else form.raised(packets, error)
        except _SHUTDOWN:
            raise
        except BaseException as error:  # includes SystemExit, and the panics of libraries that are written in Rust
            return form.raised(packets, error)
        finally:
            del _CALLS[task]
            self._awaiting = False
            if self._interrupted:
                for packet in packets:
                    packet._heeded = True  # the handler may have caught the CancelledError
                self._interrupted = False
                self.task.uncancel()
        return form.returned(packets, value)

    async def _idle(self) -> None:
        timer = None if self.timeout is None else self._loop.call_later(self.timeout, self._wakeup.set)
        await self._wakeup.wait()
        self._wakeup.clear()
        if timer is not None:
            timer.cancel()
