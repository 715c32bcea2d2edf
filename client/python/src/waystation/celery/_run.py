"""Records how far a worker got with a task. Celery's acknowledgement or rejection does not say that.

Celery sends the same rejection for a task that asks to be requeued and for a task whose process has died. Without
`acks_late`, it acknowledges a task at its start, and tells the broker nothing if a cold shutdown cancels the task.
"""

from __future__ import annotations

import contextlib
import functools
import weakref
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from celery.exceptions import TimeLimitExceeded
from kombu.utils.encoding import safe_repr

from . import _worker

_KILLED_GREENLET = (False, None, None)  # gevent and eventlet report a cancelled task as a success with this outcome


@dataclass
class Run:
    """One delivery of a task to a worker. For other consumers, the fields keep their defaults."""

    task_id: str = ""
    waiting: bool = False
    """The worker has received the task, but no process, thread or greenlet has it yet."""
    withdrawn: bool = False
    """The task was still waiting at a shutdown, and has returned to its queue."""
    cancelled: bool = False
    """Celery has cancelled the task, and has no outcome of it."""
    crash: str | None = None
    """Why the task ended without an outcome, although it was not cancelled."""
    overran: bool = False
    """The hard time limit has ended an acks_late task that had met an outage. Such a task runs again."""
    in_slot: bool = False
    """A thread or greenlet is executing the task."""
    _job: Callable[[], Any] = lambda: None
    _met_outage: bool = False
    _request: Callable[[], Any] = lambda: None  # not looked up by its id, which a retry or a replacement shares

    def is_running(self) -> bool:
        return _worker.is_running(self._request())

    def occupies_pool(self) -> bool:
        """Report whether the task's code may still run. Celery regards a terminated task as ended at the signal."""
        job = self._job()
        return self.in_slot or (job is not None and job.accepted() and not job.ready())

    def watch_job(self, job: Any) -> None:
        """Keep the result of a pool's `on_apply`, if it is a job of the prefork pool."""
        if hasattr(job, "accepted"):
            self._job = weakref.ref(job)

    def note_outage(self) -> None:
        """Record that the task may be waiting for the cluster."""
        if _worker.is_running(request := self._request()) and request.task.acks_late:
            self._met_outage = True

    def watch_request(self, request: Any) -> None:
        """Notice when Celery cancels the request. Celery's own flag is set only after the task looks finished."""
        self.task_id, self._request = request.id, weakref.ref(request)
        method = weakref.WeakMethod(request.cancel)  # a reference cycle would keep the task's arguments in memory

        def cancel(*args: Any, **kwargs: Any) -> None:
            self.cancelled = True
            if original := method():
                # The solo pool cannot kill a task. Its error would be raised inside the task, and count as its outcome.
                with contextlib.suppress(NotImplementedError):
                    original(*args, **kwargs)

        request.cancel = cancel

    def watch_callbacks(self, options: dict[str, Any]) -> None:
        """Notice how the task ends, by replacing the callbacks in the options of a pool's `on_apply`."""
        watchers: dict[str, Callable[..., None]] = {
            "callback": self._on_outcome,
            "error_callback": self._on_error,
            "timeout_callback": self._on_limit,
        }
        for name, watcher in watchers.items():
            if callback := options.get(name):
                options[name] = functools.partial(watcher, callback)

    def _on_outcome(self, callback: Callable[..., None], outcome: Any) -> None:
        if outcome != _KILLED_GREENLET:
            self.cancelled = False
        elif self.cancelled:  # the callback would acknowledge the task
            return
        try:
            callback(outcome)
        except (MemoryError, SystemExit) as error:  # Celery raises these errors of a task again, to stop the worker
            self._note_crash(error)
            raise

    def _on_error(self, callback: Callable[..., None], info: Any) -> None:
        self._note_crash(getattr(info.exception, "exc", info.exception))
        callback(info)

    def _on_limit(self, callback: Callable[..., None], soft: bool, timeout: float) -> None:
        if not soft:
            self._note_crash(TimeLimitExceeded(timeout))
        callback(soft=soft, timeout=timeout)

    def _note_crash(self, error: BaseException) -> None:
        if not self.cancelled:
            self.crash = safe_repr(error)
            if self._met_outage and isinstance(error, TimeLimitExceeded):
                self.overran = True
                _worker.overruns.add(self.task_id)
