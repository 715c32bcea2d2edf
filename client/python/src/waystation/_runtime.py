"""The thread on which all clients of a process do their network IO.

The thread runs a private event loop. Synchronous callers block on the loop's futures, and asyncio callers await these
futures from any loop. So each protocol is implemented only once, no socket belongs to a caller's loop, and a blocked
caller delays no IO.

A child of `fork` inherits the loop's objects but not its thread. The child closes its copies of the sockets, never uses
the other objects, and starts its own runtime. State that is bound to the loop is kept in a `PerProcess`.
"""

from __future__ import annotations

import asyncio
import atexit
import concurrent.futures
import contextlib
import math
import os
import selectors
import socket
import sys
import threading
import time
import weakref
from collections.abc import Callable, Coroutine
from typing import Any, Generic, TypeVar

from ._green import run_loop

T = TypeVar("T")

_SIGNAL_INTERVAL = 0.5


class Runtime:
    """The IO thread of one process."""

    def __init__(self) -> None:
        self.pid = os.getpid()
        self.lock = threading.RLock()
        self.sockets: weakref.WeakSet[socket.socket] = weakref.WeakSet()
        self.exit_hooks: list[Callable[[], None]] = []
        self._tasks: set[asyncio.Task[Any]] = set()
        # Avoid epoll: a forked child would share the epoll set, and could unregister the parent's sockets.
        selector = getattr(selectors, "PollSelector", selectors.SelectSelector)()
        self.loop = asyncio.SelectorEventLoop(selector)
        self.thread = threading.Thread(target=run_loop, args=(self.loop, selector), name="waystation-io", daemon=True)
        self.thread.start()
        # Children of multiprocessing exit without running atexit. Another thread may still be importing the module.
        if finalize := getattr(sys.modules.get("multiprocessing.util"), "Finalize", None):
            finalize(None, self._exit, exitpriority=100)

    def spawn(self, coroutine: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        """Start a task from the IO thread, and keep a reference so that the task is not garbage-collected."""
        task = self.loop.create_task(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    def _exit(self) -> None:
        while self.pid == os.getpid() and self.exit_hooks:
            self.exit_hooks.pop()()


_current: Runtime | None = None
_starting = threading.Lock()
# Keeps objects inherited from the parent process alive, because their finalizers would use the parent's loop.
_inherited: list[object] = []


def current() -> Runtime:
    """Return the runtime of this process, and start it if necessary."""
    global _current
    if _current is not None and _current.pid != os.getpid():  # some servers fork without running Python's hooks
        _after_fork()
    if _current is None:
        with _starting:
            _current = _current or Runtime()
    return _current


def _after_fork() -> None:
    global _current, _starting
    parent, _current, _starting = _current, None, threading.Lock()
    if parent is not None:
        _inherited.append(parent)
        for inherited in list(parent.sockets):  # open copies would keep the parent's connections alive after it exits
            with contextlib.suppress(OSError):
                inherited.close()


# atexit runs hooks in reverse order, so this early hook runs after the application's hooks, which may publish.
atexit.register(lambda: _current._exit() if _current else None)
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)


class PerProcess(Generic[T]):
    """A value that is created separately in each process, on first use."""

    def __init__(self, make: Callable[[], T]) -> None:
        self._make = make
        self._made: tuple[Runtime, T] | None = None

    def get(self) -> T:
        made = self._made
        if made is None or made[0] is not _current or made[0].pid != os.getpid():
            runtime = current()
            with runtime.lock:
                made = self._made
                if made is None or made[0] is not runtime:
                    if made is not None:
                        _inherited.append(made)
                    made = self._made = (runtime, self._make())
        return made[1]

    def peek(self) -> T | None:
        """Return the value if this process has already created it, and otherwise return None."""
        made = self._made
        return made[1] if made is not None and made[0].pid == os.getpid() else None


def submit(coroutine: Coroutine[Any, Any, T]) -> concurrent.futures.Future[T]:
    """Start a coroutine on the IO thread, from any thread."""
    runtime = current()

    async def anchored() -> T:
        return await runtime.spawn(coroutine)

    return asyncio.run_coroutine_threadsafe(anchored(), runtime.loop)


class Job(Generic[T]):
    """Runs a coroutine on the IO thread. It is safe even if Ctrl-C interrupts the waiting caller at any point.

    A concurrent.futures.Future is unsafe here: Ctrl-C can leave its lock held, which would block the IO thread.
    """

    _task: asyncio.Task[T]

    def __init__(self, coroutine: Coroutine[Any, Any, T]) -> None:
        self._runtime = current()
        self._done = threading.Lock()
        self._done.acquire()
        self._runtime.loop.call_soon_threadsafe(self._start, coroutine)

    def _start(self, coroutine: Coroutine[Any, Any, T]) -> None:
        self._task = self._runtime.spawn(coroutine)
        self._task.add_done_callback(lambda _: self._done.release())

    def wait(self) -> None:
        acquire(self._done, None)
        self._done.release()

    async def wait_async(self) -> None:
        async def wait() -> None:
            await asyncio.wait([self._task])

        await run_async(wait())

    def result(self) -> T:
        """Return the value, or raise the error. Call it only after waiting."""
        return self._task.result()

    def cancel(self) -> None:
        self._runtime.loop.call_soon_threadsafe(lambda: self._task.cancel())


def acquire(lock: threading.Lock, timeout: float | None) -> bool:
    """Acquire a lock. Wait in short steps, because a signal that arrives just before a wait does not interrupt it."""
    deadline = math.inf if timeout is None else time.monotonic() + timeout
    while not lock.acquire(timeout=min(max(deadline - time.monotonic(), 0), _SIGNAL_INTERVAL)):
        if time.monotonic() >= deadline:
            return False
    return True


def run(coroutine: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine on the IO thread and block until it ends. Ctrl-C cancels it."""
    try:
        check_may_block()
    except RuntimeError:
        coroutine.close()
        raise
    job = Job(coroutine)
    try:
        job.wait()
    except BaseException:
        job.cancel()
        raise
    return job.result()


async def run_async(coroutine: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine on the IO thread and await it from another loop. Cancelling the caller cancels it."""
    return await asyncio.wrap_future(submit(coroutine))


def is_io_thread() -> bool:
    return threading.current_thread() is current().thread


def check_may_block() -> None:
    if is_io_thread():
        raise RuntimeError("a callback of the client must not wait for the client: pass the work to another thread")
