"""Extends leases beyond their own length, for `Packet.extend_lease`."""

from __future__ import annotations

import asyncio
import logging
import math
from time import monotonic
from weakref import WeakKeyDictionary

from .._errors import StaleLeaseError, WaystationError
from .._transport import Transport, path_of
from .ledger import Lane
from .packet import Packet
from .session import Session

log = logging.getLogger("waystation")


class Extensions:
    """Sends a lane's extensions one at a time, because the node applies the last length even if it is shorter."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._turns: WeakKeyDictionary[Lane, asyncio.Lock] = WeakKeyDictionary()

    async def extend(self, transport: Transport, packet: Packet, seconds: float) -> None:
        session, asked = self._session, monotonic()
        with session.lock:
            lane = session.ledger.lanes.get(packet.repo)
        if lane is None:
            return
        seconds = max(seconds, lane.lease)  # a shorter time could undo an ordinary renewal that is in flight
        lease = {"repo_id": packet.repo, "lease_token": str(packet.lease_token), "lease_ms": math.ceil(seconds * 1000)}
        path = path_of("/v1/groups/{}/renew", session.group)
        async with self._turns.setdefault(lane, asyncio.Lock()):
            while packet in lane.running and not packet._cancelled and lane.valid_until < asked + seconds:
                try:
                    await transport.call("POST", path, {"leases": [lease]}, timeout=lane.lease / 3)
                except WaystationError as error:
                    if error.retriable:
                        await asyncio.sleep(error.retry_after)
                        continue
                    if not isinstance(error, StaleLeaseError):
                        log.warning("the lease of %r was not extended: %s", packet, error)
                    return
                with session.lock:
                    if lane.token == packet.lease_token:
                        lane.extend(asked + seconds)
