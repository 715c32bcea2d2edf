"""One connection to a node. Everything here runs on the IO thread."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import encodings.idna  # noqa: F401  # else the IO thread imports it, and a fork meanwhile inherits a locked module
import socket
import ssl
import threading
from collections.abc import AsyncIterator
from typing import Any, cast

from . import _runtime
from ._errors import OutcomeUnknownError, UnauthenticatedError, UnavailableError
from ._http import ProtocolError, ResponseParser
from ._nodes import Node
from ._settings import split_address

_CONNECT_TIMEOUT = 3.0
_MAX_BUFFERED = 4 << 20
_MAX_JOINED = 32 << 10  # larger bodies are written separately from the head, which is cheaper than copying them
# A node's silence is measured by counting ticks, not by reading the clock. A pause of this process then counts as
# one tick at most, and is not mistaken for a silent node.
_TICK = 0.25


class Connection(asyncio.Protocol):
    """A connection that carries one request at a time. Any failure after `send` is an OutcomeUnknownError."""

    _transport: asyncio.Transport

    def __init__(self, address: str) -> None:
        self.address = address
        self.response = ResponseParser()
        self.failure = ""
        self.node: Node | None = None  # the Node in which traffic is recorded; None during a probe
        self.access: dict[str, str] = {}  # the result of `Settings.headers` that the last request carried
        self._loop = asyncio.get_running_loop()
        self._parts: list[memoryview] = []
        self._buffered = 0
        self._waiter: asyncio.Future[None] | None = None
        self._silence = 0.0
        self._silence_limit: float | None = None
        self._unsent = 0
        self._timer: asyncio.TimerHandle | None = None

    @property
    def reusable(self) -> bool:
        return not self.failure and self.response.done and self.response.keep_alive and not self._parts

    def send(self, head: bytes, body: bytes) -> None:
        self.response = ResponseParser()
        if len(body) < _MAX_JOINED:
            self._transport.write(head + body)
        else:
            self._transport.write(head)
            self._transport.write(body)

    async def read_head(self, timeout: float | None) -> None:
        while not self.response.status:
            await self._wait(timeout)

    async def read(self, timeout: float | None) -> bytes:
        """Return the next part of the body, or b"" at its end. Fail if the node is silent for `timeout` seconds."""
        while not self._parts and not self.response.done:
            await self._wait(timeout)
        data = b"".join(self._parts)
        if self._buffered > _MAX_BUFFERED and not self.failure:
            self._transport.resume_reading()
        self._parts, self._buffered = [], 0
        return data

    def close(self, reason: str = "the connection was closed") -> None:
        if not self.failure:
            self.failure = reason
            self._transport.abort()
            self._wake()

    async def _wait(self, timeout: float | None) -> None:
        if self.failure:
            raise OutcomeUnknownError(f"no answer from {self.address}: {self.failure}")
        self._silence, self._silence_limit = 0.0, timeout
        self._waiter = self._loop.create_future()
        if timeout is not None and self._timer is None:
            self._timer = self._loop.call_later(_TICK, self._tick)
        try:
            await self._waiter
        finally:
            self._waiter = None

    def _tick(self) -> None:
        self._timer = None
        if self._waiter is None or self._silence_limit is None or self.failure:
            return
        unsent = self._transport.get_write_buffer_size()
        self._silence = 0.0 if unsent < self._unsent else self._silence + _TICK
        self._unsent = unsent
        if self._silence > self._silence_limit:
            self.close(f"it was silent for {self._silence_limit:g} s")
        else:
            self._timer = self._loop.call_later(_TICK, self._tick)

    def _wake(self) -> None:
        if self._waiter is not None and not self._waiter.done():
            self._waiter.set_result(None)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)

    def data_received(self, data: bytes) -> None:
        if self.node is not None:
            self.node.heard = True
        try:
            self._parts += self.response.feed(data)
        except ProtocolError as error:
            self.close(f"{error}: use the node's HTTP port (7401 by default), not its gRPC port")
            return
        self._buffered += len(data)
        if self._buffered > _MAX_BUFFERED and self._parts:
            self._transport.pause_reading()
        self._wake()

    def connection_lost(self, exc: Exception | None) -> None:
        if not self.failure:
            self.failure = str(exc or "it closed the connection")
            if exc is None:
                self.response.feed_eof()
        self._wake()


async def connect(address: str, tls: ssl.SSLContext | None) -> Connection:
    """Open a connection. Raises UnavailableError, or UnauthenticatedError if TLS is misconfigured."""
    host, port = split_address(address)
    try:
        *others, last = await _resolve(host, port)
        for target in others:
            try:
                return await _connect_to(address, target, tls)
            except ssl.SSLError:
                raise
            except OSError:
                continue
        return await _connect_to(address, last, tls)
    except ssl.SSLCertVerificationError as error:
        remedy = "name its CA with tls=TLS(ca=...) or WAYSTATION_TLS_CA, and use a host name that it lists"
        raise UnauthenticatedError(
            f"the certificate of {address} is refused ({error.verify_message}): {remedy}"
        ) from None
    except (OSError, UnicodeError) as error:
        if getattr(error, "reason", "") in ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE"):
            remedy = "start the node with --tls-cert and --tls-key, or connect with tls=False"
            raise UnauthenticatedError(f"{address} has no TLS: {remedy}") from None
        cause = "connection refused" if isinstance(error, ConnectionRefusedError) else str(error) or "no answer"
        raise UnavailableError(f"connect to {address}: {cause}: check that a node runs with this --http") from None


async def _connect_to(address: str, target: Any, tls: ssl.SSLContext | None) -> Connection:
    runtime = _runtime.current()
    sock = socket.socket(*target[:3])
    runtime.sockets.add(sock)
    connected = False
    try:
        sock.setblocking(False)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)  # detects a host that has rebooted
        if hasattr(socket, "TCP_KEEPIDLE"):
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 15)
        async with _timeout_in_ticks(_CONNECT_TIMEOUT):
            await runtime.loop.sock_connect(sock, target[4])
            connected = True
            name = split_address(address)[0] if tls else None
            made = await runtime.loop.create_connection(
                lambda: Connection(address), sock=sock, ssl=tls, server_hostname=name
            )
    except BaseException:
        if connected:  # leave the closing to asyncio, because closing a registered socket would break `select`
            with contextlib.suppress(OSError):
                sock.shutdown(socket.SHUT_RDWR)
        else:
            runtime.loop.call_soon(sock.close)  # deferred, so that the loop unregisters the socket first
        raise
    return made[1]


@contextlib.asynccontextmanager
async def _timeout_in_ticks(seconds: float) -> AsyncIterator[None]:
    """Like `asyncio.timeout`, but a pause of this process counts as one tick."""

    async def count() -> None:
        for _ in range(round(seconds / _TICK)):
            await asyncio.sleep(_TICK)
        limit.reschedule(0)

    async with asyncio.timeout(None) as limit:
        counting = asyncio.create_task(count())
        try:
            yield
        finally:
            counting.cancel()


async def _resolve(host: str, port: int) -> list[Any]:
    """Resolve a host name. The loop's executor is not used, because it refuses work while the program exits."""
    try:
        return socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
    except socket.gaierror:
        found: concurrent.futures.Future[list[Any]] = concurrent.futures.Future()

    def look_up() -> None:
        if found.set_running_or_notify_cancel():
            try:
                found.set_result(socket.getaddrinfo(host, port, type=socket.SOCK_STREAM))
            except Exception as error:
                found.set_exception(error)

    try:
        threading.Thread(target=look_up, name="waystation-dns", daemon=True).start()
    except RuntimeError:  # from Python 3.12 on, an exiting program cannot start threads
        look_up()
    return await asyncio.wrap_future(found)
