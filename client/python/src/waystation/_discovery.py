"""Finds the other nodes of a cluster, so that a client that was given one address survives the loss of that node.

Behind a NAT, an advertised address is unreachable or belongs to another cluster. So an address is used only after
the node there has reported the same cluster id. After a failure, the address is checked again.
"""

from __future__ import annotations

import json
import math
import time
import weakref
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any

from . import _proto, _runtime
from ._errors import WaystationError
from ._settings import is_address, split_address

Ask = Callable[[str, str, str, Mapping[str, str], float], Awaitable[bytes]]  # the signature of Transport.ask
ROUTES_HEADERS = {"Content-Type": _proto.CONTENT_TYPE, "Waystation-Routes": "true"}

_REFRESH_INTERVAL = 15.0
_RETRY_INTERVAL = 1.0
_TIMEOUT = 5.0
_MAX_ADDRESSES = 64


class Discovery:
    """Adds discovered nodes to a transport's address list. Discovery runs only while the client makes requests."""

    def __init__(self, given: Sequence[str], addresses: list[str], ask: Ask) -> None:
        self._ask = weakref.WeakMethod(ask)  # avoids a cycle, which would keep a dropped client's connections open
        self._given, self._addresses = given, addresses
        self._trusted = set(self._given)
        self._cluster = ""
        self._publishes = False
        self._next_refresh = 0.0
        self._next_check: dict[str, float] = {}

    def refresh(self, address: str) -> None:
        """If a refresh is due, request the list of nodes from a node that has just answered."""
        if time.monotonic() >= self._next_refresh:
            self._next_refresh = time.monotonic() + _REFRESH_INTERVAL
            _runtime.current().spawn(self._refresh(address))

    def is_usable(self, address: str) -> bool:
        """Report whether an address is known to belong to this cluster. If not, check it in the background."""
        if address in self._trusted:
            return True
        due = time.monotonic() >= self._next_check.get(address, 0.0)
        if due and is_address(address) and split_address(address)[0] not in ("0.0.0.0", "::"):
            self._next_check[address] = math.inf
            _runtime.current().spawn(self._check(address))
        return False

    def doubt(self, address: str) -> None:
        """Stop trusting a failed address. Refresh soon, because a replacement node may have another address."""
        self._trusted.discard(address)
        self._next_refresh = min(self._next_refresh, time.monotonic() + _RETRY_INTERVAL)

    def learn_routes(self, address: str, routes: Any) -> None:
        """Learn the node addresses that a publish response lists. That is cheaper than requesting /v1/cluster."""
        self._publishes, self._next_refresh = True, time.monotonic() + _REFRESH_INTERVAL
        self._learn(address, routes.cluster_id, [node.http for node in routes.nodes])

    async def _refresh(self, address: str) -> None:
        self._learn(address, *await self._describe(address))

    def _learn(self, address: str, cluster: str, advertised: list[str]) -> None:
        if not cluster or (cluster != self._cluster and address not in self._given):
            return
        self._cluster = cluster
        for gone in set(self._addresses) - {address, *self._given, *advertised}:
            self._addresses.remove(gone)
            self._trusted.discard(gone)
        self._next_check = {at: when for at, when in self._next_check.items() if at in advertised or when == math.inf}
        if len(advertised) > 1:
            for other in advertised[:_MAX_ADDRESSES]:
                self.is_usable(other)

    async def _check(self, address: str) -> None:
        cluster, _ = await self._describe(address)
        known = address in self._addresses
        self._next_check[address] = time.monotonic() + (_RETRY_INTERVAL if known else _REFRESH_INTERVAL / 3)
        if cluster and (cluster == self._cluster or address in self._given):
            self._trusted.add(address)
            if not known:
                self._addresses.append(address)
        elif cluster and known:
            self._addresses.remove(address)

    async def _describe(self, address: str) -> tuple[str, list[str]]:
        """Ask a node for its cluster's id and node addresses. If that fails, return empty values."""
        if (ask := self._ask()) is None:
            return "", []
        try:
            if self._publishes:
                body = await ask(address, "POST", "/v1/packets", ROUTES_HEADERS, _TIMEOUT)
                routes = _proto.PublishStreamResponse.FromString(body).routes
                return routes.cluster_id, [node.http for node in routes.nodes]
            answer = json.loads(await ask(address, "GET", "/v1/cluster", {}, _TIMEOUT))
            return answer["cluster_id"], [str(n.get("addresses", {}).get("http")) for n in answer["nodes"]]
        except (WaystationError, _proto.DecodeError, ValueError, LookupError, TypeError, AttributeError):
            return "", []
