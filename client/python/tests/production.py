"""Gives most tests a namespace in a three-node cluster. The cluster uses keys and TLS, and has been restarted.

The service in systemtest/production runs the nodes. Each process of pytest has one cluster.
"""

import contextlib
import functools
import json
import os
import ssl
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from waystation import TLS, AsyncClient, Client

LONG = os.environ.get("WAYSTATION_LONG_TESTS") == "1"


@dataclass
class User:
    """A user with a key. If only `http` is set, the user connects to a node without keys or TLS."""

    http: list[str]
    grpc: str = ""
    ca: str = ""
    key: str = ""
    key_file: str = ""
    namespace: str = ""

    @property
    def address(self) -> str:
        return ",".join(self.http)

    @property
    def settings(self) -> dict[str, Any]:
        """The options for a client. They omit the namespace, because the key implies it."""
        return {"key": self.key, "namespace": "", "tls": TLS(self.ca) if self.ca else False}

    def client(self, **options: Any) -> Client:
        return Client(self.address, **self.settings | options)

    def async_client(self, **options: Any) -> AsyncClient:
        return AsyncClient(self.address, **self.settings | options)

    @property
    def url(self) -> str:
        """The URL for Celery."""
        return f"waystation://:{self.key}@{self.address}/{self.namespace}?tls_ca={self.ca}"

    def request(self, method: str, path: str, body: object = None) -> Any:
        """Call a JSON route without the client. An event stream is returned as text."""
        headers = {"Content-Type": "application/json"} | ({"Authorization": f"Bearer {self.key}"} if self.key else {})
        url = f"{'https' if self.ca else 'http'}://{self.http[0]}{path}"
        data = None if body is None else json.dumps(body).encode()
        return _send(urllib.request.Request(url, data, headers, method=method), self.ca)


class Team(User):
    """The administrator of a new namespace. `root` is the administrator of the whole cluster."""

    def __init__(self) -> None:
        users = _order("team")
        super().__init__(**users["team"])
        self.root = User(**users["root"])

    def token(self, seconds: int) -> str:
        """Return a token with the same rights as the key."""
        return _order(f"token?namespace={self.namespace}&life={seconds}s")["team"]["key"]


class Nodes:
    """Kills and starts the nodes of this process's cluster."""

    def kill(self) -> None:
        _order("kill")

    def kill_last(self) -> None:
        _order("kill-one")

    def start(self) -> None:
        _order("start")

    def restart(self) -> None:
        self.kill()
        self.start()

    @contextlib.contextmanager
    def nearly_full(self) -> Iterator[None]:
        """In a `with` block, the nodes have less free space than their disk reserve."""
        _order("fill-disks")
        try:
            yield
        finally:
            _order("free-disks")


def free_address() -> str:
    """Return a loopback address for a server. Unlike a port found by binding port 0, nothing else takes it."""
    return _send(urllib.request.Request(f"{os.environ['TEST_CLUSTERS']}/address", method="POST"))["address"]


def _order(action: str) -> Any:
    return _send(urllib.request.Request(f"{os.environ['TEST_CLUSTERS']}/{os.getpid()}/{action}", method="POST"))


@functools.cache
def _opener(ca: str) -> urllib.request.OpenerDirector:
    tls = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=ca) if ca else None)
    return urllib.request.build_opener(urllib.request.ProxyHandler({}), tls)


def _send(request: urllib.request.Request, ca: str = "") -> Any:
    try:
        with _opener(ca).open(request) as answer:
            text = answer.read().decode()
    except urllib.error.HTTPError as error:
        if error.code == 503:  # the request had no effect, as during an election
            time.sleep(float(error.headers["Retry-After"]))
            return _send(request, ca)
        error.add_note(error.read().decode())
        raise
    return text if "event-stream" in answer.headers.get("Content-Type", "") else json.loads(text or "{}")
