"""Decides for how long a request is retried while the cluster does not accept it.

A sender gets an error soon, because the sender can report the error to its user. It makes one short try, and Celery's
retry policy decides how many more follow. Running tasks and Celery beat wait until the cluster is back. If they got an
error instead, Celery would drop the next step of a chain, a retry, a result or a scheduled task.
"""

from __future__ import annotations

import contextlib
import logging
import time
from collections.abc import Callable, Iterator
from contextvars import ContextVar
from typing import Any, TypeVar

from celery import signals
from celery._state import get_current_worker_task
from celery.exceptions import SoftTimeLimitExceeded

from .._duration import to_seconds
from .._errors import InvalidArgumentError, WaystationError
from . import _worker

T = TypeVar("T")

TIMEOUT = 30.0
"""How long a request is repeated by default, in seconds. That outlasts an election."""

SENDER_TIMEOUT = 5.0
"""How long a sender's try lasts by default. That outlasts an election, and Celery's four tries fit into TIMEOUT."""

TIMEOUT_OPTIONS = ("socket_timeout", "socket_connect_timeout", "read_timeout", "write_timeout")
"""The transport options of Redis and RabbitMQ that limit a request."""

PAUSE = 0.5
"""The seconds between two rounds of a caller that waits."""

_STALLED_AFTER = 1.0
_NO_ROOM_REMEDY = "This process runs no task while it waits. If all processes wait, raise the limit or purge a queue"

_timeout = ContextVar("waystation_timeout", default=TIMEOUT)
_waits = ContextVar[bool | None]("waystation_waits", default=None)
_sends = ContextVar("waystation_sends", default=False)

logger = logging.getLogger("waystation.celery")


@contextlib.contextmanager
def policy(timeout: float | None = None, *, wait: bool | None = None) -> Iterator[None]:
    """In a `with` block, set the request timeout and whether to wait until an outage ends. None keeps a setting."""
    outer_timeout = _timeout.set(timeout or _timeout.get())
    outer_waits = _waits.set(_waits.get() if wait is None else wait)
    try:
        yield
    finally:
        _timeout.reset(outer_timeout)
        _waits.reset(outer_waits)


@contextlib.contextmanager
def one_try(timeout: float | None) -> Iterator[None]:
    """In a `with` block, make one try of those that Celery's retry policy allows. `timeout` is the user's, if any."""
    # A worker's main process has no user to report to, so it keeps the longer default.
    is_sender = not (_worker.is_ready() or must_wait())
    outer = _sends.set(is_sender)
    try:
        with policy(timeout or (SENDER_TIMEOUT if is_sender else None)):
            yield
    finally:
        _sends.reset(outer)


def fails_fast() -> bool:
    """Report whether the request should fail at once if no node accepts connections."""
    return _sends.get()


def shortest(*timeouts: Any) -> float | None:
    """Return the shortest of the timeouts that are set."""
    try:
        return min((float(to_seconds(timeout)) for timeout in timeouts if timeout), default=None)
    except (TypeError, ValueError) as error:
        raise InvalidArgumentError(f"{error}: give a number of seconds", field="timeout") from None


def must_wait() -> bool:
    """Report whether the caller must wait through an outage, because a failed request would lose work."""
    if (waits := _waits.get()) is False:
        return False
    return _is_in_task() or bool(waits and not _worker.is_stopping())


def is_in_worker() -> bool:
    """Report whether the caller is a running task, or a worker's main process."""
    return _is_in_task() or _worker.is_ready()


def _is_in_task() -> bool:
    task = get_current_worker_task()
    return bool(task and not task.request.is_eager)


def is_disk_limit(error: WaystationError) -> bool:
    """Report whether the namespace's disk limit has caused an error.

    Only the message names the limit. The class is OutcomeUnknownError if the timeout has interrupted a resend.
    """
    return error.retriable and "--disk-bytes" in error.message


def are_disks_full(error: WaystationError) -> bool:
    """Report whether the nodes' disk reserve has caused an error."""
    return error.retriable and "--disk-reserve" in error.message


def request(attempt: Callable[[float], T]) -> T:
    """Make a request that is safe to repeat. The function gets the number of seconds for which it should try."""
    began, pause = time.monotonic(), 0.0
    while must_wait():
        try:
            if pause:
                time.sleep(pause)
            return attempt(TIMEOUT if pause else _timeout.get())
        except WaystationError as error:
            if not error.retriable:
                raise
            remedy = f". {_NO_ROOM_REMEDY}" if is_disk_limit(error) and is_in_worker() else ""
            logger.warning("waiting for the cluster for %.0f s now: %s%s", time.monotonic() - began, error, remedy)
            pause = max(error.retry_after, PAUSE)
        except SoftTimeLimitExceeded:
            if time.monotonic() - began < _STALLED_AFTER:
                raise
            logger.warning("the soft time limit is ignored, because the task is waiting for the cluster")
    return attempt(_timeout.get())


def _on_beat_init(**_: Any) -> None:
    _waits.set(True)


signals.beat_init.connect(_on_beat_init)
