"""Reads key files and PEM files, in the forms that the commands and the other clients accept.

`_work/pulse_program.py` loads this file too, so it may import only the standard library.
"""

from __future__ import annotations

import codecs
import contextlib
import os
import re
import ssl
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

StrPath = str | os.PathLike[str]

_BLOCK = re.compile(r"-----BEGIN ([A-Z0-9 ]+)-----([A-Za-z0-9+/=\s]*)-----END \1-----")
_BOUNDARY = re.compile(r"-----(?:BEGIN|END) [A-Z0-9 ]+-----")


def read_lines(path: StrPath) -> list[str]:
    """Return a key file's lines, apart from empty ones and comments."""
    data = Path(path).expanduser().read_bytes()
    text = data.decode("utf-16" if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8", "replace")
    lines = (line.removeprefix("\ufeff").strip() for line in re.split(r"[\r\n]", text))
    return [line for line in lines if line and not line.startswith("#")]


def tls_context(ca: StrPath | None, cert: StrPath | None, key: StrPath | None) -> ssl.SSLContext:
    """Return a client's context for PEM files. Raises OSError if a file is unusable."""
    if ca:
        with _as_file(_read_pem(ca, "CERTIFICATE")) as path:
            context = ssl.create_default_context(cafile=path)
    else:
        context = ssl.create_default_context()
    if cert and key:
        chain, secret = _read_pem(cert, "CERTIFICATE"), _read_pem(key, "PRIVATE KEY")[0]
        for i in range(len(chain)):  # OpenSSL wants the key's certificate first
            try:
                with _as_file([*chain[i:], *chain[:i], secret]) as path:
                    context.load_cert_chain(path)
                break
            except ssl.SSLError:
                if i == len(chain) - 1:
                    raise
    return context


def _read_pem(path: StrPath, kind: str) -> list[str]:
    """Return a file's blocks of one kind, as plain PEM. OpenSSL would silently skip some of the original ones."""
    # PEM is ASCII. Dropping zero bytes and non-ASCII bytes removes byte order marks, and converts UTF-16 to ASCII.
    text = Path(path).read_bytes().replace(b"\0", b"").decode("ascii", "ignore").replace("\r", "\n")
    text = re.sub(r"\\[nr]", "\n", re.sub(r"(?m)^[ \t]*#.*", "", text))
    if kind == "PRIVATE KEY" and re.search("BEGIN ENCRYPTED|4,ENCRYPTED", text):
        raise OSError(f"{path} has a key with a password: write it without one, with `openssl pkey -in FILE -out NEW`")
    if _BOUNDARY.search(_BLOCK.sub("", text)):
        raise OSError(f"{path} has a damaged block: copy the file again")
    blocks = [(name, re.findall(".{1,64}", "".join(body.split()))) for name, body in _BLOCK.findall(text)]
    found = [
        "\n".join([f"-----BEGIN {n}-----", *lines, f"-----END {n}-----\n"]) for n, lines in blocks if n.endswith(kind)
    ]
    if not found:
        raise OSError(f"{path} has no {kind.lower()} in it: want PEM, with BEGIN {kind}")
    return found


@contextlib.contextmanager
def _as_file(blocks: list[str]) -> Iterator[str]:
    """Yield a path with this content, because `ssl` reads a private key only from a file. On Linux it is in memory."""
    with contextlib.ExitStack() as stack:
        if sys.platform == "linux" and hasattr(os, "memfd_create"):
            file = stack.enter_context(open(os.memfd_create("pem"), "rb"))
            path = f"/proc/self/fd/{file.fileno()}"
        else:
            path = os.path.join(stack.enter_context(tempfile.TemporaryDirectory()), "pem")
        Path(path).write_text("".join(blocks), "ascii")
        yield path
