"""Converts between Python's values and the API's JSON, for the generated module `admin`."""

from __future__ import annotations

import base64
import re
from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import Any, NamedTuple

from ._duration import to_seconds
from ._errors import wrong_type
from ._packet import content_of

# Maps an object's name to the keys that need a conversion, and each key to its kind: "int64", "duration", "time",
# "bytes", "ms", "json" or an object's name. The prefix "{}" means a map of such values. A list has its elements' kind.
Shapes = Mapping[str, Mapping[str, str]]

_SECONDS = {"ns": 1e-9, "us": 1e-6, "µs": 1e-6, "ms": 1e-3, "s": 1, "m": 60, "h": 3600, "d": 86400}


class Request(NamedTuple):
    """One call of a route. Arguments that are None are left out."""

    method: str
    path: str  # a template with one {} for each of the variables
    variables: tuple[str | int, ...]
    query: dict[str, Any]
    body: dict[str, Any] | None
    shape: str  # the name of the Shapes entry that describes the query and the body
    answer: str
    idempotent: bool
    lasts: bool


def to_json(value: Any, kind: str, shapes: Shapes, field: str = "") -> Any:
    """Convert an argument to JSON. Strings stay unchanged, because the node itself parses forms such as "7d"."""
    if isinstance(value, Mapping):
        if "json" in value and _kind_of("json", kind, shapes) == "json":
            value = {**value, "content": content_of(value.get("content"), value), "json": None}
        return {k: to_json(v, _kind_of(k, kind, shapes), shapes, k) for k, v in value.items() if v is not None}
    if isinstance(value, list | tuple):
        return [to_json(element, kind, shapes, field) for element in value]
    if kind == "ms" and isinstance(value, timedelta):
        return round(value.total_seconds() * 1000)
    if kind == "duration" and isinstance(value, int | float | timedelta):
        return f"{to_seconds(value):.9f}".rstrip("0").rstrip(".") + "s"
    if kind == "bytes" and isinstance(value, bytes | str):
        return base64.b64encode(value.encode() if isinstance(value, str) else value).decode()
    if isinstance(value, datetime):
        return value.astimezone().isoformat()
    if not isinstance(value, str | int | float):
        raise wrong_type(field, value, "the type in the method's signature")
    return value


def from_json(value: Any, kind: str, shapes: Shapes) -> Any:
    if not kind or value is None:
        return value
    if isinstance(value, dict):
        return {k: from_json(v, _kind_of(k, kind, shapes), shapes) for k, v in value.items()}
    if isinstance(value, list):
        return [from_json(element, kind, shapes) for element in value]
    if kind == "duration":
        seconds = sum(float(n) * _SECONDS[unit] for n, unit in re.findall(r"([0-9.]+)([a-zµ]+)", value))
        return round(-seconds if value.startswith("-") else seconds, 9)
    if kind == "time":
        return datetime.fromisoformat(value)
    return base64.b64decode(value) if kind == "bytes" else int(value)


def _kind_of(key: str, kind: str, shapes: Shapes) -> str:
    return kind[2:] if kind.startswith("{}") else shapes.get(kind, {}).get(key, "")
