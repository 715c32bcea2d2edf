"""The result backend. The states of each task, and each saved Celery group, are packets in a temporary repository."""

from __future__ import annotations

import contextlib
import functools
import time
from collections import UserList
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from celery import states
from celery.app.task import Context
from celery.backends.base import BaseBackend
from celery.canvas import maybe_signature
from celery.exceptions import BackendStoreError, ChordError
from celery.exceptions import TimeoutError as CeleryTimeoutError
from celery.result import GroupResult, result_from_tuple
from celery.utils.log import get_logger
from kombu.exceptions import OperationalError
from kombu.utils.encoding import ensure_bytes
from kombu.utils.functional import retry_over_time

from .._errors import (
    InvalidArgumentError,
    OutcomeUnknownError,
    ResourceExhaustedError,
    UnavailableError,
    WaystationError,
    WindowFullError,
)
from .._packet import random_name
from . import _deadline, _options, _outage, _tested, _worker
from ._chord import LOST, NO_ROOM, Chord
from ._link import hide_key, open_link
from ._log import Entry, Log
from ._room import NoRoomError, if_room

Meta = dict[str, Any]

_FORGOTTEN = "forgotten"
_LAST_STATES = 16  # only this many of a task's newest states are read, because a task may report progress often
_LONGEST_WAIT = 5.0
_SHORTEST_READ = 2.0  # the minimum timeout of a read, so that even `get(timeout=0)` returns a finished result
_OPENED = "waystation_opened"  # this option of a chord's callback is set if the sender called `Chord.open`
_NESTED = "nested"  # the value of that option if the sender also saved the header's shape

logger = get_logger("waystation.celery")


class _UnavailableError(UnavailableError, OperationalError):  # type: ignore[misc]
    pass


class _OutcomeUnknownError(OutcomeUnknownError, OperationalError):  # type: ignore[misc]
    pass


class _ResourceExhaustedError(ResourceExhaustedError, OperationalError):  # type: ignore[misc]
    pass


class _WindowFullError(WindowFullError, OperationalError):  # type: ignore[misc]
    pass


# Maps each temporary error to a subclass that `except OperationalError` catches too, as for the `delay` of a task.
_SEND_ERRORS: dict[type[WaystationError], type[WaystationError]] = {
    UnavailableError: _UnavailableError,
    OutcomeUnknownError: _OutcomeUnknownError,
    ResourceExhaustedError: _ResourceExhaustedError,
    WindowFullError: _WindowFullError,
}


def _limited(method: Callable[..., Any]) -> Callable[..., Any]:
    """Decorate a method so that its requests use the backend's timeout."""

    @functools.wraps(method)
    def limited(backend: Backend, *args: Any, **kwargs: Any) -> Any:
        with _outage.policy(backend._timeout):
            return method(backend, *args, **kwargs)

    return limited


def _sending(method: Callable[..., Any]) -> Callable[..., Any]:
    """Decorate a method that is part of sending a chord, so that it follows the retry policy for publishing.

    All tries get the same `entry_id`. The node may still store the entry of a failed try, and must not store it twice.
    """

    @functools.wraps(method)
    def retried(backend: Backend, *args: Any, **kwargs: Any) -> Any:
        conf = backend.app.conf
        policy = conf.task_publish_retry_policy if conf.task_publish_retry else {"max_retries": 0}
        schedule = {name: value for name, value in policy.items() if name.startswith(("max_retries", "interval_"))}
        kwargs["entry_id"] = random_name()
        try:
            with _outage.one_try(backend._chosen_timeout):
                return retry_over_time(method, tuple(_SEND_ERRORS), (backend, *args), kwargs, **schedule)
        except WaystationError as error:
            if (both := _SEND_ERRORS.get(type(error))) is None:
                raise
            raise both(error.message, field=error.field, retry_after=error.retry_after) from error

    return retried


class Backend(BaseBackend):  # type: ignore[misc]
    supports_autoexpire = supports_failure_expires = supports_native_join = supports_result_compression = True

    def __init__(self, app: Any, url: str | None = None, **kwargs: Any) -> None:
        super().__init__(app, url=url, **kwargs)
        options = app.conf.result_backend_transport_options or {}
        _options.check_backend(app)
        _tested.check_versions()
        _deadline.install()
        failure_expires = app.conf.get("result_failure_expires")
        self._failure_expires = None if failure_expires is None else self.prepare_expires(failure_expires)
        self._link = open_link((url or "").split(";"), options)
        chosen = _outage.shortest(
            *map(options.get, _outage.TIMEOUT_OPTIONS),
            *map(app.conf.get, ("redis_socket_timeout", "redis_socket_connect_timeout")),
            (options.get("retry_policy") or {}).get("timeout"),
        )
        self._timeout = _outage.shortest(_outage.TIMEOUT, chosen)
        self._chosen_timeout = chosen if chosen == self._timeout else None  # Celery's default for Redis is longer
        self._unsuccessful = ("", 0)  # a task's id, and the sequence up to which its log holds no valid success

    def __reduce__(self, args: tuple[Any, ...] = (), kwargs: dict[str, Any] | None = None) -> Any:
        return super().__reduce__(args, {**(kwargs or {}), "url": self.url, "expires": self.expires})

    def as_uri(self, include_password: bool = False) -> str:
        url: str = self.url or "waystation://"
        return url if include_password else hide_key(url)

    def exception_safe_to_retry(self, exc: BaseException) -> bool:
        return isinstance(exc, WaystationError) and exc.retriable

    def mark_as_failure(self, task_id: str, *args: Any, **kwargs: Any) -> None:
        # A worker waits through an outage to store a failure, because a chord or an error callback may depend on it.
        if task_id not in _worker.overruns:
            with _outage.policy(wait=True if kwargs.get("request") else None):
                super().mark_as_failure(task_id, *args, **kwargs)

    def mark_as_revoked(self, task_id: str, *args: Any, **kwargs: Any) -> None:
        with _outage.policy(wait=True if kwargs.get("request") else None):
            super().mark_as_revoked(task_id, *args, **kwargs)

    def _store_result(
        self, task_id: str, result: Any, state: str, traceback: Any = None, request: Any = None, **_: Any
    ) -> Any:
        if state != states.SUCCESS and self._has_succeeded(task_id):
            return result
        meta = self._get_result_meta(result=result, state=state, traceback=traceback, request=request)
        meta["task_id"] = str(task_id)
        kind = "success" if state == states.SUCCESS else "state"
        expires = self._failure_expires if state == states.FAILURE else None
        try:
            self._append("result", task_id, meta, kind, expires)
        except InvalidArgumentError as error:
            raise BackendStoreError(str(error), state=state, task_id=task_id) from error
        return result

    @_limited
    def _has_succeeded(self, task_id: str) -> bool:
        """Report whether a success is stored. Later states would push it out of the last states that are read."""
        log, (known, position) = self._log("result", task_id), self._unsuccessful
        if known == task_id:  # a task that reports progress need not read its earlier states again
            log.position = position
        if (entry := _read_current(log)) and entry.kind == "success":
            return True
        self._unsuccessful = (task_id, log.position)
        return False

    @_limited
    def _get_task_meta_for(self, task_id: str) -> Meta:
        entry = self._read_state(task_id)
        return self.decode_result(entry.content) if entry else {"status": states.PENDING, "result": None}

    def _read_state(self, task_id: str) -> Entry | None:
        """Read a task's state. Inside `get`, an outage does not end the wait: only the caller's timeout does."""
        if (deadline := _deadline.current()) is None:
            return _read_current(self._log("result", task_id))
        while True:
            try:
                with _outage.policy(_read_timeout(deadline), wait=False):
                    return _read_current(self._log("result", task_id))
            except WaystationError as error:
                _pause_after(error, deadline)

    @_limited
    def task_result_exists(self, task_id: str) -> bool:
        return _read_current(self._log("result", task_id)) is not None

    def _forget(self, task_id: str) -> None:
        self._append("result", task_id, None, _FORGOTTEN)

    def _save_group(self, group_id: str, result: Any) -> Any:
        self._append("group", group_id, {"result": result.as_tuple()}, "state")
        return result

    @_limited
    def _restore_group(self, group_id: str) -> Meta | None:
        entry = _read_current(self._log("group", group_id))
        return {"result": result_from_tuple(self.decode(entry.content)["result"], self.app)} if entry else None

    def _delete_group(self, group_id: str) -> None:
        self._append("group", group_id, None, _FORGOTTEN)

    def wait_for_pending(self, result: Any, callback: Any = None, propagate: bool = True, **options: Any) -> Any:
        self._ensure_not_eager()
        if (deadline := _deadline.current()) is not None:  # reading the parents has used some of the timeout
            options["timeout"] = deadline - time.monotonic()
        for _, meta in self.get_many([result.id], **options):
            result._maybe_set_cache(meta)
        if on_interval := options.get("on_interval"):
            on_interval()  # raises a failed parent task's error, which takes precedence, as with Redis
        return result.maybe_throw(propagate=propagate, callback=callback)

    def get_many(
        self,
        task_ids: Iterable[str],
        timeout: float | None = None,
        interval: float | None = 0.5,
        on_message: Callable[[Meta], None] | None = None,
        on_interval: Callable[[], None] | None = None,
        max_iterations: int | None = None,
        **_: Any,
    ) -> Iterator[tuple[str, Meta]]:
        """Yield each task once it is ready. Each round polls all tasks' logs, and waits `interval` seconds in total.

        An outage does not end the wait: only `timeout` does.
        """
        deadline = _deadline.after(timeout)
        pending = {task_id: self._log("result", task_id) for task_id in task_ids}
        rounds = 0
        while True:
            rounds += 1
            last_round = rounds == max_iterations or time.monotonic() >= deadline
            wait_until = 0 if last_round else min(deadline, time.monotonic() + min(interval or 0.5, _LONGEST_WAIT))
            limit = _read_timeout(deadline)
            try:
                for task_id, log in list(pending.items()):
                    with _outage.policy(limit, wait=False):
                        meta = self._await_ready(task_id, log, wait_until, on_message)
                    if meta:
                        del pending[task_id]
                        yield task_id, meta
                if not pending or rounds == max_iterations:
                    return
                if on_interval:
                    with _outage.policy(limit, wait=False):  # on_interval reads the states of parent tasks
                        on_interval()
            except WaystationError as error:
                if rounds == max_iterations:
                    raise
                _pause_after(error, deadline)
            if last_round:
                raise CeleryTimeoutError("The operation timed out.")

    def _await_ready(self, task_id: str, log: Log, until: float, on_message: Any) -> Meta | None:
        meta: Meta | None = self._cache.get(task_id)
        while not meta or meta["status"] not in states.READY_STATES:
            wait = max(until - time.monotonic(), 0)
            if not (entries := _read_last(log, wait, everything=bool(on_message))):
                return None
            for entry in entries if on_message else ():
                if entry.kind != _FORGOTTEN:
                    on_message(self.decode_result(entry.content))
            current = _current(entries, log.head)
            meta = self.decode_result(current.content) if current else None
        return meta

    @_sending
    def apply_chord(self, header_result_args: tuple[Any, ...], body: Any, *, entry_id: str, **_: Any) -> None:
        group_id, results = header_result_args[:2]
        self._chord(group_id).open(entry_id)
        body.options[_OPENED] = True
        # Save the shape of nested groups, so that their results can later be nested in the same way. Skip a UserList,
        # because iterating would evaluate it.
        if not isinstance(results, UserList) and any(isinstance(result, GroupResult) for result in results):
            header = {"result": self.app.GroupResult(*header_result_args).as_tuple()}
            self._log("group", group_id).append(ensure_bytes(self.encode(header)), None, "state")
            body.options[_OPENED] = _NESTED

    @_sending
    def set_chord_size(self, group_id: str, chord_size: int, *, entry_id: str) -> None:
        self._chord(group_id).set_size(chord_size, entry_id)

    def add_to_chord(self, group_id: str, result: Any) -> None:
        self._chord(group_id).grow()

    def on_chord_part_return(self, request: Any, state: str, result: Any, **_: Any) -> None:
        if not request.group or not request.id:
            return
        chord, outcome = (
            self._chord(request.group),
            ensure_bytes(self.encode([state, self.encode_result(result, state)])),
        )
        callback = maybe_signature(request.chord, app=self.app)
        opened = callback.options.pop(_OPENED, False)
        try:
            if (parts := chord.add_part(request.id, request.group_index, outcome, opened)) is None:
                return
            callback.delay(self._join(request.group, parts, nested=opened == _NESTED))
        except Exception as error:
            logger.exception("Chord %r raised: %r", request.group, error)
            cause = error if isinstance(error, ChordError) else ChordError(f"Join error: {error!r}")
            self.chord_error_from_stack(callback, cause)
            if LOST in str(cause) or NO_ROOM in str(cause) or isinstance(error, InvalidArgumentError):
                self._fail_enclosing_chord(callback, cause)
        with _logged_if_full(f"the end of the chord {request.group}"):
            chord.finish()

    def _fail_enclosing_chord(self, callback: Any, cause: ChordError) -> None:
        """Report a failed callback to the chord in whose header it is. Celery would let that chord wait for ever."""
        if callback.subtask_type == "chord":
            self._fail_enclosing_chord(maybe_signature(callback.body, app=self.app), cause)
        elif callback.subtask_type in ("chain", "group"):
            for task in callback.tasks:
                self._fail_enclosing_chord(maybe_signature(task, app=self.app), cause)
        elif (options := callback.options).get("chord"):
            request = Context(options, id=callback.id, group=options.get("group_id"))
            self.on_chord_part_return(request, states.FAILURE, cause)

    def _join(self, group_id: str, parts: list[tuple[str, bytes]], *, nested: bool) -> Any:
        values = {}
        for task_id, outcome in parts:
            state, value = self.decode(outcome)
            if state in states.EXCEPTION_STATES:
                value = self.exception_to_python(value)
            if state in states.PROPAGATE_STATES:
                raise ChordError(f"Dependency {task_id} raised {value!r}") from value
            values[task_id] = value
        header = self.restore_group(group_id, cache=False)
        if nested and header is None:
            raise ChordError(LOST)
        return list(values.values()) if header is None else self._arrange(header, values)

    def _arrange(self, result: Any, values: dict[str, Any]) -> Any:
        """Return the values, nested like the chord's groups. Read a stored result only if `values` lacks it."""
        if isinstance(result, GroupResult):
            return [self._arrange(child, values) for child in result.results]
        if result.id in values:
            return values[result.id]
        return result.get(timeout=self.app.conf.result_chord_join_timeout, disable_sync_subtasks=False)

    def _chord(self, group_id: str) -> Chord:
        return Chord(self._link, str(group_id))

    def _log(self, what: str, key: str) -> Log:
        if not key:
            raise ValueError(f"the id of a {what} must not be empty")
        return Log.temporary(self._link, "celery/" + what, str(key))

    @_limited
    def _append(self, what: str, key: str, value: Any, kind: str, expires: float | None = None) -> None:
        log, lifetime = self._log(what, key), self.expires if expires is None else expires
        with _logged_if_full(f"the {what} {key}"):
            log.append(ensure_bytes(self.encode(value)), lifetime or None, kind)


@contextlib.contextmanager
def _logged_if_full(subject: str) -> Iterator[None]:
    """In a `with` block, let a worker log a write that the disk limit refuses. Other callers get the usual error."""
    try:
        with if_room() if _worker.is_worker() or _outage.must_wait() else contextlib.nullcontext():
            yield
    except NoRoomError as error:
        logger.error("%s is not stored: %s", subject, error.message)


def _read_timeout(deadline: float) -> float:
    return min(max(deadline - time.monotonic(), _SHORTEST_READ), _outage.TIMEOUT)


def _pause_after(error: WaystationError, deadline: float) -> None:
    """Pause before a failed read is repeated. Raise if the error is permanent, or if the deadline has passed."""
    if not error.retriable:
        raise error
    if time.monotonic() >= deadline:
        raise CeleryTimeoutError(f"The operation timed out: {error}") from error
    logger.warning("wait for a result: %s", error)
    time.sleep(_outage.PAUSE)


def _read_last(log: Log, wait: float = 0, everything: bool = False) -> list[Entry]:
    entries = log.read(wait=wait, limit=_LAST_STATES)
    if log.position < log.head:
        if not everything and log.position < log.head - _LAST_STATES:
            entries, log.position = [], log.head - _LAST_STATES
        entries += log.read_all()
    return entries


def _read_current(log: Log) -> Entry | None:
    entries = _read_last(log)
    return _current(entries, log.head)


def _current(entries: list[Entry], head: int) -> Entry | None:
    """Return a task's latest state. As in Celery's other backends, later states do not overwrite a success.

    An entry can expire before the earlier ones. It has replaced them, so they do not count again.
    """
    current, last = None, 0
    for entry in entries:
        if entry.kind == _FORGOTTEN:
            current = None
        elif current is None or current.kind != "success" or entry.sequence > last + 1:
            current = entry
        last = entry.sequence
    return current if last == head else None
