"""Sends pulses: messages that tell a node that a worker's process still runs. This module runs on the IO thread.

No thread can send pulses while a handler holds the interpreter lock, so a helper process sends them for all streams.
If the helper cannot run, the node never gets a pulse, and then assumes that a silent worker is busy.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
import os
import sys
from typing import Any

from .. import _proto, _runtime
from .._settings import Settings

if sys.platform != "win32":
    import posix  # used instead of `os`, whose functions need the application's thread under gevent and eventlet

log = logging.getLogger("waystation")

_PROGRAM = os.path.join(os.path.dirname(os.path.abspath(__file__)), "pulse_program.py")
_START_TIMEOUT = 5.0
_FIRST_PULSE_TIMEOUT = 1.0
_RESTART_DELAY = 0.2


class Pulses:
    """Manages the helper process that sends pulses. The helper is restarted if killed, and exits with the worker."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._started = asyncio.Event()
        # Maps a stream's path to its connection settings, and to an event that is set after its first pulse.
        self._streams: dict[str, tuple[dict[str, Any], asyncio.Event]] = {}
        self._input: int | None = None
        self._unsent = self._unread = b""
        self._starter = 0  # the pid of the intermediate process that forks the helper; 0 once the helper is ready
        self._warned = False
        self._loop.call_later(_START_TIMEOUT, self._started.set)
        self._start()

    async def wait_started(self) -> None:
        await self._started.wait()

    async def add(self, settings: Settings, address: str, path: str, interval: float, *, wait: bool) -> None:
        """Start sending pulses for a stream. If `wait` is true, wait briefly for the first pulse."""
        tls = None
        if settings.tls_for(address):
            if (files := settings.tls_files()) is None:
                return self._warn("another process cannot use an ssl.SSLContext: pass TLS(ca=...) instead")
            tls = [file and os.path.abspath(file) for file in (files.ca, files.cert, files.key)]
        headers = {**settings.headers(), "Content-Type": _proto.CONTENT_TYPE}
        target, arrived = {"address": address, "headers": headers, "tls": tls, "interval": interval}, asyncio.Event()
        self._streams[path] = target, arrived
        self._send(path, target)
        if wait and self._input is not None:
            self._loop.call_later(min(interval, _FIRST_PULSE_TIMEOUT), arrived.set)
            await arrived.wait()

    def remove(self, path: str) -> None:
        if self._streams.pop(path, None):
            self._send(path, None)

    def _start(self) -> None:
        if not hasattr(os, "posix_spawn") or not os.path.isfile(_PROGRAM) or getattr(sys, "frozen", False):
            return self._warn("this system or bundle cannot start their process")
        try:
            self._starter, self._input, output = _spawn()
        except OSError as error:
            return self._warn(f"start their process: {error}")
        self._loop.add_reader(output, self._read, self._input, output)
        for path, (target, _) in self._streams.items():
            self._send(path, target)

    def _send(self, path: str, target: dict[str, Any] | None) -> None:
        if self._input is not None:
            self._unsent += json.dumps([path, target]).encode() + b"\n"
            self._flush(self._input)

    def _flush(self, pipe: int) -> None:
        with contextlib.suppress(OSError):  # a full pipe is retried below, and `_read` handles a closed pipe
            self._unsent = self._unsent[posix.write(pipe, self._unsent) :]
        if self._unsent:
            self._loop.add_writer(pipe, self._flush, pipe)
        else:
            self._loop.remove_writer(pipe)

    def _read(self, pipe: int, output: int) -> None:
        data = posix.read(output, 1 << 16)
        starter, self._starter = self._starter, 0
        if starter:
            with contextlib.suppress(ChildProcessError):  # the application may have reaped the child already
                posix.waitpid(starter, 0)
            self._started.set()
        *paths, self._unread = (self._unread + data).split(b"\n")
        for path in paths:
            if stream := self._streams.get(path.decode()):
                stream[1].set()
        if data:
            return
        self._loop.remove_reader(output)
        self._loop.remove_writer(pipe)
        posix.close(output)
        posix.close(pipe)
        self._input, self._unsent = None, b""
        if starter:
            self._warn(f"{_PROGRAM} ended at its start")
        else:
            self._loop.call_later(_RESTART_DELAY, self._start)

    def _warn(self, cause: str) -> None:
        self._started.set()
        if not self._warned:
            self._warned = True
            log.warning("this worker sends no pulses, so it keeps its packets if it is suspended: %s", cause)


def _spawn() -> tuple[int, int, int]:
    """Start the program. Return its process id, and the pipes to its input and from its output."""
    python = sys.executable or ""
    if not os.path.basename(python).lower().startswith(("python", "pypy")):  # under uWSGI, sys.executable is not Python
        python = os.path.join(sys.base_exec_prefix, "bin", f"python3.{sys.version_info.minor}")
    with contextlib.ExitStack() as theirs, contextlib.ExitStack() as ours:
        stdin, to_input = posix.pipe()
        theirs.callback(posix.close, stdin)
        ours.callback(posix.close, to_input)
        from_output, stdout = posix.pipe()
        theirs.callback(posix.close, stdout)
        ours.callback(posix.close, from_output)
        os.set_blocking(to_input, False)
        files: list[tuple[Any, ...]] = [
            (os.POSIX_SPAWN_DUP2, stdin, 0),
            (os.POSIX_SPAWN_DUP2, stdout, 1),
            (os.POSIX_SPAWN_OPEN, 2, os.devnull, os.O_WRONLY, 0),
        ]
        command = [python, "-P", "-S", _PROGRAM, str(os.getpid())]
        pid = posix.posix_spawn(python, command, {**os.environ, "PYTHONPATH": ""}, file_actions=files, setpgroup=0)
        ours.pop_all()
    return pid, to_input, from_output


PULSES = _runtime.PerProcess(Pulses)
