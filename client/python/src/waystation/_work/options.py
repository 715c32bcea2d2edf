"""A worker's options, and their checks. Durations are seconds or timedeltas."""

from __future__ import annotations

import os
import socket
import threading
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol, TypedDict

from .. import _proto
from .._duration import Duration
from .._errors import InvalidArgumentError
from .._packet import random_name
from .durations import MAX_LEASE, check_seconds
from .outcomes import Settled

MAX_CREDIT = 16_384  # the highest credit that a node accepts
HEARTBEAT = 10.0
_FLAGS = ("handle_signals", "slow_start", "verify_checksums", "existing_group")
_PROCESS = random_name()
_MAX_STALL = 4_294_967.0  # in seconds; a longer time would overflow a 32-bit count of milliseconds


class StopEvent(Protocol):
    """A threading.Event or an asyncio.Event."""

    def is_set(self) -> bool: ...


@dataclass(frozen=True)
class CircuitBreaker:
    """Pauses a worker for `rest` seconds after `failures` failed calls in a row. Then `trials` calls must succeed.

    Only a tenant's first failure in a row counts. If one tenant fails `failures` times in a row, only it is paused.
    """

    failures: int = 5
    rest: Duration = 60.0
    trials: int = 1

    def __post_init__(self) -> None:
        check_count("failures", self.failures, 1, 1 << 31)
        check_seconds("rest", self.rest, 0.001, 86_400)
        check_count("trials", self.trials, 1, 1 << 31)


class WorkOptions(TypedDict, total=False):
    """The options of `work`, `work_batch` and `work_across`. None selects the default, except for `time_limit`."""

    repos: list[str] | tuple[str, ...] | None
    """The repositories that a new group takes, such as ["emails", "acme/*"], or ["*"] for all.

    Without `repos` or `kinds`, the worker creates no group, and raises NotFoundError if it is missing.
    If the group exists with other `repos` or `kinds`, the worker raises InvalidArgumentError.
    """
    kinds: list[str] | tuple[str, ...] | None
    """Like `repos`, for the kinds of packets."""
    concurrency: int | None
    """How many handler calls run at once, each for other repositories. The default is 1."""
    processes: bool | str | None
    """Run handlers in child processes. A str names the start method of multiprocessing, such as "spawn"."""
    exit_when_empty: Duration | None
    """Return after this long without a packet."""
    stop: StopEvent | None
    """Drain and return once this event is set."""
    handle_signals: bool | None
    """Drain and return on SIGTERM and Ctrl-C. It is the default in the main thread."""
    drain_timeout: Duration | None
    """How long running handlers may continue in a drain: 25 s. Their packets are then released, uncharged."""
    time_limit: Duration | None
    """A handler call that takes longer fails. The default is one hour, and None means no limit."""
    lease: Duration | None
    """How long a dead worker keeps its packets: 1 s to 12 h. The default is the group's."""
    credit: int | None
    """The most packets that the worker holds at once. The default follows the handler's speed."""
    max_batch: int | None
    """The most packets of one repository under one lease."""
    warm_up: Callable[[], object] | None
    """Runs before the first packet is requested. With `processes`, it runs in each child."""
    slow_start: bool | None
    """Begin with one packet, and double the credit as packets are done."""
    verify_checksums: bool | None
    """False skips the check of each content against its CRC-32C, which takes about 2 us for each KiB."""
    breaker: CircuitBreaker | None
    existing_group: bool | None
    """Raise NotFoundError instead of creating the group, even with `repos` or `kinds`."""
    variant: str | None
    name: str | None
    """The label in listings, which also show `version`, `weight` and `metadata`."""
    version: str | None
    weight: int | None
    metadata: Mapping[str, str] | None
    on_settled: Callable[[Settled], object] | None
    """Called with each answer to a settlement, on the client's IO thread. It must not block."""


@dataclass
class StreamOptions:
    """The settings that a worker sends to the node when it opens a stream."""

    group: str
    lease: float | None = None
    max_batch: int = 0
    large_leases: bool = False  # whether a busy repository's lease may exceed `max_batch`, and grow
    carries_state: bool = False  # whether a stateful group may put several packets into one lease
    concurrency: int = 0  # the number of packets that run at once, or 0 if unknown
    stall: float = 3600.0  # how long the node renews the leases of a busy worker
    existing_group: bool = False
    repos: Sequence[str] = ()
    kinds: Sequence[str] = ()
    variant: str = ""
    name: str = ""
    version: str = ""
    weight: int = 0
    metadata: Mapping[str, str] = field(default_factory=dict)

    def to_request(self) -> Any:
        """Build the WorkRequest that opens each stream, with a new worker id. The node checks the string lengths."""
        if not isinstance(self.group, str) or not self.group:
            raise InvalidArgumentError(f"{self.group!r} is not the name of a group", field="group")
        if self.lease is not None:
            check_seconds("lease", self.lease, 1, MAX_LEASE)
        host = socket.gethostname().encode("ascii", "replace")[:64].decode()
        worker = f"{host}-{os.getpid()}-{random_name()[:12]}"  # host and pid alone repeat after a container restart
        values = {
            **vars(self),
            "name": self.name or worker,
            "worker": worker,
            "process": f"{_PROCESS}-{os.getpid()}",  # a fork inherits the random part
            "large_messages": True,
            "growing_leases": self.large_leases,
            "heartbeat_ms": round(HEARTBEAT * 1000),
        }
        values["lease_ms"] = round((values.pop("lease") or 0) * 1000)
        values["reports_started"] = values["ranges"] = values["existing_group"] = True
        del values["repos"], values["kinds"]  # the worker creates the group with a separate request
        values["stall_ms"] = round(min(values.pop("stall"), _MAX_STALL) * 1000)
        request = _proto.WorkRequest()
        for name, value in values.items():
            try:
                request.MergeFrom(_proto.WorkRequest(open={name: dict(value) if name == "metadata" else value}))
            except (TypeError, ValueError) as error:
                raise InvalidArgumentError(f"{value!r} is not valid: {error}", field=name) from None
        return request


def check_work_options(options: Mapping[str, Any]) -> None:
    for name, value in options.items():
        if name not in WorkOptions.__optional_keys__:
            raise TypeError(f"{name!r} is not an option of a worker: use " + ", ".join(WorkOptions.__annotations__))
        if value is None:
            continue
        if name in ("concurrency", "credit", "max_batch"):
            check_count(name, value, 1, MAX_CREDIT)
        elif name in ("exit_when_empty", "drain_timeout", "time_limit"):
            check_seconds(name, value, 0.001 if name == "time_limit" else 0, threading.TIMEOUT_MAX)
        elif name in ("warm_up", "on_settled") and not callable(value):
            raise InvalidArgumentError(f"{value!r} is not a function", field=name)
        elif name == "breaker" and not isinstance(value, CircuitBreaker):
            raise InvalidArgumentError(f"{value!r} is not a CircuitBreaker", field=name)
        elif name == "processes" and not isinstance(value, bool | str):
            raise InvalidArgumentError(f"is {value!r}: pass True, and their number as `concurrency`", field=name)
        elif name in _FLAGS and not isinstance(value, bool):
            raise InvalidArgumentError(f"{value!r} is not True or False", field=name)
        elif name in ("repos", "kinds") and not _is_texts(value):
            raise InvalidArgumentError(f'is {value!r}: pass a list of patterns, as in ["emails"]', field=name)
        elif name == "stop" and not hasattr(value, "is_set"):
            raise InvalidArgumentError(f"{value!r} is not an Event", field=name)


def _is_texts(value: object) -> bool:
    return isinstance(value, list | tuple) and all(isinstance(item, str) for item in value)


def check_count(name: str, value: object, least: int, most: int) -> None:
    if not isinstance(value, int) or not least <= value <= most:
        raise InvalidArgumentError(f"{value!r} is not an int between {least} and {most}", field=name)
