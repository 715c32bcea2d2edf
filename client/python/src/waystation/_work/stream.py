"""Does the IO of a session, on the client's IO thread. When a Work stream ends, the next stream is opened."""

from __future__ import annotations

import asyncio
import base64
import concurrent.futures
import logging
import time
from collections.abc import Callable, Iterator
from time import monotonic
from typing import TYPE_CHECKING

from .. import _proto, _runtime
from .._backoff import RECONNECT_LIMIT, backoff
from .._errors import (
    NotFoundError,
    OutcomeUnknownError,
    StaleLeaseError,
    UnavailableError,
    WaystationError,
    error_from_proto,
)
from .._timer import check_support
from .._transport import Stream, Transport, path_of
from .._wire_compression import ACCEPT_GZIP_FRAMES, expand_frame
from .extension import Extensions
from .group import check_filter, create_missing
from .outcomes import Retry, Settled
from .output import NodeOutput
from .packet import Output, Packet
from .pulse import PULSES
from .response import Response
from .session import Ending, Session

if TYPE_CHECKING:
    from .._base import BaseClient

log = logging.getLogger("waystation")

_HEADERS = {"Content-Type": _proto.CONTENT_TYPE}
_RESPONSE_FRAME, _LAST_FRAME, _GZIP_FRAME = 0, 1, 2
_HEAD_SIZE = 5
_MAX_FRAME = 32 << 20
_SILENCE_LIMIT = 12.0  # a healthy node sends a frame at least every 5 s
_CLOSE_TIMEOUT = 2.0
_SETTLE_TIMEOUT = 5.0  # the minimum time that a drain waits for answers after the last handler has returned
_WARNING_INTERVAL = 30.0
_REQUEST_TIMEOUT = 10.0  # for the requests that a handler waits for; longer than a leader election takes


class FrameParser:
    """Splits a body into frames. Each frame has a one-byte type, a four-byte length, and the payload."""

    def __init__(self) -> None:
        self._kind: int | None = None  # the type of the current frame, or None while its header is being read
        self._missing = _HEAD_SIZE
        self._parts: list[memoryview] = []

    def feed(self, data: bytes) -> Iterator[tuple[int, bytes]]:
        rest = memoryview(data)
        while len(rest) >= self._missing:
            whole = b"".join([*self._parts, rest[: self._missing]])
            kind, rest, self._parts = self._kind, rest[self._missing :], []
            if kind is not None:
                self._kind, self._missing = None, _HEAD_SIZE
                yield kind, whole
                continue
            self._kind, self._missing = whole[0], int.from_bytes(whole[1:])
            if self._missing > _MAX_FRAME:
                raise OutcomeUnknownError(f"a frame of {self._missing} bytes is too large: is this a node's address?")
        self._parts.append(rest)
        self._missing -= len(rest)


class WorkStream:
    """Serves a session until it has drained, or until a node refuses it permanently."""

    finished: concurrent.futures.Future[None]

    def __init__(
        self, client: BaseClient, session: Session, on_settled: Callable[[Settled], object] | None = None
    ) -> None:
        self.compression = client._compression
        self.verifies = True
        self.settle_timeout = _SETTLE_TIMEOUT
        self._client = client
        self._session = session
        self._extensions = Extensions(session)
        self._on_settled = on_settled
        self._wakeup = asyncio.Event()
        self._last_error: WaystationError | None = None
        self._served = False  # a node has answered on the current stream
        loop = _runtime.current().loop

        def wake() -> None:
            loop.call_soon_threadsafe(self._wakeup.set)

        session.origin, session.wake_sender, session.report_all = self, wake, on_settled is not None
        session.read_wall_offset = lambda: time.time() - monotonic()

    def start(self) -> None:
        self.finished = _runtime.submit(self._run())

    def open_output(self, packet: Packet) -> Output:
        return NodeOutput(self._client, self._session.group, packet)

    def extend_lease(self, packet: Packet, seconds: float) -> None:
        _runtime.submit(self._extensions.extend(self._client._transport, packet, seconds))

    def save_checkpoint(self, packet: Packet, data: bytes) -> None:
        _runtime.run(self._save_checkpoint(packet, data))

    async def _save_checkpoint(self, packet: Packet, data: bytes) -> None:
        path = path_of("/v1/groups/{}/checkpoint", self._session.group)
        lease = {"repo_id": packet.repo, "sequence": str(packet.sequence), "lease_token": str(packet.lease_token)}
        body = {**lease, "data": base64.b64encode(data).decode()}
        while not packet._cancelled:
            try:
                await self._client._transport.call("POST", path, body, timeout=_REQUEST_TIMEOUT)
                return
            except WaystationError as error:
                if not error.retriable:
                    raise
                await asyncio.sleep(error.retry_after)
        raise StaleLeaseError("the checkpoint was not saved, because the packet is cancelled: end the handler")

    def require_timers(self, packet: Packet) -> None:
        async def ask() -> None:
            check_support(await self._client._transport.call("GET", "/v1/cluster", timeout=_REQUEST_TIMEOUT))

        if not self._client._cluster.supports_timers:
            try:
                _runtime.run(ask())
            except WaystationError as error:
                raise Retry(error, uncharged=True) from None
            self._client._cluster.supports_timers = True

    async def _run(self) -> None:
        """Run the timers. They need a separate task, because a silent node can block the other tasks for seconds."""
        session, streams = self._session, asyncio.create_task(self._open_streams())
        waited = 0.0
        try:
            while not streams.done() and (waited < self.settle_timeout or session.awaits_answers(monotonic())):
                await asyncio.wait([streams], timeout=session.tick_interval)
                with session.lock:
                    session.tick(monotonic())
                    if session.draining and not session.running:
                        waited += session.tick_interval
                self._wakeup.set()
            if streams.done():
                streams.result()
        finally:
            streams.cancel()
            with session.lock:
                session.abort(monotonic())
        if count := session.ledger.unanswered:
            cause = self._last_error or "the node is silent"
            raise OutcomeUnknownError(f"{count} settlements got no answer, so their packets may run again: {cause}")
        if self._last_error is not None and not session.served:
            raise self._last_error

    async def _open_streams(self) -> None:
        session, failures, warned_at = self._session, 0, -_WARNING_INTERVAL
        while not (session.draining and session.settled):
            transport = self._client._transport
            if session.settled and session.paused_for(monotonic()) and not session.blocked_for():
                await self._sleep()
                continue
            address = await transport.pick()
            try:
                await self._join(transport, address)
            except WaystationError as error:
                if not (error.retriable or error.code == "INTERNAL"):
                    raise
                transport.failed(address)
                failures, self._last_error = 1 if session.ready else failures + 1, error
                if failures >= 3 and monotonic() - warned_at >= _WARNING_INTERVAL:
                    warned_at = monotonic()
                    log.warning("the worker of %s has no stream, and keeps trying: %s", session.group, error)
                delay = backoff(failures, error.retry_after, RECONNECT_LIMIT)
            else:
                delay = 0.0
            with session.lock:
                session.on_close()
            await asyncio.sleep(delay)

    async def _join(self, transport: Transport, address: str) -> None:
        """Serve one stream, or create the group if it is missing."""
        self._served = False
        try:
            await check_filter(transport, address, self._session.declared)
            await self._serve(transport, address)
        except NotFoundError as error:
            if self._served:  # the group was deleted
                raise
            await create_missing(transport, address, self._session.declared, error)

    async def _serve(self, transport: Transport, address: str) -> None:
        """Serve one stream. Return normally if the worker ends the stream, and raise an error if the stream fails."""
        await PULSES.get().wait_started()
        with self._session.lock:
            request = self._session.first_request(monotonic())
        path = path_of("/v1/groups/{}/work", self._session.group)
        headers = _HEADERS | ACCEPT_GZIP_FRAMES if transport.compression.applies_to(address) else _HEADERS
        stream = await transport.open(address, "POST", path, request, headers, timeout=_SILENCE_LIMIT)
        receiver = asyncio.create_task(self._receive(transport, stream))
        sender = asyncio.create_task(self._send(transport, stream))
        try:
            await asyncio.wait([receiver, sender], return_when=asyncio.FIRST_COMPLETED)
            if not sender.done():
                raise receiver.result()
            failure = sender.exception()
            if isinstance(failure, NotFoundError) or (failure is None and sender.result() is Ending.RELEASE):
                await asyncio.wait([receiver], timeout=1.0)  # the last frame says why the stream ended
            if isinstance(failure, WaystationError):
                raise receiver.result() if receiver.done() else UnavailableError(f"send to {address}: {failure}")
            sender.result()
        finally:
            receiver.cancel()
            sender.cancel()
            stream.close()
            PULSES.get().remove(_path_of(stream))

    async def _send(self, transport: Transport, stream: Stream) -> Ending:
        session, node = self._session, transport.nodes[stream.address]
        path = _path_of(stream)
        while True:
            with session.lock:
                now = monotonic()
                request = session.next_request(now)
                ending = session.ending(now) if request is None else None
                session.sender_idle = request is None
            if session.renewal_overdue and len(transport.addresses) > 1:
                raise UnavailableError("it does not get a lease renewed: it may be cut off from the leader")
            if session.lease_expired and ending is None:
                raise UnavailableError("it has not confirmed a lease in time")
            if request is not None:
                await transport.request(stream.address, "POST", path, request, _HEADERS, timeout=_SILENCE_LIMIT)
            elif ending is None:
                await self._sleep()
            else:
                if ending is Ending.RELEASE:
                    await transport.request(stream.address, "DELETE", path, timeout=_CLOSE_TIMEOUT)
                return ending
            if node.should_leave and transport.nodes.pick() != stream.address:
                return Ending.RESUME

    async def _sleep(self) -> None:
        await self._wakeup.wait()
        self._wakeup.clear()

    async def _receive(self, transport: Transport, stream: Stream) -> WaystationError:
        """Read responses until the stream ends, and return the reason why it ended."""
        parser = FrameParser()
        try:
            if (ms := stream.headers.get("waystation-pulse-ms", "")).isdecimal():
                path, first = _path_of(stream), not self._session.served
                await PULSES.get().add(transport.settings, stream.address, path, int(ms) / 1000, wait=first)
            while data := await stream.read(_SILENCE_LIMIT):
                for kind, payload in parser.feed(data):
                    if kind == _LAST_FRAME and payload:
                        return stream.reconsider(error_from_proto(_proto.Error.FromString(payload)))
                    if kind == _LAST_FRAME:
                        return UnavailableError(f"{stream.address} ended the stream")
                    if kind == _GZIP_FRAME:
                        payload = expand_frame(payload, _MAX_FRAME)
                    elif kind != _RESPONSE_FRAME:
                        continue
                    self._on_response(response := Response(payload, self))
                    if response.draining and len(transport.addresses) > 1:
                        return UnavailableError(f"{stream.address} is shutting down")
        except WaystationError as error:
            return error
        except _proto.DecodeError as error:
            return OutcomeUnknownError(f"{stream.address} sent a damaged frame: {error}")
        return OutcomeUnknownError(f"the connection to {stream.address} broke")

    def _on_response(self, response: Response) -> None:
        self._served = True
        with self._session.lock:
            reports = self._session.on_response(response, monotonic())
        self._wakeup.set()
        for report in reports:
            if report.error is not None:
                log.warning("settle packet %d of %r: %s", report.sequence, report.repo, report.error)
            if self._on_settled is not None:
                try:
                    self._on_settled(report)
                except Exception:
                    log.exception("on_settled failed")


def _path_of(stream: Stream) -> str:
    return path_of("/v1/streams/{}", stream.headers.get("waystation-stream") or "unnamed")
