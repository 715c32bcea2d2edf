"""Keeps Celery's handlers for shutdown signals out of the client's IO thread.

Under gevent and eventlet that thread is a greenlet, and a handler runs in whichever greenlet the signal interrupts.
The handler of a cold shutdown waits for the client, which the IO thread cannot do. The worker would never exit.
"""

from __future__ import annotations

import _thread
import signal
from collections.abc import Callable
from types import FrameType
from typing import Any

from celery import signals

from .._runtime import is_io_thread


class _Handler:
    def __init__(self, original: Callable[[int, FrameType | None], Any]) -> None:
        self._original = original

    def __call__(self, number: int, frame: FrameType | None) -> None:
        if is_io_thread():
            _thread.start_new_thread(self._run, (number, frame))  # a greenlet; `Thread.start` would wait for it
        else:
            self._run(number, frame)

    def _run(self, number: int, frame: FrameType | None) -> None:
        # A handler installs others for the next signal, and may then wait. This greenlet runs at that wait, or later.
        _thread.start_new_thread(_wrap_handlers, ())
        self._original(number, frame)


def _wrap_handlers() -> None:
    for number in signal.valid_signals():
        handler = signal.getsignal(number)
        if callable(handler) and getattr(handler, "__module__", None) == "celery.apps.worker":
            signal.signal(number, _Handler(handler))


def _on_worker_ready(sender: Any, **_: Any) -> None:
    if sender.pool.is_green:
        _wrap_handlers()


def install() -> None:
    """Wrap the handlers of each worker in this process that has a pool of greenlets."""
    signals.worker_ready.connect(_on_worker_ready)
