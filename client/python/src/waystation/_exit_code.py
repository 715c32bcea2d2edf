"""Makes a program fail that ends with unsent packets."""

from __future__ import annotations

import sys
from typing import Any, TextIO


class _FailingStream:
    """Passes everything to a stream, but fails the interpreter's last flush."""

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)

    def flush(self) -> None:
        self._stream.flush()
        if sys.is_finalizing():
            raise OSError("packets are unsent")


def fail_exit() -> None:
    """Let the program exit with 120, which is Python's code for buffered data that could not be written.

    An exit hook cannot set the code, and `os._exit` would skip the application's other hooks and its open files.
    """
    sys.stderr = _FailingStream(sys.stderr)
