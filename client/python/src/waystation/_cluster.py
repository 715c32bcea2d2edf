"""Keeps a client in one cluster.

The client begins with the cluster that most of the given addresses have stated by its first request. Each request then
names that cluster, and the nodes of other clusters refuse it. Such a refusal starts a roll call of all known nodes. If
no node of the client's cluster answers, the client chooses again. internal/nearby has the same rule for the Go client.
"""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from collections.abc import Sequence

from ._errors import WaystationError
from ._nodes import PROBE_TIMEOUT, Prober

log = logging.getLogger("waystation")

HEADER = "X-Waystation-Cluster"
_ROLL_CALL_TRIES = 8  # behind a load balancer, each new connection may reach another node


class Cluster:
    """Remembers the client's cluster, also in a forked child. Everything but `headers` runs on the IO thread."""

    def __init__(self, given: Sequence[str]) -> None:
        self.id = ""
        self.supports_timers = False  # true once a node has confirmed it
        self._given = given
        self._stated: dict[str, str] = {}  # the id that each address has stated last
        self._reported: set[str] = set()  # the other clusters that a warning has named

    def headers(self) -> dict[str, str]:
        """Return the header that makes the nodes of other clusters refuse a request."""
        return {HEADER: self.id} if self.id else {}

    def heard(self, address: str, stated: str) -> None:
        """Record the id that a node has stated. A proxy states none."""
        if stated.isascii() and stated.isalnum():  # the id becomes a part of request heads
            self._stated[address] = stated
            self._report_others()

    def choose(self) -> None:
        """Choose a cluster, unless the client has one."""
        if not self.id:
            self.id = self._commonest()
            self._report_others()

    async def roll_call(self, addresses: Sequence[str], transport: Prober) -> None:
        """Leave the cluster unless one of its nodes answers.

        Earlier probes do not count, because they may have failed while the client's own network was down.
        """
        present = await asyncio.gather(*(self._answers(address, transport) for address in addresses))
        if not any(present) and not transport.closed and (chosen := self._commonest()) not in ("", self.id):
            log.warning("changed from cluster %s to cluster %s, because no node of the former answers", self.id, chosen)
            self.id, self.supports_timers = chosen, False

    async def _answers(self, address: str, transport: Prober) -> bool:
        """Report whether a node of the cluster answers, even if it is not ready."""
        for _ in range(_ROLL_CALL_TRIES):
            try:
                _, _, stated = await transport.probe(address, PROBE_TIMEOUT)
            except WaystationError:
                stated = ""
            if stated == self.id:
                return True
            if not stated:
                self._stated.pop(address, None)
                break
        return False

    def _commonest(self) -> str:
        """Return the id that most of the given addresses have stated. In a tie, the earlier address wins."""
        votes = Counter(self._stated[address] for address in self._given if address in self._stated)
        return max(votes, key=votes.__getitem__, default="")

    def _report_others(self) -> None:
        for address in self._given:
            if self.id and (other := self._stated.get(address, self.id)) != self.id and other not in self._reported:
                self._reported.add(other)
                remedy = "give the addresses of one cluster only"
                log.warning("%s belongs to cluster %s, but cluster %s is in use: %s", address, other, self.id, remedy)
