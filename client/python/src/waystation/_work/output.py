from __future__ import annotations

import asyncio
import base64
import concurrent.futures
import logging
import threading

from .. import _runtime
from .._base import BaseClient
from .._errors import StaleLeaseError, WaystationError
from .._transport import path_of
from .packet import Output, Packet

log = logging.getLogger("waystation")

MAX_OUTPUT = (1 << 20) + 1  # one byte more than the node's limit, so that the node marks longer output as truncated
_MAX_WRITE = 256 << 10
_FLUSH_TIMEOUT = 10.0  # longer than a leader election takes


class NodeOutput(Output):
    """Sends live output, one write at a time. Repeating a failed write is safe: the node ignores duplicate bytes."""

    def __init__(self, client: BaseClient, group: str, packet: Packet) -> None:
        self._client = client
        self._path = path_of("/v1/groups/{}/output", group)
        self._packet = packet
        self._lock = threading.Lock()
        self._unsent = bytearray()
        self._offset = 0
        self._room = MAX_OUTPUT
        self._sender: concurrent.futures.Future[None] | None = None

    def _append(self, data: bytes) -> None:
        with self._lock:
            data = data[: self._room]
            self._room -= len(data)
            self._unsent += data
            if data and self._sender is None:
                self._sender = _runtime.submit(self._send())

    def _stored(self) -> concurrent.futures.Future[None] | None:
        sender = self._sender
        return sender and _runtime.submit(self._await(sender))

    async def _await(self, sender: concurrent.futures.Future[None]) -> None:
        _, late = await asyncio.wait([asyncio.wrap_future(sender)], timeout=_FLUSH_TIMEOUT)
        if late:
            log.warning("live output of %r was lost: the node did not store it in time", self._packet)
            self._give_up()

    async def _send(self) -> None:
        packet = self._packet
        lease = {"repo_id": packet.repo, "sequence": str(packet.sequence), "lease_token": str(packet.lease_token)}
        while True:
            with self._lock:
                data = self._unsent[:_MAX_WRITE]
                if not data or packet._cancelled:
                    self._sender = None
                    return
            body = {**lease, "offset": str(self._offset), "data": base64.b64encode(data).decode()}
            try:
                await self._client._transport.call("POST", self._path, body, timeout=_FLUSH_TIMEOUT / 2)
            except WaystationError as error:
                if error.retriable and error.code != "GAP":
                    continue
                if not isinstance(error, StaleLeaseError):
                    log.warning("live output of %r was lost: %s", packet, error)
                self._give_up()
            with self._lock:
                del self._unsent[: len(data)]
                self._offset += len(data)

    def _give_up(self) -> None:
        with self._lock:
            self._room = 0
            self._unsent.clear()
