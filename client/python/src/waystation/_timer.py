"""The checks of a packet that is a timer: of its fields, and of the cluster's support."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ._errors import InvalidArgumentError, UnavailableError, WaystationError

_LEVEL = 19  # the lowest feature level of a cluster that this client works with
_MAX_NAME = 128
_MAX_CONTENT = 1 << 20


def is_timer(options: Mapping[str, Any]) -> bool:
    """Report whether a packet is meant as a timer. A time of None counts, so that the packet is not sent at once."""
    return "timer_in" in options or "timer_at" in options


def has_time(packet: Any) -> bool:
    """Report whether a CodePacket is a timer."""
    return bool(packet.HasField("timer_in") or packet.HasField("timer_at"))


def check_timer(packet: Any) -> None:
    """Check a CodePacket's timer, so that a handler learns of a mistake before it returns. The node checks the time."""
    if packet.HasField("timer_in") == packet.HasField("timer_at"):
        raise InvalidArgumentError("needs one time that is not None: pass timer_in or timer_at", field="timer")
    if len(packet.timer.encode()) > _MAX_NAME or packet.timer.startswith("~"):
        raise InvalidArgumentError(f"a name has at most {_MAX_NAME} bytes, and does not start with ~", field="timer")
    if packet.HasField("deliver_after"):
        raise InvalidArgumentError("is not allowed for a timer: choose a later time instead", field="deliver_after")
    if packet.unordered and packet.timer:
        raise InvalidArgumentError("an unordered packet replaces no timer: leave out the name", field="timer")
    if packet.timer and (packet.packet_id or packet.id_by_content):
        cause = "cannot have both a name and an id, because a repeated id would keep it from being set again"
        raise InvalidArgumentError(f"{cause}: leave out the id", field="timer")
    if (size := len(packet.content)) > _MAX_CONTENT:
        cause = f"has {size} bytes, and a timer may have {_MAX_CONTENT}"
        raise InvalidArgumentError(f"{cause}: send a reference to the data instead", field="content")


def check_support(cluster: Mapping[str, Any]) -> None:
    """Check the answer of /v1/cluster. An older node would ignore a timer's fields, and deliver its packet at once."""
    if not cluster.get("cluster_id"):
        raise UnavailableError("the node has not joined its cluster yet")
    if (level := cluster.get("feature_level", 0)) < _LEVEL:
        cause = f"the cluster has feature level {level}, and this version needs {_LEVEL}"
        remedy = "update all nodes to 0.6.0, then run `waystation upgrade --yes`"
        raise WaystationError(f"{cause}: {remedy}", code="UNIMPLEMENTED")
