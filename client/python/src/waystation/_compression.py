"""Compression of a packet's content, in the formats that the Go client reads and writes."""

from __future__ import annotations

import functools
import gzip
import importlib
import zlib
from collections.abc import Callable
from typing import Any

from ._errors import InvalidArgumentError

IDENTITY, GZIP, ZSTD = 0, 1, 2

# Without a limit, a few KiB of compressed zeros could exhaust a worker's memory.
MAX_DECODED = 64 << 20
# Input is decompressed in pieces because zstandard cannot limit its output. One piece expands to at most 32 MiB.
_PIECE = 1024


@functools.cache
def _zstd() -> Any:
    for name in ("compression.zstd", "zstandard"):
        try:
            return importlib.import_module(name)
        except ImportError:
            continue
    raise InvalidArgumentError("zstd needs Python 3.14, or `pip install zstandard`", field="compression")


def compressor(name: str) -> tuple[int, Callable[[bytes], bytes]]:
    """Return an encoding's number in the protocol, and its compression function."""
    if name == "gzip":
        return GZIP, functools.partial(gzip.compress, compresslevel=1, mtime=0)
    if name == "zstd":
        return ZSTD, functools.partial(_zstd().compress, level=1)
    raise InvalidArgumentError(f"{name!r} is not supported: use 'gzip' or 'zstd'", field="compression")


def decompress(content: bytes, encoding: int) -> bytes:
    """Return the original content. Raises InvalidArgumentError if it is damaged, or larger than 64 MiB."""
    if encoding == IDENTITY:
        return content
    if encoding not in (GZIP, ZSTD):
        raise InvalidArgumentError(f"{encoding} is unknown: update this package", field="content_encoding")
    module = zlib if encoding == GZIP else _zstd()
    decoded, at = bytearray(), 0
    try:
        while at < len(content) and len(decoded) <= MAX_DECODED:  # the content may have several frames
            decoder = _decoder(module)
            while not decoder.eof and len(decoded) <= MAX_DECODED:
                if not (piece := content[at : at + _PIECE]):
                    raise EOFError("it is cut off")
                decoded += decoder.decompress(piece)
                at += len(piece) - len(decoder.unused_data)
    except Exception as error:  # each compression module raises different exception types
        raise InvalidArgumentError(f"decompress: {error}", field="content") from None
    if len(decoded) > MAX_DECODED:
        raise InvalidArgumentError("is larger than 64 MiB when decompressed", field="content")
    return bytes(decoded)


def _decoder(module: Any) -> Any:
    if module is zlib:
        return zlib.decompressobj(wbits=31)
    decoder = module.ZstdDecompressor()
    return decoder.decompressobj() if module.__name__ == "zstandard" else decoder
