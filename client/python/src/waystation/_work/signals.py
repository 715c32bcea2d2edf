"""Handles SIGTERM and Ctrl-C for all workers that run in the main thread.

The program's own signal handler is still called. Workers replace only the default action, which would end the
process in the middle of a packet.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import socket
import threading
from collections.abc import Callable, Iterator
from typing import Any

SIGNALS = (signal.SIGTERM, signal.SIGINT)

_CLEANUP_TIME = 5.0


class _Handler:
    """Notifies the workers of a signal, then calls the previous handler. A program may call it after they stop."""

    def __init__(self, former: Any) -> None:
        self.former = former
        self.listeners: list[Callable[[], bool]] = []
        self.on_error: Callable[[BaseException], None] | None = None
        self.withheld = False  # true if a signal arrived and its default action was suppressed
        self.pid = os.getpid()

    def __call__(self, number: int, frame: object) -> None:
        wanted = [listener() for listener in self.listeners if self.pid == os.getpid()]
        if any(wanted) and _is_default(self.former):
            self.withheld = True
        elif self.former is signal.SIG_DFL:
            signal.signal(number, signal.SIG_DFL)
            signal.raise_signal(number)
        else:
            try:
                self.former(number, frame)
            except BaseException as error:
                if self.on_error is None or not any(wanted):
                    raise
                self.on_error(error)


@contextlib.contextmanager
def listening(listener: Callable[[], bool], on_error: Callable[[BaseException], None] | None = None) -> Iterator[None]:
    """Call `listener` at each signal, and restore the former handlers afterwards. Only the main thread can do that.

    The listener interrupts code that may hold any lock, so it must only set attributes. If all listeners return
    False, the signal has its default action. `on_error` receives exceptions of the program's handler, like SystemExit.
    """
    handlers: dict[int, _Handler] = {}
    for number in SIGNALS if threading.current_thread() is threading.main_thread() else ():
        found = signal.getsignal(number)
        if found not in (None, signal.SIG_IGN):  # None means a handler written in C, which Python cannot restore
            handler = handlers[number] = _installed(number) or _Handler(found)
            handler.listeners.append(listener)
            handler.on_error = on_error
            signal.signal(number, handler)
    try:
        yield
    finally:
        for caught, handler in handlers.items():
            handler.listeners.remove(listener)
            handler.on_error = None
            if not handler.listeners and handler is _installed(caught):
                signal.signal(caught, handler.former)
                if handler.withheld:
                    _repeat_for_server(caught)


def leave_to_parent() -> None:
    """Ignore the stop signals in a handler's process. SIG_IGN is not used, because subprocesses would inherit it."""
    signal.set_wakeup_fd(-1)  # an inherited wakeup fd would report this process's signals to the parent's event loop
    handler = _Handler(signal.SIG_DFL)
    handler.listeners.append(lambda: True)
    for number in SIGNALS:
        signal.signal(number, handler)


def _installed(number: int) -> _Handler | None:
    return found if isinstance(found := signal.getsignal(number), _Handler) else None


def _is_default(handler: Any) -> bool:
    owner = getattr(getattr(handler, "func", None), "__self__", None)  # detects the Ctrl-C handler of asyncio.run
    return handler in (signal.SIG_DFL, signal.default_int_handler) or isinstance(owner, asyncio.Runner)


def _repeat_for_server(number: int) -> None:
    """Raise the stop signal again if the program listens on a port. Otherwise the server would outlive its worker.

    Other programs do not get the signal again, because it could interrupt their cleanup after `work`.
    """

    def repeat() -> None:
        if _accepts_connections():
            signal.raise_signal(number)

    with contextlib.suppress(RuntimeError):  # no loop is running
        if task := asyncio.current_task():
            task.add_done_callback(lambda done: done.get_loop().call_later(_CLEANUP_TIME, repeat))


def _accepts_connections() -> bool:
    for descriptor in map(int, os.listdir("/dev/fd") if os.path.isdir("/dev/fd") else ()):
        with contextlib.suppress(OSError):
            blocking, found = os.get_blocking(descriptor), socket.socket(fileno=descriptor)
            try:
                if found.family != socket.AF_UNIX and found.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN):
                    return True
            finally:
                os.set_blocking(found.detach(), blocking)  # restore the mode, which socket() may have changed
    return False


def _after_fork() -> None:
    for number in SIGNALS:
        if handler := _installed(number):
            signal.signal(number, handler.former)


if hasattr(os, "register_at_fork"):  # a handler's own child processes must still end on SIGTERM
    os.register_at_fork(after_in_child=_after_fork)
