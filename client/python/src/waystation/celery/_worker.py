"""Tracks the tasks in the main process of a Celery worker. In other processes, there are no tasks."""

from __future__ import annotations

import os
import sys
from collections import deque
from collections.abc import Container, Mapping
from typing import Any

from celery import signals
from kombu.utils.encoding import safe_repr

overruns: set[str] = set()
"""The ids of the unsettled tasks that have `Run.overran`. The backend stores no failure for them."""
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=overruns.clear)  # the process that replaces the killed one may run the same task

_is_worker = False
_registered: Container[str] | None = None
_failures: deque[tuple[str, str]] = deque(maxlen=256)  # task id and exception, newest first


def is_worker() -> bool:
    """Report whether this process belongs to a worker, which may still be starting."""
    return _is_worker or is_ready()


def is_ready() -> bool:
    """Report whether this is the main process of a worker that has started."""
    return _registered is not None


def is_stopping() -> bool:
    state = sys.modules.get("celery.worker.state")
    # should_stop and should_terminate can hold the exit code 0, so a plain truth test is not enough.
    return state is not None and any(
        c is not None and c is not False for c in (state.should_stop, state.should_terminate)
    )


def is_running(request: Any) -> bool:
    state = sys.modules.get("celery.worker.state")
    return state is not None and request is not None and request in state.active_requests


def describe_rejection(headers: Mapping[str, Any]) -> str:
    """Return the error text to record when a rejected message becomes a dead letter."""
    if "task" not in headers:
        return "the consumer rejected the message"
    name, task_id = str(headers["task"]), headers.get("id")
    cause = next((error for failed, error in _failures.copy() if failed == task_id), "see the worker's log")
    if _registered is not None and name not in _registered:  # Celery's task_unknown signal arrives too late for this
        cause = "the worker has no task of this name"
    return f"the task {name}[{task_id}] was rejected: {cause}"


def _on_task_failure(task_id: str = "", exception: object = None, **_: Any) -> None:
    _failures.appendleft((task_id, safe_repr(exception)[:1000]))


def _on_worker_init(**_: Any) -> None:
    global _is_worker
    _is_worker = True


def _on_worker_ready(sender: Any, **_: Any) -> None:
    global _registered
    _registered = sender.app.tasks


signals.task_failure.connect(_on_task_failure)
signals.worker_init.connect(_on_worker_init)
signals.worker_ready.connect(_on_worker_ready)
