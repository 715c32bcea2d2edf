"""Supports gevent and eventlet. They turn the IO thread into a greenlet that runs in the application's own thread.

Asyncio records one running loop for each real thread. If other greenlets saw the client's loop, Django would refuse
their queries and `asyncio.run` would not start. The loop is therefore recorded only while its own greenlet runs.

A real thread cannot be used, because the IO thread shares locks with callers, and eventlet's locks fail across threads.
"""

from __future__ import annotations

import asyncio
import os
import selectors
import sys
import threading
from collections.abc import Callable
from typing import Any

_Running = tuple[asyncio.AbstractEventLoop | None, asyncio.Task[Any] | None]


def run_loop(loop: asyncio.AbstractEventLoop, selector: selectors.BaseSelector) -> None:
    """Run the loop for ever in the calling thread, which may be a greenlet."""
    if (greenlet := sys.modules.get("greenlet")) and greenlet.getcurrent().parent is not None:
        selector.select = _Switcher(greenlet, selector.select).select  # type: ignore[method-assign]
        loop.call_soon(sys.set_asyncgen_hooks, *sys.get_asyncgen_hooks())
    loop.run_forever()


def can_block() -> bool:
    """Report whether the caller may wait. The hubs of gevent and eventlet may not, and they run signal handlers."""
    gevent, eventlet = sys.modules.get("gevent.hub"), sys.modules.get("eventlet")
    if gevent and isinstance(gevent.getcurrent(), gevent.Hub):
        return False
    return not eventlet or eventlet.getcurrent() is not eventlet.hubs.get_hub().greenlet


class _Switcher:
    """Swaps asyncio's running loop and task whenever control enters or leaves the greenlet that created this object.

    Most switches happen in `select`. A greenlet tracer detects the rest, such as waits for a lock. The tracer is
    removed during `select`, so that it does not slow the application's own switches.
    """

    def __init__(self, greenlet: Any, select: Callable[[float | None], Any]) -> None:
        self._greenlet, self._select = greenlet, select
        self._own, self._pid = greenlet.getcurrent(), os.getpid()
        self._inside, self._saved = True, _exchange((None, None))
        self._untrace = self._trace()

    def select(self, timeout: float | None = None) -> Any:
        self._untrace()
        self._switch(inside=False)
        try:
            return self._select(timeout)
        finally:
            if self._pid != os.getpid():  # in a forked child, block for ever so as not to repeat the parent's work
                threading.Event().wait()
            self._switch(inside=True)
            self._untrace = self._trace()

    def _trace(self) -> Callable[[], object]:
        def tracer(event: str, greenlets: tuple[object, object]) -> None:
            self._switch(inside=greenlets[1] is self._own)
            if previous:
                previous(event, greenlets)

        previous = self._greenlet.settrace(tracer)
        return lambda: self._greenlet.gettrace() is tracer and self._greenlet.settrace(previous)

    def _switch(self, *, inside: bool) -> None:
        if inside != self._inside:
            self._inside, self._saved = inside, _exchange(self._saved)


def _exchange(new: _Running) -> _Running:
    """Set the thread's running loop and task, and return the previous ones."""
    loop = asyncio._get_running_loop()
    task = asyncio.current_task(loop) if loop else None
    if loop and task:
        asyncio._leave_task(loop, task)
    asyncio._set_running_loop(new[0])
    if new[0] and new[1]:
        asyncio._enter_task(new[0], new[1])
    return loop, task
