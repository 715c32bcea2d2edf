"""Maps each queue to a consumer group. The group `celery.NAME` takes the repositories `celery/queue/NAME/*`."""

from __future__ import annotations

import atexit
import contextlib
import functools
import hashlib
import logging
import os
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple
from urllib.parse import quote

from .._duration import to_seconds
from .._errors import InvalidArgumentError, NotFoundError, PermissionDeniedError, WaystationError
from .._transport import path_of
from . import _message, _options, _outage
from ._link import Link, UnsupportedError
from ._room import is_optional

_PRIORITY_ORDERS = {"redis": ("high", "normal", "low"), "rabbitmq": ("low", "normal", "high")}  # from 0 to 9

_MAX_NAME = 128 - len("celery.")  # a group's name has at most 128 bytes
_ARGUMENTS = ("x-max-priority", "x-message-ttl", "x-queue-type", "x-queue-mode", "x-ha-policy")

logger = logging.getLogger("waystation.celery")


@dataclass
class Declaration:
    exclusive: bool = False
    auto_delete: bool = False
    arguments: Mapping[str, Any] = field(default_factory=dict)

    @property
    def temporary(self) -> bool:
        return self.exclusive or self.auto_delete


class Counts(NamedTuple):
    waiting: int
    unacknowledged: int
    consumers: int


class Queues:
    """The queues that one connection uses."""

    def __init__(self, link: Link, options: Mapping[str, Any]) -> None:
        self._link = link
        self._confirm = options.get("confirm_publish", True)
        self._eta_lead = float(to_seconds(options.get("eta_lead", 0)))
        self.lease: float | None = to_seconds(options.get("lease"))
        # These options exist only for Redis, so they imply its order of priorities.
        from_redis = "priority_steps" in options or "queue_order_strategy" in options
        self._order = options.get("priority_order", "redis" if from_redis else None)
        if self._order not in (None, *_PRIORITY_ORDERS):
            raise UnsupportedError(f'Waystation has no priority_order {self._order!r}: use "redis" or "rabbitmq"')
        self.declared: dict[str, Declaration] = {}
        self._temporary: set[str] = set()
        self._pid = os.getpid()

    def declare(self, queue: str, declaration: Declaration) -> None:
        for name in declaration.arguments:
            if name not in _ARGUMENTS and not (name == "x-expires" and declaration.temporary):
                raise UnsupportedError(f"Waystation does not support the argument {name} of the queue {queue!r}")
        if not declaration.temporary:  # a temporary queue may turn out to be a listener, which needs no group
            with contextlib.suppress(PermissionDeniedError):  # a sender can publish before the group exists
                self.create(queue)
        self.declared[queue] = declaration

    def create(self, queue: str) -> None:
        """Make sure that the queue's group exists. An existing group keeps its settings."""
        group, repos = group_of(queue), [_prefix(queue) + "*"]
        flags = f"--repos '{repos[0]}'"
        try:
            found = self._link.call("GET", _path(queue))
        except NotFoundError as missing:
            try:
                self._link.call("POST", "/v1/groups", {"name": group, "repos": repos})
            except PermissionDeniedError:
                remedy = f"an admin must run: waystation group create {_shell_word(group)} {flags}"
                if named := re.search(r"\(in namespace (\S+)\)$", str(missing)):  # the error names the key's namespace
                    remedy += f" --namespace {named[1]}"
                raise PermissionDeniedError(f"this key may not create the queue {queue!r}: {remedy}") from None
            self._warn_of_unfiltered_groups()
        else:
            if found.get("repos") != repos:
                remedy = f"delete it, or create it with {flags}"
                raise InvalidArgumentError(f"the group {group!r} does not take just the queue {queue!r}: {remedy}")
        if queue in self.declared and self.declared[queue].temporary:
            if not self._temporary:
                atexit.register(self.delete_temporary)  # needed because most programs never close their connections
            self._temporary.add(queue)

    def counts(self, queue: str) -> tuple[int, int]:
        """Return how many messages wait in a queue, and how many consumers it has. May raise NotFoundError."""
        self._link.call("GET", _path(queue))
        counts = self.count_all([queue])[queue]
        return counts.waiting, counts.consumers

    def count_all(self, queues: Iterable[str]) -> dict[str, Counts]:
        """Count the messages of several queues with one request. A queue without a group counts as empty."""
        groups = {g["name"]: g.get("counts", {}) for g in self._link.call("GET", "/v1/groups?counts=true")["groups"]}

        def count(queue: str, *fields: str) -> int:
            return sum(int(groups.get(group_of(queue), {}).get(name, 0)) for name in fields)

        return {q: Counts(count(q, "waiting", "delayed"), count(q, "in_flight"), count(q, "workers")) for q in queues}

    def purge(self, queue: str) -> int:
        try:
            mark = self._link.call("POST", _path(queue) + "/purge")["mark"]
            return int(self._link.call("POST", _path(queue) + "/purge", {"mark": mark})["packets"])
        except NotFoundError:
            return 0

    def delete(self, queue: str, *, if_unused: bool = False, if_empty: bool = False) -> bool:
        with contextlib.suppress(NotFoundError):
            if if_unused or if_empty:
                messages, consumers = self.counts(queue)
                if (if_unused and consumers) or (if_empty and messages):
                    return False
            self.purge(queue)  # so that a new queue of this name starts empty
            self._link.call("DELETE", _path(queue))
        self._temporary.discard(queue)
        return True

    def delete_temporary(self) -> None:
        atexit.unregister(self.delete_temporary)
        for queue in list(self._temporary) if self._pid == os.getpid() else ():
            try:
                self.delete(queue, if_unused=True)
            except WaystationError as error:
                logger.warning("delete the temporary group %s: %s", group_of(queue), error)

    def put(self, queue: str, envelope: _message.Envelope, message_id: str, *, confirm: bool = False) -> None:
        """Publish a message. A second call with the same id stores nothing."""
        self.check_priority(queue, envelope)
        task = str(envelope["headers"].get("task", ""))
        options: dict[str, Any] = {
            "id": message_id,
            "kind": task.encode()[-64:].decode(errors="ignore"),
            "priority": self._priority(queue, envelope["properties"].get("priority")),
            "traceparent": _message.traceparent_of(envelope),
            "from_worker": _outage.is_in_worker() and not is_optional(),  # results must not use the tasks' room
        }
        content, delay, client = _message.encode(envelope), self.delay_of(envelope), self._link.client
        if (repo := _message.repo_of(envelope)) is not None:
            # An ordered task needs its full delay. If it arrived early and were published again, it would lose its
            # place.
            self._link.publish_exactly(f"{_prefix(queue)}repo/{repo}", content, deliver_after=delay or None, **options)
        elif confirm or self._confirm or delay or _outage.must_wait():
            self._link.publish(_prefix(queue) + "any", content, delay, unordered=True, **options)
        else:
            send = functools.partial(client.publish_nowait, _prefix(queue) + "any", content, unordered=True, **options)
            _outage.request(lambda timeout: send(timeout=timeout)).add_done_callback(_report)

    def delay_of(self, envelope: _message.Envelope) -> float:
        """Return for how many seconds the message should still wait at the node."""
        return max(_message.seconds_until_due(envelope) - self._eta_lead, 0)

    def argument(self, queue: str, name: str) -> Any:
        return self.declared[queue].arguments.get(name) if queue in self.declared else None

    def check_priority(self, queue: str, envelope: _message.Envelope) -> None:
        """Warn if a task has a priority, and nothing shows which order is meant. Only RabbitMQ needs x-max-priority."""
        has_priority = "task" in envelope["headers"] and envelope["properties"].get("priority")  # kombu's default is 0
        if has_priority and not (self._order or self.argument(queue, "x-max-priority")):
            _options.warn_of_priority_order()

    def _priority(self, queue: str, number: int | None) -> str:
        third = int(number or 0) * 3 // ((self.argument(queue, "x-max-priority") or 9) + 1)
        return _PRIORITY_ORDERS[self._order or "rabbitmq"][min(max(third, 0), 2)]

    def _warn_of_unfiltered_groups(self) -> None:
        for group in self._link.call("GET", "/v1/groups")["groups"]:
            if not group.get("repos") and not group.get("kinds"):
                remedy = "give Celery a namespace of its own, or create that group with --repos '!celery/*'"
                logger.warning("the group %r has no filter, so it gets Celery's packets too: %s", group["name"], remedy)


def group_of(queue: str) -> str:
    return "celery." + _shorten(queue)


def _shorten(queue: str) -> str:
    if len(name := queue.encode()) <= _MAX_NAME:
        return queue
    suffix = "-" + hashlib.sha256(name).hexdigest()[:16]
    return name[: _MAX_NAME - len(suffix)].decode(errors="ignore") + suffix


def _path(queue: str) -> str:
    return path_of("/v1/groups/{}", group_of(queue))


def _prefix(queue: str) -> str:
    return f"celery/queue/{quote(_shorten(queue), safe='@:')}/"


def _shell_word(text: str) -> str:
    """Quote a word of a suggested command. Invisible characters are escaped."""
    if text.isprintable() and "'" not in text:
        return f"'{text}'"
    return "$'" + quote(text).replace("%", "\\x") + "'"


def _report(pending: Any) -> None:
    if error := pending.exception():
        logger.error("a message was not sent: %s", error)
