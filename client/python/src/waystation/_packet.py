"""A packet as its publisher sees it: options, checks, encoding and receipt."""

from __future__ import annotations

import functools
import json
import math
import os
from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime
from typing import Any, Literal, NamedTuple, TypedDict, TypeVar

from . import _proto
from ._compression import MAX_DECODED, compressor
from ._duration import Duration, to_seconds
from ._errors import InvalidArgumentError, check_type, wrong_type
from ._timer import check_timer, is_timer

Content = bytes | bytearray | memoryview | str

_T = TypeVar("_T")
_MAX_CONTENT = 8 << 20
_MAX_REPO = 512
_MAX_OVERHEAD = 60 << 10  # a node allows 64 KiB besides the content, and the position needs a part of that
_MAX_DURATION = 315_576_000_000  # the most seconds that a google.protobuf.Duration can hold
_COMPRESS_FROM = 1024
_PRIORITIES = {"normal": 0, "high": 1, "low": 2}
_FLAGS = ("unordered", "id_by_content", "forget_idle", "first_wins")
_PLAIN_OPTIONS = {"id": "packet_id", "timer": "timer"} | {
    name: name for name in (*_FLAGS, "kind", "cost", "traceparent", "from_worker")
}
_MIN_TIMER_AT = 365 * 86_400  # a time in 1970 comes from a zero or a wrong unit, and would fire at once
_WANTED = {"cost": "an int"} | dict.fromkeys(_FLAGS, "True or False")


class PacketOptions(TypedDict, total=False):
    """The optional fields of a packet. None means the default, and durations are seconds or timedeltas."""

    json: object
    """A value to send as JSON, instead of the content. Without content, None is sent as null."""
    id: str | None
    """A resend with this id to the same repository is not stored. Another kind or content raises IdConflictError."""
    first_wins: bool | None
    """The packet is a duplicate of an earlier one with its id, even if their kinds or contents differ."""
    kind: str | None
    """A label by which groups can filter."""
    metadata: Mapping[str, str] | None
    priority: Literal["normal", "high", "low"] | None
    time_to_live: Duration | None
    """The packet becomes a dead letter if it still waits after this time."""
    deliver_after: Duration | None
    """The packet waits for this long, and the repository's later packets wait behind it."""
    timer_in: Duration | None
    """The packet is a timer: it enters its repository only after this time, and delays nothing until then.

    If this or `timer_at` is passed, one of them must not be None.
    """
    timer_at: datetime | None
    """Like `timer_in`, with a time that is at most 366 days ahead. It needs a time zone."""
    timer: str | None
    """The timer's name. A later timer of that name in the same repository replaces it."""
    cost: int | None
    """The packet's estimated share of a group's budget."""
    unordered: bool | None
    """The packet neither waits for the repository's other packets, nor holds them up."""
    id_by_content: bool | None
    """The node derives the id from the content, kind and metadata."""
    id_window: Duration | None
    """The id lasts for exactly this long, from a second to 7 days, even if the packet waits longer."""
    forget_idle: bool | None
    """If the repository is new, the node forgets it once it is idle. Its sequences need not start at 1."""
    traceparent: str | None


class Receipt(NamedTuple):
    """Confirms that a packet is on the disks of a majority of its replicas."""

    repo: str
    """For an unordered packet, this is the name with its suffix."""
    id: str
    sequence: int
    """It is 0 for a timer, which gets its sequence when it fires."""
    duplicate: bool = False
    """The packet was already stored. The client's own resends can also set this."""
    content_differs: bool = False
    """The packet has `first_wins` and the stored one has another content or kind, or the stored one was erased."""
    dead_group: str = ""
    """The group, if any, in which the already stored packet is the dead letter `dead_sequence`."""
    dead_sequence: int = 0
    withdrawn: str = ""
    """Why the already stored packet will not be delivered, if it was cancelled or erased."""


def random_name() -> str:
    return os.urandom(16).hex()


def iterate(packets: Iterable[_T]) -> Iterator[_T]:
    try:
        return iter(packets)
    except TypeError:
        raise wrong_type("packets", packets, "a list or another iterable") from None


def content_of(content: _T | None, options: Mapping[str, Any], field: str = "content") -> _T | bytes:
    """Return the content, or else the option `json` in compact UTF-8, as httpx sends it."""
    if content is not None:
        if options.get("json") is not None:
            raise InvalidArgumentError(f"is set together with {field}: remove one of them", field="json")
        return content
    if "json" not in options:
        raise InvalidArgumentError("is missing: pass bytes or str, or a value as the option json", field=field)
    try:
        text = json.dumps(options["json"], ensure_ascii=False, allow_nan=False, separators=(",", ":"))
        return text.encode(errors="backslashreplace")  # half a surrogate pair becomes its escape in JSON
    except (TypeError, ValueError, RecursionError) as error:
        raise InvalidArgumentError(f"is not a JSON value: {error}", field="json") from None


def to_bytes(content: Content, field: str = "content") -> bytes:
    """Convert content to bytes. Text is encoded as UTF-8, and a mutable buffer is copied."""
    if isinstance(content, str):
        try:
            return content.encode()
        except UnicodeError as error:
            raise InvalidArgumentError(f"is not valid Unicode: {error}", field=field) from None
    if isinstance(content, bytes | bytearray | memoryview):
        return bytes(content)
    raise wrong_type(field, content, "bytes or str" + (", or a value as json=" if field == "content" else ""))


def build_packet(repo: str, content: Content, options: Mapping[str, Any], compression: str | None = None) -> Any:
    """Build a CodePacket. Configurable limits are checked by the node, not here."""
    data, encoding = content if type(content) is bytes else to_bytes(content), 0
    if compression and len(data) >= _COMPRESS_FROM and not options.get("id_by_content"):
        if len(data) > MAX_DECODED:
            cause = f"{len(data)} bytes, but workers decompress at most {MAX_DECODED}"
            raise InvalidArgumentError(cause, field="content")
        number, compress = compressor(compression)
        if len(smaller := compress(data)) <= len(data) // 8 * 7:
            data, encoding = smaller, number
    if len(data) > _MAX_CONTENT:
        raise InvalidArgumentError(f"{len(data)} bytes, at most {_MAX_CONTENT}", field="content")
    packet, name, value = _proto.CodePacket(), "repo", repo
    try:
        packet.repo_id = repo
        packet.content = data
        if encoding:
            packet.content_encoding = encoding
        for name, value in options.items():
            if name not in PacketOptions.__optional_keys__ and name != "from_worker":  # only Celery's workers set it
                raise ValueError("is not an option: use " + ", ".join(PacketOptions.__annotations__))
            if value is not None and name != "json":  # `content_of` has made it the content
                _set_option(packet, name, value)
    except TypeError:  # protobuf's message names no type
        raise wrong_type(name, value, _WANTED.get(name, "a str")) from None
    except ValueError as error:
        raise InvalidArgumentError(str(error), field=name) from None
    if options.get("timer") or is_timer(options):
        check_timer(packet)
    return packet


def encode_packet(repo: str, content: Content, options: Mapping[str, Any], compression: str | None) -> bytes:
    """Return an encoded CodePacket. Raise an error if the packet would make a node refuse the whole frame."""
    if type(repo) is not str:  # before the cache, which needs a hashable name
        check_type("repo", repo, str, "a str")
    if not options and not compression and type(content) is bytes and len(content) <= _MAX_CONTENT:
        # Encoding by hand is four times as fast as building a protobuf message.
        return _repo_field(repo) + _proto.varint(len(content)) + content
    _repo_field(repo)
    packet = build_packet(repo, content, options, compression)
    data: bytes = packet.SerializeToString()
    if len(data) > _MAX_OVERHEAD and len(data) - len(packet.content) > _MAX_OVERHEAD:
        raise InvalidArgumentError("the fields beside the content exceed 60 KiB", field="metadata")
    return data


@functools.lru_cache(1 << 14)
def _repo_field(repo: str) -> bytes:
    """Validate a repository name. Return its encoded field, followed by the protobuf tag of the content field."""
    name = encode_repo(repo)
    return b"\x0a" + _proto.varint(len(name)) + name + b"\x12"


def encode_repo(repo: str) -> bytes:
    check_type("repo", repo, str, "a str")
    name = to_bytes(repo, "repo")
    if not 0 < len(name) <= _MAX_REPO:
        raise InvalidArgumentError(f"{len(name)} bytes: a name has 1 to {_MAX_REPO}", field="repo")
    return name


def _set_option(packet: Any, name: str, value: Any) -> None:
    if name in _PLAIN_OPTIONS:
        setattr(packet, _PLAIN_OPTIONS[name], value)
    elif name == "metadata":
        if not isinstance(value, Mapping) or not all(isinstance(v, str) for pair in value.items() for v in pair):
            raise ValueError("must be a mapping whose keys and values are str")
        packet.metadata.update(value)
    elif name == "priority":
        if value not in _PRIORITIES:
            raise ValueError(f"{value!r} is not a priority: use 'normal', 'high' or 'low'")
        packet.priority = _PRIORITIES[value]
    elif name == "timer_at":
        if isinstance(value, datetime) and value.utcoffset() is None:  # it may be meant as local time, or as UTC
            raise ValueError(f"{value} has no time zone: use datetime.now(UTC), or astimezone() for a local time")
        if not isinstance(value, datetime) or value.timestamp() < _MIN_TIMER_AT:
            raise ValueError(f"{value!r} is not a datetime after 1970: for a duration, pass timer_in")
        packet.timer_at.FromDatetime(value)
    elif not isinstance(value := to_seconds(value), int | float) or not abs(value) <= _MAX_DURATION:
        raise ValueError(f"{value!r} is not a duration: pass seconds or a timedelta, 0 or more")
    elif name == "timer_in":  # rounded up, so that the timer is not early; the node would read 0 as "no timer"
        packet.timer_in.FromMilliseconds(max(math.ceil(round(value * 1000, 3)), 1))
    elif value < 0:
        raise ValueError(f"{value!r} is not a duration: pass seconds or a timedelta, 0 or more")
    elif value:
        getattr(packet, name).FromMilliseconds(max(round(value * 1000), 1))
