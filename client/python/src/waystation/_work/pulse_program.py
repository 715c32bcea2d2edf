"""The program that sends a worker's pulses while the worker's process is not stopped. `pulse.py` starts it.

Each input line is a JSON pair: [stream's path, connection settings]. Null settings mean that the stream has ended. The
program prints an empty line when it is ready. After a stream's first pulse, it prints the stream's path. It runs
without site-packages, so it may import only the standard library.
"""

import contextlib
import functools
import http.client
import importlib.machinery
import json
import os
import signal
import ssl
import subprocess
import sys
import threading
import time
import types
from typing import Any

_PULSE = b"\x40\x01"  # an encoded WorkRequest with only the field `pulse` set
_RETRY_INTERVAL = 0.25


def _is_running(pid: int) -> bool:
    """Report whether a process is alive, and not stopped by a signal or a debugger."""
    if sys.platform == "linux":
        with open(f"/proc/{pid}/stat", "rb") as file:
            state = file.read().rpartition(b")")[2]
    else:
        state = subprocess.run(["/bin/ps", "-o", "stat=", "-p", str(pid)], capture_output=True, check=False).stdout
    return state.strip()[:1] not in (b"T", b"t", b"Z", b"")


@functools.lru_cache(8)
def _tls_context(ca: str | None, cert: str | None, key: str | None, *_versions: int) -> ssl.SSLContext:
    path = os.path.join(os.path.dirname(os.path.dirname(__file__)), "_files.py")
    files = types.ModuleType("_files")  # importing it would import the whole package
    importlib.machinery.SourceFileLoader(files.__name__, path).exec_module(files)
    context: ssl.SSLContext = files.tls_context(ca, cert, key)
    return context


def _connect(address: str, files: list[str | None] | None, timeout: float) -> http.client.HTTPConnection:
    if files is None:
        return http.client.HTTPConnection(address, timeout=timeout)
    context = _tls_context(*files, *(os.stat(file).st_mtime_ns for file in files if file))
    return http.client.HTTPSConnection(address, timeout=timeout, context=context)


def _send_pulses(worker: int, path: str, target: dict[str, Any], ended: threading.Event) -> None:
    connection, first, due = None, True, 0.0
    while not ended.wait(max(due - time.monotonic(), 0)):
        began = time.monotonic()
        due = began + _RETRY_INTERVAL
        try:
            if not _is_running(worker) and not first:  # always send the first pulse: it enables the node's check
                continue
            connection = connection or _connect(target["address"], target["tls"], target["interval"] + 2)
            connection.request("POST", path, _PULSE, target["headers"])
            response = connection.getresponse()
            response.read()
            due = began + target["interval"]
            if first and response.status == http.HTTPStatus.NO_CONTENT:
                first = False
                os.write(1, path.encode() + b"\n")
        except (OSError, http.client.HTTPException):
            connection = None


def _exit_after(worker: int) -> None:
    """Exit when the worker exits. Waiting for EOF is not enough, as the worker's forked children keep stdin open."""
    with contextlib.suppress(OSError):
        while True:
            os.kill(worker, 0)
            time.sleep(1)
    os._exit(0)


def _main() -> None:
    worker = int(sys.argv[1])
    if os.fork():  # detach, so that the application does not see an unexpected child process
        os._exit(0)
    os.setsid()
    os.chdir("/")
    os.closerange(3, max(map(int, os.listdir("/dev/fd"))) + 1)
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT):
        signal.signal(number, signal.SIG_IGN)  # systemd signals the whole service, but a drain still needs pulses
    _is_running(worker)  # fail early if this system does not expose process states
    threading.Thread(target=_exit_after, args=[worker], daemon=True).start()
    os.write(1, b"\n")
    streams: dict[str, threading.Event] = {}
    for path, target in map(json.loads, sys.stdin):
        if target is None:
            streams.pop(path).set()
        else:
            streams[path] = threading.Event()
            threading.Thread(target=_send_pulses, args=[worker, path, target, streams[path]], daemon=True).start()


if __name__ == "__main__":
    _main()
