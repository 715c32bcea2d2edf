"""Encodes a kombu message as packet content. A JSON line holds the headers and properties, and the body follows."""

from __future__ import annotations

import time
from datetime import UTC, datetime
from typing import Any

from celery.utils.time import maybe_iso8601
from kombu.utils import json

_MAX_TRACEPARENT = 128
_EPOCH = datetime.fromtimestamp(0, UTC)

Envelope = dict[str, Any]
"""Has the keyword arguments of kombu's Message, and `sent_at`."""


def encode(envelope: Envelope) -> bytes:
    head = dict(envelope)
    body = head.pop("body") or b""
    if isinstance(body, str):
        body = body.encode()
    return b"%b\n%b" % (json.dumps(head).encode(), body)


def decode(content: bytes) -> Envelope:
    """Decode a packet's content. Raises ValueError if the content is not a kombu message."""
    head, _, body = content.partition(b"\n")
    try:
        envelope: Envelope = json.loads(head)
        complete = all(isinstance(envelope[name], dict) for name in ("headers", "properties", "delivery_info"))
        float(envelope["sent_at"]), float(envelope["properties"].get("expiration") or 0)
    except (ValueError, TypeError, KeyError, RecursionError):
        complete = False
    if not complete:
        raise ValueError("the packet is not a kombu message: send to this queue with Celery or kombu")
    envelope["body"] = body
    return envelope


def seconds_until_due(envelope: Envelope) -> float:
    """Return the seconds until a task's `eta`."""
    return max(_due_at(envelope) - time.time(), 0)


def _due_at(envelope: Envelope) -> float:
    if not (eta := envelope["headers"].get("eta")):
        return 0
    try:
        due: datetime = maybe_iso8601(eta)
        # Celery reads a time without a zone as UTC, whatever the settings `timezone` and `enable_utc` say.
        return (due.replace(tzinfo=due.tzinfo or UTC) - _EPOCH).total_seconds()
    except (AttributeError, OverflowError, TypeError, ValueError):  # the worker rejects such a task
        return 0


def has_expired(envelope: Envelope, queue_ttl_ms: float | None) -> bool:
    """Report whether a message has expired. A task's own expiry is left to Celery, which marks the task as revoked."""
    if is_command(envelope["delivery_info"].get("exchange")):  # control_queue_ttl is for absent workers, not busy ones
        return False
    own = None if "task" in envelope["headers"] else envelope["properties"].get("expiration")
    since = max(float(envelope["sent_at"]), _due_at(envelope))  # no worker can take a delayed task before it is due
    return any(ms and time.time() > since + float(ms) / 1000 for ms in (own, queue_ttl_ms))


def is_control(exchange: str | None) -> bool:
    """Report whether an exchange carries remote control commands or their replies."""
    return str(exchange).endswith(".pidbox")


def is_command(exchange: str | None) -> bool:
    """Report whether an exchange carries remote control commands."""
    return is_control(exchange) and not str(exchange).startswith("reply.")


def repo_of(envelope: Envelope) -> str | None:
    """Return the repository in which the message is ordered, or None for an unordered message."""
    repo = envelope["headers"].get("repo")
    return None if repo is None else str(repo)


def traceparent_of(envelope: Envelope) -> str | None:
    """Return the traceparent that OpenTelemetry added to the message, so that the node's spans join that trace."""
    header = envelope["headers"].get("traceparent")
    return header if isinstance(header, str) and header.isascii() and len(header) <= _MAX_TRACEPARENT else None
