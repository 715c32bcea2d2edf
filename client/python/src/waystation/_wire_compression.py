"""Compresses whole messages with gzip while they travel. Handlers and the stored packets never see it.

A client cannot know whether a node, or a proxy in front of it, accepts compressed requests. So it tries. A refused
request has stored nothing, and is sent again uncompressed.
"""

from __future__ import annotations

import asyncio
import zlib
from time import monotonic

from ._errors import OutcomeUnknownError
from ._settings import is_loopback

ACCEPT_GZIP_FRAMES = {"Accept": "application/x-waystation-frames; compression=gzip"}

_GZIP = 31  # the value of zlib's `wbits` that selects the gzip format
_MIN_BYTES = 4 << 10  # a smaller request fits into a few TCP segments anyway
_BYTES_PER_SECOND = 16 << 20  # further requests are sent uncompressed, so that gzip does not slow a fast network
_SLICE = 128 << 10  # the IO thread runs its other tasks after compressing this many bytes
_PAUSE = 60.0  # how long an address gets no compressed requests after it has refused one


class WireCompression:
    """Decides which of a client's messages are compressed. Its methods run on the IO thread."""

    def __init__(self, setting: bool | None) -> None:
        self._setting = setting
        self._allowance, self._updated = float(_BYTES_PER_SECOND), monotonic()
        self._paused_until: dict[str, float] = {}

    def applies_to(self, address: str) -> bool:
        return not is_loopback(address) if self._setting is None else self._setting

    async def compress(self, address: str, body: bytes) -> bytes | None:
        """Return the compressed body of a request, or None if the body should be sent as it is."""
        if len(body) < _MIN_BYTES or not self.applies_to(address) or _looks_random(body):
            return None
        now = monotonic()
        self._allowance = min(self._allowance + (now - self._updated) * _BYTES_PER_SECOND, _BYTES_PER_SECOND)
        self._updated = now
        if self._allowance <= 0 or now < self._paused_until.get(address, 0.0):
            return None
        self._allowance -= len(body)
        compressor, parts = zlib.compressobj(1, wbits=_GZIP), []
        for at in range(0, len(body), _SLICE):
            if at:
                await asyncio.sleep(0)
            parts.append(compressor.compress(memoryview(body)[at : at + _SLICE]))
        compressed = b"".join([*parts, compressor.flush()])
        return compressed if len(compressed) < len(body) else None

    def refused(self, address: str) -> None:
        now = monotonic()
        self._paused_until = {other: until for other, until in self._paused_until.items() if until > now}
        self._paused_until[address] = now + _PAUSE


def expand_frame(payload: bytes, limit: int) -> bytes:
    """Decompress a frame of a work stream. Raises OutcomeUnknownError if it is damaged, or exceeds `limit` bytes."""
    decompressor = zlib.decompressobj(_GZIP)
    try:
        expanded = decompressor.decompress(payload, limit + 1)
    except zlib.error as error:
        raise OutcomeUnknownError(f"a compressed frame is damaged: {error}") from None
    if len(expanded) > limit:
        raise OutcomeUnknownError(f"a compressed frame expands to more than {limit} bytes: is this a node's address?")
    if not decompressor.eof or decompressor.unused_data:
        raise OutcomeUnknownError("a compressed frame is damaged: it is not one complete gzip member")
    return expanded


def _looks_random(body: bytes) -> bool:
    """Check a sample of 64 bytes. Random bytes have about 57 different values, while text has about 25."""
    third = len(body) // 3
    return len({*body[third : third + 32], *body[2 * third : 2 * third + 32]}) > 48
