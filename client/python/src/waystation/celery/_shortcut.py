"""Sends requests directly from the caller's thread.

Celery sends one task, or stores one result, and waits for the answer. Such requests cannot be batched, and passing
each to the client's IO thread and back takes more CPU than the request itself. So the shortcut tries a request once on
a blocking socket. It handles no error: after anything but a success, the caller repeats the request with the client.
"""

from __future__ import annotations

import socket
import time
from collections.abc import Callable

from .. import _proto, _runtime
from .._client import Client
from .._http import ProtocolError, ResponseParser, request_head
from .._settings import split_address

_OPEN_FOR = 1.0  # seconds until a request must use the client again, which keeps the client's node list current
_PATIENCE = 2.0
_MAX_IDLE = 16


class Shortcut:
    """Sends requests on blocking sockets, from any thread. Use it only for requests that are safe to repeat."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._address = ""
        self._open_until = 0.0
        self._idle = _runtime.PerProcess(list[tuple[str, socket.socket]])

    def open(self) -> None:
        """Allow direct requests to the client's current node for a while. Call it after a normal request succeeded."""
        self._address = self._client._transport.nodes.pick()
        self._open_until = time.monotonic() + _OPEN_FOR

    def request(
        self,
        method: str,
        path: str,
        timeout: float,
        body: bytes = b"",
        wait: float = 0,
        on_doubt: Callable[[], None] | None = None,
    ) -> bytes | None:
        """Try a request once. Return the body, or None on any failure.

        `wait` is the time allowed for long polling. `on_doubt` is called if a failed request may have taken effect.
        """
        if time.monotonic() > self._open_until:
            return None
        address, connection, response, sent = self._address, None, ResponseParser(), False
        patience = min(timeout, _PATIENCE)
        headers = {"Host": address, **self._client._settings.headers(), **self._client._cluster.headers()}
        if body:
            headers |= {"Content-Type": _proto.CONTENT_TYPE, "Content-Length": str(len(body))}
        try:
            connection = self._take_idle(address) or self._connect(address, patience)
            if connection.gettimeout() != patience + wait:
                connection.settimeout(patience + wait)
            connection.sendall(request_head(method, path, headers) + body)
            parts, sent = [], True
            while not response.done and (data := connection.recv(1 << 16)):
                parts += response.feed(data)
            if response.done and response.status == 200:
                if response.keep_alive and len(idle := self._idle.get()) < _MAX_IDLE:
                    idle.append((address, connection))
                    connection = None
                return b"".join(parts)
        except TimeoutError:  # mark the node as failed, so that the client's retry uses another node
            _runtime.current().loop.call_soon_threadsafe(self._client._transport.failed, address)
        except (OSError, ProtocolError):
            pass
        finally:
            if connection is not None:
                connection.close()
        self._open_until = 0.0
        if sent and on_doubt and not response.done:
            on_doubt()
        return None

    def _take_idle(self, address: str) -> socket.socket | None:
        try:
            connected_to, connection = self._idle.get().pop()
        except IndexError:
            return None
        if connected_to == address:
            return connection
        connection.close()
        return None

    def _connect(self, address: str, timeout: float) -> socket.socket:
        host, port = split_address(address)
        connection = socket.create_connection((host, port), timeout)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls := self._client._settings.tls_for(address):
            connection = tls.wrap_socket(connection, server_hostname=host)
        _runtime.current().sockets.add(connection)  # registered so that a forked child closes its copy
        return connection
