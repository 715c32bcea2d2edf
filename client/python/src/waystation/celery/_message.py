"""Encodes a kombu message as packet content. A JSON line holds the headers and properties, and the body follows."""

from __future__ import annotations

import time
from datetime import UTC, datetime
from typing import Any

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
    """Return the seconds until a task's `eta`. Return 0 if it has no time zone, as only the worker knows the zone."""
    return max(_due_at(envelope) - time.time(), 0)


def _due_at(envelope: Envelope) -> float:
    if not (eta := envelope["headers"].get("eta")):
        return 0
    try:
        return (datetime.fromisoformat(eta) - _EPOCH).total_seconds()
    except (TypeError, ValueError):
        return 0


def has_expired(envelope: Envelope, queue_ttl_ms: float | None) -> bool:
    """Report whether a message has expired. A task's own expiry is left to Celery, which marks the task as revoked."""
    own = None if "task" in envelope["headers"] else envelope["properties"].get("expiration")
    since = max(float(envelope["sent_at"]), _due_at(envelope))  # no worker can take a delayed task before it is due
    return any(ms and time.time() > since + float(ms) / 1000 for ms in (own, queue_ttl_ms))


def repo_of(envelope: Envelope) -> str | None:
    """Return the repository in which the message is ordered, or None for an unordered message."""
    repo = envelope["headers"].get("repo")
    return None if repo is None else str(repo)


def traceparent_of(envelope: Envelope) -> str | None:
    """Return the traceparent that OpenTelemetry added to the message, so that the node's spans join that trace."""
    header = envelope["headers"].get("traceparent")
    return header if isinstance(header, str) and header.isascii() and len(header) <= _MAX_TRACEPARENT else None
