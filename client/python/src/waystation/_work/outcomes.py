"""How an attempt ends: the exceptions that a handler raises, and the outcomes (verdicts) that the worker reports."""

from __future__ import annotations

import json
import traceback
from datetime import timedelta
from typing import Any, NamedTuple

from .. import _proto
from .._duration import Duration, to_seconds
from .._errors import WaystationError, wrong_type
from .._timer import has_time
from .packet import Packet

DONE, RETRY, DEAD, RELEASE = 1, 2, 3, 4
OUTCOME_NAMES = {DONE: "done", RETRY: "retry", DEAD: "dead", RELEASE: "release"}

_MAX_RESULT = 1 << 20
_MAX_ERROR = 4 << 10
_MAX_DELAY = 86_400.0


class Retry(Exception):
    """A handler raises this to retry its packet. The delay is the longer of `after` seconds and the group's back-off.

    If `uncharged` is true, the attempt does not count. Use that when the packet is not at fault.
    If `started` is false, the attempt counts against no rate limit or budget. Use that if no request reached a service.
    """

    def __init__(
        self,
        message: object = "to be tried again",
        *,
        after: Duration = 0.0,
        uncharged: bool = False,
        started: bool = True,
    ) -> None:
        if isinstance(message, int | float | timedelta):
            raise TypeError(f"the first argument is a message: for a delay, write after={message!r}")
        super().__init__(message)
        try:
            self.after = min(max(0.0, float(to_seconds(after))), _MAX_DELAY)
        except (TypeError, ValueError):
            raise wrong_type("after", after, "seconds or a timedelta") from None
        self.uncharged = bool(uncharged)
        self.started = bool(started)


class HoldGroup(Retry):
    """A handler raises this to pause deliveries to the whole group for `after` seconds. The attempt does not count.

    A budget is still charged the packet's estimate. After a 429, first call `packet.set_cost(0)`.
    """

    def __init__(self, message: object = "the group is held", *, after: Duration = 0.0, started: bool = True) -> None:
        super().__init__(message, after=after, uncharged=True, started=started)


class HoldTenant(Retry):
    """Like HoldGroup, but it pauses only the packet's tenant. In a group without tenants, only the packet waits."""

    def __init__(self, message: object = "the tenant is held", *, after: Duration = 0.0, started: bool = True) -> None:
        super().__init__(message, after=after, uncharged=True, started=started)


class Dead(Exception):
    """A handler raises this to turn its packet into a dead letter at once."""

    def __init__(self, message: object = "rejected by the worker") -> None:
        super().__init__(message)


class Settled(NamedTuple):
    """A node's final answer to a settlement."""

    repo: str
    sequence: int
    lease_token: int
    outcome: str
    """"done", "retry", "dead" or "release"."""
    dead: bool
    """The packet has become a dead letter."""
    error: WaystationError | None
    """Why the settlement was refused, as after a lost lease."""


class Verdict(NamedTuple):
    """How a handler call ended (done, retry, dead or release), with the other settlement fields except the packet."""

    outcome: int
    fields: dict[str, Any]  # further fields of the message Settlement
    size: int = 0  # the approximate size of `fields`, in bytes
    tried: bool = True  # whether the handler has run; only then does the circuit breaker count the verdict
    unexpected: bool = False  # whether the handler raised an exception other than Retry or Dead


Verdicts = list[Verdict]
"""The verdicts of a call's first packets. An empty list means that the packet at fault is unknown: try each half."""


PLAIN_DONE = Verdict(DONE, {})
RELEASED = Verdict(RELEASE, {"started": True}, tried=False)
UNSTARTED = Verdict(RELEASE, {}, tried=False)  # releases a packet without charging its group's limits


def success(packet: Packet, value: object, final: bool = True) -> Verdict:
    """Return the verdict for a handler that returned `value`. If the result cannot be stored, the packet becomes a
    dead letter, because another attempt would repeat the work and fail again.

    Unless `final` is false, the packet accepts no more effects.
    """
    if final:
        packet._finished = True
    state, timers = packet._state.changed if packet._state else None, packet._cancelled_timers
    if value is None and packet._cost is None and state is None and not packet._next and not timers:
        return PLAIN_DONE
    if isinstance(value, Verdict):  # the mark of a child process
        return value
    cost = packet._cost
    try:
        result = _encode_result(value)
    except (TypeError, ValueError, RecursionError) as error:
        return failure(Dead(f"the result cannot be stored: {error}: return bytes, str, None or a JSON value"), cost)
    if len(result) > _MAX_RESULT:
        remedy = "store it elsewhere, and return a reference"
        return failure(Dead(f"the result has {len(result)} bytes, at most {_MAX_RESULT}: {remedy}"), cost)
    if packet._next and _is_too_deep(packet):
        remedy = "check that the chain does not feed itself, or raise the limit with `group set --max-depth`"
        return failure(Dead(f"a packet of depth {packet.depth} cannot have next packets: {remedy}"), cost)
    fields = {"result": result, "cost": cost, "next": packet._next, "state": state, "cancel_timers": timers}
    return Verdict(DONE, fields, sum(map(len, (result, state or b"", *packet._next, *timers))))


def _is_too_deep(packet: Packet) -> bool:
    """Report whether a next packet would exceed the group's limit on depth. A timer starts again at depth 0."""
    if not 0 < packet._delivery.max_depth <= packet.depth:
        return False
    return not all(has_time(_proto.CodePacket.FromString(data)) for data in packet._next)


def failure(error: BaseException, cost: int | None) -> Verdict:
    """Return the verdict for a handler that raised `error`."""
    unexpected = not isinstance(error, Retry | Dead)
    text = _describe(error, unexpected)
    fields: dict[str, Any] = {"error": text, "cost": cost}
    if isinstance(error, Retry):
        fields["retry_after_ms"] = round(error.after * 1000)
        fields["uncharged"] = error.uncharged
        fields["hold_group"] = isinstance(error, HoldGroup)
        fields["hold_tenant"] = isinstance(error, HoldTenant)
        fields["started"] = None if error.started else False
    outcome = DEAD if isinstance(error, Dead) else RETRY
    return Verdict(outcome, fields, len(text), not isinstance(error, HoldGroup | HoldTenant), unexpected)


def _encode_result(value: object) -> bytes:
    if value is None:
        return b""
    if isinstance(value, bytes | bytearray | memoryview):
        return bytes(value)
    return (value if isinstance(value, str) else json.dumps(value, allow_nan=False)).encode()


def _describe(error: BaseException, unexpected: bool) -> str:
    """Describe an error in at most 4 KiB of UTF-8. The summary comes first, because listings show only one line."""
    text = "".join(traceback.format_exception_only(error)).strip()  # works even if the error's __str__ raises
    if not unexpected:
        text = text.partition(": ")[2] or text
    elif error.__traceback__:
        text += "\n\n" + "".join(traceback.format_exception(error))
    data = text.encode(errors="backslashreplace")
    if len(data) > _MAX_ERROR:
        data = data[: _MAX_ERROR // 4] + b" [...] " + data[-(_MAX_ERROR * 3 // 4 - 7) :]
    return data.decode(errors="ignore")
