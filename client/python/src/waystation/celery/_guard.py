"""Keeps a worker from starting a prefetched task whose lease is lost or in doubt.

Celery has no hook that can refuse a task without recording an outcome for it. So the guard wraps the method `on_apply`
of the worker's pool. It checks the lease as late as the pool allows:

- Every pool gets a task through `on_apply`, and the solo pool starts it at once.
- The pools for threads and greenlets make the task wait for a free slot. The slot checks again.
- The prefork pool can keep a task in a buffer until a process is free, for example with --max-tasks-per-child. The
  event loop checks that buffer before each poll. A check in the child would be too late, because the child first
  reports the task as accepted, and Celery then acknowledges it.

A refused task returns to its queue. Waiting for the lease's renewal instead would block the worker's event loop.

The guard also wraps the pool's `flush`, which Celery calls at the start of a shutdown. It then returns the tasks that
have not started, because Celery would keep them until the last running task ends.
"""

from __future__ import annotations

import functools
import logging
from collections.abc import Callable
from typing import Any

from celery import bootsteps, signals

from ._channel import Message
from ._run import Run

_POOLS_WITH_SLOTS = {"celery.concurrency.thread", "celery.concurrency.gevent", "celery.concurrency.eventlet"}
_READ_PAUSE = 0.1

logger = logging.getLogger("waystation.celery")


class Guard:
    """Replaces `on_apply`, `flush` and the handlers for time limits of one pool."""

    def __init__(self, consumer: Any) -> None:
        self._consumer, self._apply = consumer, consumer.pool.on_apply
        self._has_slots = any(base.__module__ in _POOLS_WITH_SLOTS for base in type(consumer.pool).__mro__)
        processes: Any = getattr(consumer.pool, "_pool", None)
        self._buffer: Any = getattr(processes, "outbound_buffer", None)
        self._jobs: dict[int, Any] = {} if self._buffer is None else processes._cache
        self._busy: set[int] = set() if self._buffer is None else processes._busy_workers
        self._sees_starts = True  # false after a job without a request, such as a batch of tasks
        self._flush, consumer.pool.flush = consumer.pool.flush, self._on_flush
        if self._buffer is not None and consumer.hub:
            consumer.hub.on_tick.add(self._check_buffer)
            processes.on_soft_timeout = functools.partial(self._enforce_limit, processes.on_soft_timeout)
            processes.on_hard_timeout = functools.partial(self._enforce_limit, processes.on_hard_timeout)

    def __call__(self, target: Callable[..., Any], args: Any, kwargs: Any, **options: Any) -> Any:
        accept = options.get("accept_callback")
        if (message := _message_of(accept)) is None:
            self._sees_starts = False
            return self._apply(target, args, kwargs, **options)
        if not self._admit(accept):
            self._free_slot()
            return None
        message.run.watch_callbacks(options)
        if self._has_slots:
            message.run.waiting = True
            return self._apply_in_slot(functools.partial(_run_in_slot, message.run, target), args, kwargs, **options)
        message.run.watch_job(job := self._apply(target, args, kwargs, **options))
        return job

    def _apply_in_slot(
        self, target: Callable[..., Any], args: Any, kwargs: Any, accept_callback: Any, callback: Any, **options: Any
    ) -> Any:
        refused = False

        def accept(*details: Any) -> None:
            nonlocal refused
            refused = not self._admit(accept_callback)
            if not refused:
                accept_callback(*details)

        def run(*args: Any, **kwargs: Any) -> Any:
            return None if refused else target(*args, **kwargs)

        def report(outcome: Any) -> None:
            if not refused:
                callback(outcome)

        return self._apply(run, args, kwargs, accept_callback=accept, callback=report, **options)

    def _check_buffer(self) -> None:
        for job in list(self._buffer):
            if not job.accepted() and not self._admit(job._accept_callback):
                self._buffer.remove(job)
                job.discard()
                self._free_slot()

    def _enforce_limit(self, enforce: Callable[[Any], None], job: Any) -> None:
        """Enforce a time limit, but let the event loop first read an outcome that is waiting.

        An outage can block the loop for longer than the limit. The loop then runs its timers before it reads.
        """
        if job.ready():
            return
        if job._write_to and (pipe := job._write_to.outq._reader) and not pipe.closed and pipe.poll(0):
            self._consumer.hub.call_later(_READ_PAUSE, self._enforce_limit, enforce, job)
        else:
            enforce(job)

    def _on_flush(self) -> None:
        unaccepted = {number: job for number, job in self._jobs.items() if not job.accepted()}
        accepted = {number: job for number, job in self._jobs.items() if job.accepted()}
        if self._flush:
            self._flush()
        self._keep_running(accepted)
        if self._consumer.controller.blueprint.state == bootsteps.RUN:  # a lost connection has released all tasks
            return
        for number, job in unaccepted.items():
            if job._write_to:  # Celery has forgotten this job, but a process runs it, so it must be acknowledged
                self._jobs[number] = job
            elif message := _message_of(job._accept_callback):
                message.run.waiting = True
        if self._sees_starts and self._consumer.task_consumer:
            self._consumer.task_consumer.channel.release_waiting()

    def _keep_running(self, jobs: dict[int, Any]) -> None:
        """Undo that older versions of Celery forget running jobs, miss their ends, and queue tasks behind them."""
        for number, job in jobs.items():
            if not job.ready():
                self._jobs[number] = job
                if job._write_to and job._write_to._is_alive():
                    self._busy.add(job._write_to.inqW_fd)

    def _admit(self, accept_callback: Any) -> bool:
        """Report whether the request that owns the callback may start. If not, return its task to the queue."""
        if (message := _message_of(accept_callback)) is None:
            return True
        request = accept_callback.__self__
        if request.acknowledged or message.acknowledged or message.claim():
            return True
        if not message.run.withdrawn:
            cause = "its lease is lost or in doubt"
            logger.warning("the task %s[%s] is not started here: %s", request.name, request.id, cause)
        self._consumer.controller.state.task_ready(request)
        message.release()
        return False

    def _free_slot(self) -> None:
        # Releasing the semaphore applies the next task. A direct call would recurse once for each prefetched task.
        if self._consumer.pool.uses_semaphore and (semaphore := self._consumer.controller.semaphore):
            self._consumer.call_soon(semaphore.release)


def _run_in_slot(run: Run, target: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    run.in_slot = True
    try:
        return target(*args, **kwargs)
    finally:
        run.in_slot = False


def _message_of(accept_callback: Any) -> Message | None:
    message = getattr(getattr(accept_callback, "__self__", None), "message", None)
    return message if isinstance(message, Message) else None


def _on_task_received(sender: Any, request: Any, **_: Any) -> None:
    if not isinstance(request.message, Message):
        return
    request.message.run.waiting = True
    request.message.run.watch_request(request)
    if not isinstance(sender.pool.on_apply, Guard):
        sender.pool.on_apply = Guard(sender)


def install() -> None:
    """Guard the pool of each worker in this process, from its first task on."""
    signals.task_received.connect(_on_task_received)
