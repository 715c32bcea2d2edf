"""Formats HTTP/1.1 request heads and parses responses. This module does no IO.

The standard library has no asynchronous HTTP client, and any other would add a dependency. A node's answers need only
this small part of the protocol.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from enum import Enum, auto

_MAX_HEAD = 64 << 10
_STATUS_LINE = re.compile(r"HTTP/1\.([01]) ([1-9][0-9][0-9])(?: .*)?")
_CHUNK_SIZE = re.compile(rb"([0-9A-Fa-f]{1,15})[ \t]*(?:;.*)?")


class ProtocolError(Exception):
    """The peer does not speak HTTP/1.1."""


def request_head(method: str, path: str, headers: Mapping[str, str]) -> bytes:
    lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
    return f"{method} {path} HTTP/1.1\r\n{lines}\r\n".encode("ascii")


class _State(Enum):
    HEAD = auto()
    BODY = auto()
    UNTIL_CLOSE = auto()
    CHUNK_SIZE = auto()
    CHUNK = auto()
    CHUNK_END = auto()
    TRAILERS = auto()
    DONE = auto()


class ResponseParser:
    """Parses one response. `status` is 0 until the head is complete. The names in `headers` are in lower case."""

    def __init__(self) -> None:
        self.status = 0
        self.headers: dict[str, str] = {}
        self.keep_alive = False
        self._state = _State.HEAD
        self._rest = b""
        self._remaining = 0

    @property
    def done(self) -> bool:
        return self._state is _State.DONE

    def feed(self, data: bytes) -> list[memoryview]:
        """Parse the next bytes of the connection, and return the parts of the body that they contain."""
        data, at, parts = self._rest + data, 0, []
        while at < len(data):
            if self._state is _State.DONE:
                raise ProtocolError("data follows the response")
            if self._state is _State.UNTIL_CLOSE:
                parts.append(memoryview(data)[at:])
                at = len(data)
            elif self._state in (_State.BODY, _State.CHUNK):
                parts.append(memoryview(data)[at : at + self._remaining])
                at += len(parts[-1])
                self._remaining -= len(parts[-1])
                if not self._remaining:
                    self._state = _State.DONE if self._state is _State.BODY else _State.CHUNK_END
            else:
                if self._state is _State.HEAD and not b"HTTP/".startswith(data[at : at + 5]):
                    raise ProtocolError("the answer is not HTTP/1.1")
                separator = b"\r\n\r\n" if self._state is _State.HEAD else b"\r\n"
                end = data.find(separator, at)
                if end < 0:
                    if len(data) - at > _MAX_HEAD:
                        raise ProtocolError("a header is too long")
                    break
                self._take_text(data[at:end])
                at = end + len(separator)
        self._rest = data[at:]
        return parts

    def feed_eof(self) -> None:
        if self._state is _State.UNTIL_CLOSE:
            self._state = _State.DONE

    def _take_text(self, text: bytes) -> None:
        if self._state is _State.HEAD:
            self._take_head(text.decode("latin-1"))
        elif self._state is _State.TRAILERS:
            self._state = _State.TRAILERS if text else _State.DONE
        elif self._state is _State.CHUNK_END and not text:
            self._state = _State.CHUNK_SIZE
        elif self._state is _State.CHUNK_SIZE and (size := _CHUNK_SIZE.fullmatch(text)):
            self._remaining = int(size[1], 16)
            self._state = _State.CHUNK if self._remaining else _State.TRAILERS
        else:
            raise ProtocolError("a chunk is malformed")

    def _take_head(self, head: str) -> None:
        first, *lines = head.split("\r\n")
        match = _STATUS_LINE.fullmatch(first)
        if not match:
            raise ProtocolError("the status line is malformed")
        if int(match[2]) < 200:
            return
        self.status = int(match[2])
        self.headers = {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in lines)}
        self.keep_alive = match[1] == "1" and "close" not in self.headers.get("connection", "").lower()
        length = self.headers.get("content-length")
        if self.status in (204, 304):
            self._state = _State.DONE
        elif "chunked" in self.headers.get("transfer-encoding", "").lower():
            self._state = _State.CHUNK_SIZE
        elif length is None:
            self._state, self.keep_alive = _State.UNTIL_CLOSE, False
        elif re.fullmatch(r"[0-9]{1,18}", length):
            self._remaining = int(length)
            self._state = _State.BODY if self._remaining else _State.DONE
        else:
            raise ProtocolError("Content-Length is malformed")


class EventParser:
    """Parses server-sent events. `last_id` is the id of the last complete event."""

    def __init__(self, last_id: str = "") -> None:
        self.last_id = last_id
        self._rest = b""
        self._fields: dict[str, str] = {}

    def feed(self, data: bytes) -> list[tuple[str, str]]:
        """Parse the next bytes, and return the name and data of each completed event."""
        *lines, self._rest = (self._rest + data).split(b"\n")
        events = []
        for line in lines:
            if text := line.removesuffix(b"\r").decode(errors="replace"):
                name, _, value = text.partition(":")
                self._fields[name] = value.removeprefix(" ")  # a node never splits a field over several lines
                continue
            fields, self._fields = self._fields, {}
            self.last_id = fields.get("id", self.last_id)
            if "data" in fields:
                events.append((fields.get("event", "message"), fields["data"]))
        return events
