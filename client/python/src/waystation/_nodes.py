"""Tracks which nodes are near and which have stopped answering. Everything but `pick` runs on the IO thread.

Nodes are probed with /readyz. A node's round trip is the duration of its fastest probe. If a link breaks, a connection
hangs without an error. So the client watches for silence. A node counts as silent if it has answered no request and no
probe for about a second, and another node has answered. If no node answers, none is blamed, because the client's own
network may be at fault.

There are no probes while the client knows only one address, or makes no requests. internal/nearby has the same rules
for the Go client.
"""

from __future__ import annotations

import asyncio
import contextlib
import enum
import math
from collections import defaultdict
from time import monotonic
from typing import Protocol

from . import _runtime
from ._errors import WaystationError

# A node's silence is measured by counting ticks, so that a pause of this process is not mistaken for a silent node.
_TICK = 0.2
_CHECK_INTERVAL = 2.0  # the longest time between probes of a node that is in use
_MAX_RETRY_INTERVAL = 5.0  # the longest time between probes of a node that has failed
PROBE_TIMEOUT = 3.0
UNREADY_STATUSES = (502, 503, 504)
_GRACE = 0.025  # how long to wait for other nodes after the first answer; slower nodes are far or down
_MAX_MEASURING_TIME = 1.0  # how long the first requests wait for any node to answer a probe
_AVOID_TIME = 5.0  # how long a failed node is avoided, because its /readyz may report the failure this late
_FIRST_SAMPLES, _CERTAIN_SAMPLES = 3, 10  # a node that seems far gets more probes, because it may only be busy
_ASSUMED_ROUND_TRIP = 0.25
_MARGIN = 0.005


class _State(enum.Enum):
    UNKNOWN = enum.auto()
    SERVING = enum.auto()
    UNREADY = enum.auto()
    DOWN = enum.auto()


class Node:
    """The state of the node at one address. Connections set `sent` and `heard`, and each tick resets both flags."""

    sent = heard = False
    active = False  # whether any request has sent or received data since the last probe began
    state = _State.UNKNOWN
    round_trip = 0.0  # the shortest round trip since the node was last down
    samples = failures = 0
    failed_at = -math.inf  # when a request to this node last failed
    probing = False
    probed_at = answered_at = waiting_since = -math.inf
    waited = 0.0  # seconds spent waiting for the answer to the current probe
    should_leave = False  # whether long-lived streams should move, because this node is far or not ready

    def has_waited(self, seconds: float, round_trips: int) -> bool:
        return self.waited >= seconds + round_trips * (self.round_trip if self.samples else _ASSUMED_ROUND_TRIP)

    @property
    def overdue(self) -> bool:
        return self.has_waited(2 * _TICK, 2)

    def on_tick(self, now: float, in_use: bool, limit: float) -> bool:
        """Record recent traffic, and return whether a probe is due. A round trip above `limit` counts as far."""
        sent, heard, self.sent, self.heard = self.sent, self.heard, False, False
        self.active = self.active or sent or heard
        if heard:
            self.answered_at, self.waited, self.waiting_since = now, 0.0, now
        elif self.probing:
            self.waited += _TICK
        idle = now - self.probed_at
        # Without probes of an avoided node, the client would return to it although it is shutting down.
        avoided = now - self.failed_at < _AVOID_TIME
        if (in_use and self.active and not heard) or ((in_use or sent or avoided) and idle >= _CHECK_INTERVAL):
            return True
        if self.state is not _State.SERVING:
            return idle >= min(self.failures * _TICK, _MAX_RETRY_INTERVAL)
        return self.samples < (_CERTAIN_SAMPLES if self.round_trip > limit else _FIRST_SAMPLES)

    def record(self, state: _State, took: float, now: float) -> None:
        if state is not _State.DOWN:
            self.samples = 1 if self.state is _State.DOWN else self.samples + 1
            self.round_trip = took if self.samples == 1 else min(self.round_trip, took)
            self.answered_at = self.waiting_since  # not `now`, because a link may have broken since the probe began
        self.failures = 0 if state is _State.SERVING else self.failures + 1
        self.state, self.probing, self.probed_at, self.waited = state, False, now, 0.0


class Prober(Protocol):
    """The part of a transport that is needed to probe its nodes."""

    closed: bool

    def addresses_in_use(self) -> set[str]: ...
    def hang_up(self, address: str) -> None: ...
    async def probe(self, address: str, timeout: float) -> tuple[int, float, str]: ...


class Nodes:
    """Tracks the state of each node whose address the transport knows."""

    def __init__(self, addresses: list[str]) -> None:
        self._addresses = addresses
        self._nodes: defaultdict[str, Node] = defaultdict(Node)
        self._watching = False
        self._measured_at = math.inf  # when `measure` stops waiting
        self._probed = asyncio.Event()

    def __getitem__(self, address: str) -> Node:
        return self._nodes[address]

    def pick(self) -> str:
        """Return the address of a near node. Prefer a node that has never failed, or that failed longest ago."""
        if len(self._addresses) == 1:
            return self._addresses[0]
        recently = monotonic() - _AVOID_TIME
        running = [at for at in self._addresses if self[at].state is not _State.DOWN]
        # A late probe may only mean a busy machine, so it weighs less than a request that has just failed.
        return min(
            self._near()[0] or running or self._addresses,
            key=lambda at: (self[at].failed_at >= recently, self[at].overdue, self[at].failed_at),
        )

    def _near(self) -> tuple[list[str], float]:
        """Return the healthy nodes that are about as fast as the fastest, and the round-trip limit for that."""
        recently = monotonic() - _AVOID_TIME
        in_order = {
            address: node.round_trip
            for address in self._addresses
            if (node := self[address]).state is _State.SERVING and not node.overdue and node.failed_at < recently
        }
        limit = 1.5 * min(in_order.values(), default=math.inf) + _MARGIN
        return [address for address, round_trip in in_order.items() if round_trip <= limit], limit

    async def measure(self, transport: Prober) -> None:
        """Wait until enough probes are answered to choose a cluster and a node."""
        while len(self._addresses) > 1 and not transport.closed:
            states = [self[address].state for address in self._addresses]
            self._measured_at = min(self._measured_at, monotonic() + _MAX_MEASURING_TIME)
            wait = self._measured_at - monotonic()
            if wait <= 0 or _State.UNKNOWN not in states:
                return
            self.watch(transport)
            self._probed.clear()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(min(wait, _TICK)):
                    await self._probed.wait()

    def watch(self, transport: Prober) -> None:
        """Probe the nodes for as long as the transport has requests."""
        if not self._watching and len(self._addresses) > 1:
            self._watching = True
            _runtime.current().spawn(self._run(transport))

    async def _run(self, transport: Prober) -> None:
        try:
            while not transport.closed:
                self._tick(transport, transport.addresses_in_use())
                await asyncio.sleep(_TICK)
                if not transport.addresses_in_use() and not any(self[at].sent for at in self._addresses):
                    break
        finally:
            self._watching = False

    def _tick(self, transport: Prober, in_use: set[str]) -> None:
        now, (near, limit) = monotonic(), self._near()
        for address in self._addresses:
            node = self[address]
            far = node.samples >= _CERTAIN_SAMPLES and node.round_trip > limit
            node.should_leave = bool(near) and (far or node.state is _State.UNREADY)
            if node.on_tick(now, address in in_use, limit):
                self._start_probe(transport, address)
        for address in self._addresses:
            if self[address].overdue and (address in in_use or self[address].state is not _State.DOWN):
                self._find_witness(transport, address)

    def _find_witness(self, transport: Prober, address: str) -> None:
        """Mark a silent node as down if another node has answered meanwhile. Otherwise probe the other nodes."""
        node, others = self[address], [self[at] for at in self._addresses]
        witnessed = any(other.answered_at > node.waiting_since and not other.overdue for other in others)
        if witnessed and node.has_waited(0.9, 4):  # long enough for TCP to send the probe three times
            node.state = _State.DOWN
            transport.hang_up(address)
            return
        for other in self._addresses:
            if self[other].waiting_since <= node.waiting_since:
                self._start_probe(transport, other)

    def _start_probe(self, transport: Prober, address: str) -> None:
        if not (node := self[address]).probing:
            node.probing, node.active, node.waiting_since = True, False, monotonic()
            _runtime.current().spawn(self._probe(transport, address))

    async def _probe(self, transport: Prober, address: str) -> None:
        try:
            status, took, _ = await transport.probe(address, PROBE_TIMEOUT)
            state = _State.UNREADY if status in UNREADY_STATUSES else _State.SERVING
            self._measured_at = min(self._measured_at, monotonic() + _GRACE)
        except WaystationError:
            state, took = _State.DOWN, 0.0
        self[address].record(state, took, monotonic())
        self._probed.set()
