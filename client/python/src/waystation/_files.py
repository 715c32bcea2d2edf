"""Reads key files and PEM files.

`_work/pulse_program.py` loads this file too, so it may import only the standard library.
"""

from __future__ import annotations

import json
import os
import re
import ssl
from pathlib import Path
from typing import NoReturn

StrPath = str | os.PathLike[str]

_WANT_PEM = "want PEM in UTF-8, with its line breaks and without indentation"


def read_lines(path: StrPath) -> list[str]:
    """Return a key file's lines, apart from empty ones and comments."""
    data = Path(path).expanduser().read_bytes()
    text = data.decode(json.detect_encoding(data), "replace")  # it knows the byte order marks
    lines = (line.strip() for line in re.split(r"[\r\n]", text))
    return [line for line in lines if line and not line.startswith("#")]


def tls_context(ca: StrPath | None, cert: StrPath | None, key: StrPath | None) -> ssl.SSLContext:
    """Return a client's context for PEM files. Raises OSError if a file is unusable."""

    def refuse_password() -> NoReturn:  # OpenSSL would ask for it in the terminal
        raise OSError(f"{key} has a key with a password: write it without one, with `openssl pkey -in FILE -out NEW`")

    try:
        context = ssl.create_default_context(cafile=ca)
    except OSError as error:
        raise OSError(f"{ca} has no usable certificate ({error}): {_WANT_PEM}") from None
    try:
        if cert and key:
            context.load_cert_chain(cert, key, refuse_password)
    except OSError as error:
        remedy = f"{_WANT_PEM}, and the key's certificate first"
        raise OSError(f"{cert} and {key} cannot be used ({error}): {remedy}") from None
    return context
