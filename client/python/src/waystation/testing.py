"""Helpers for tests: a real node, which is also pytest's fixture `waystation_node`, and a simulated group."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import tempfile
import time
import urllib.request
from pathlib import Path
from typing import Any, Self

from ._async_client import AsyncClient
from ._client import Client
from ._simulated import SimulatedGroup

__all__ = ["SimulatedGroup", "TemporaryNode"]

_START_TIMEOUT = 60.0
_STOP_TIMEOUT = 15.0


class TemporaryNode:
    """A node on free loopback ports, with its data in a temporary folder. Use it in a `with` statement.

    `flags` are added to the node's command line. The program is `binary`, or else WAYSTATION_BIN, or else
    `waystation` on the PATH. The node ignores the other WAYSTATION_ variables.
    """

    address: str
    """The HTTP address, for a client."""
    grpc_address: str
    data_dir: Path

    def __init__(self, *flags: str, binary: str | os.PathLike[str] | None = None) -> None:
        self.binary = _find_binary(binary)
        self._flags = flags
        self._folder: Path | None = None
        self._process: subprocess.Popen[bytes] | None = None
        self._owner = os.getpid()

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.close()

    def client(self, **options: Any) -> Client:
        """Return a client of this node, which ignores the WAYSTATION_ variables."""
        return Client(self.address, **{"key": "", "namespace": "", "tls": False, **options})

    def async_client(self, **options: Any) -> AsyncClient:
        """Return an AsyncClient of this node, which ignores the WAYSTATION_ variables."""
        return AsyncClient(self.address, **{"key": "", "namespace": "", "tls": False, **options})

    def start(self) -> None:
        """Start the node and wait until it serves. After `stop`, it has the same data and addresses again."""
        if self._process is not None:
            raise RuntimeError("the node is already running")
        if self._folder is None:
            self._folder = Path(tempfile.mkdtemp(prefix="waystation-"))
            self.data_dir = self._folder / "data"
            self._addresses = dict.fromkeys(("grpc", "http", "gossip", "peer"), "127.0.0.1:0")
        command = [self.binary, f"--data-dir={self.data_dir}", "--join=none"]
        command += [f"--{'listen' if name == 'grpc' else name}={at}" for name, at in self._addresses.items()]
        environment = {name: value for name, value in os.environ.items() if not name.startswith("WAYSTATION_")}
        with open(self._folder / "log", "ab") as log:
            self._process = subprocess.Popen(
                [*command, *self._flags], stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment
            )
        deadline = time.monotonic() + _START_TIMEOUT
        while not self._is_ready():
            if self._process.poll() is not None or time.monotonic() > deadline:
                self.stop(kill=True)
                raise RuntimeError(f"the node did not start:\n{self.log()[-4000:]}")
            time.sleep(0.01)

    def stop(self, *, kill: bool = False) -> None:
        """Stop the node and keep its data. If `kill` is true, the node ends at once, as in a crash."""
        process, self._process = self._process, None
        if process is None:
            return
        try:
            if not kill:
                process.terminate()
                process.wait(_STOP_TIMEOUT)
        finally:
            process.kill()
            process.wait()

    def restart(self, *, kill: bool = False) -> None:
        self.stop(kill=kill)
        self.start()

    def close(self) -> None:
        """End the node and delete its data. In a forked child process, this does nothing."""
        if self._folder is not None and os.getpid() == self._owner:
            self.stop(kill=True)
            shutil.rmtree(self._folder, ignore_errors=True)
            self._folder = None

    @property
    def pid(self) -> int:
        if self._process is None:
            raise RuntimeError("the node is not running")
        return self._process.pid

    def log(self) -> str:
        """Return the node's log output so far."""
        return (self._folder / "log").read_text(errors="replace") if self._folder else ""

    def _is_ready(self) -> bool:
        try:
            endpoints = json.loads((self.data_dir / "endpoints.json").read_text())
            if endpoints["pid"] != self.pid:  # the file is from an earlier process that was killed
                return False
            self._addresses = endpoints["addresses"]
            self.address, self.grpc_address = self._addresses["http"], self._addresses["grpc"]
            direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            direct.open(f"http://{self.address}/readyz", timeout=5).close()
        except OSError as error:
            return getattr(error, "code", 503) != 503  # any other status means ready, as a TLS port refuses plain HTTP
        return True


def _find_binary(given: str | os.PathLike[str] | None) -> str:
    name = os.fspath(given or os.environ.get("WAYSTATION_BIN") or "waystation")
    if found := shutil.which(name):
        return found
    raise FileNotFoundError(
        f"the node's program {name!r} was not found: in Waystation's source folder, run `go build -o waystation .`, "
        "then put the file on the PATH, or set WAYSTATION_BIN to its path"
    )
