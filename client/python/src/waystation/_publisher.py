"""The publishing pipeline.

1. The caller's thread checks and encodes a packet, and admits it to the Window. That is the only back-pressure.
2. The IO thread appends the packet to its repository's Lane. A lane with packets waits in the queue of the node that
   the Router has chosen for it.
3. Each node has a few requests in flight. The packets that arrive meanwhile form the next Frame, so batching needs no
   timer. A lane is in one request at a time, because requests can overtake each other.
4. The lane processes its answers. It then continues at once, after a back-off, or under a new epoch. Other lanes do
   not wait for it.
5. The Window gives the finished packets their outcomes, and admits the next ones.

The bundles of `publish_many` skip most of these steps at their first try: see _bulk.py.
"""

from __future__ import annotations

import asyncio
import functools
import sys
import unicodedata
from collections import Counter, defaultdict, deque
from collections.abc import Iterable, Sequence
from typing import Any

from . import _proto, _runtime
from ._backoff import BACKOFF_LIMIT, RECONNECT_LIMIT, backoff
from ._discovery import ROUTES_HEADERS
from ._errors import (
    FencedError,
    InvalidArgumentError,
    OutcomeUnknownError,
    PermissionDeniedError,
    UnavailableError,
    UnsentError,
    WaystationError,
    WindowFullError,
    error_from_proto,
)
from ._exit_code import fail_exit
from ._frame import Bundle, BundleFrame, Frame
from ._lane import Ended, Lane, Refusal
from ._packet import Receipt, random_name
from ._router import Router
from ._timer import check_support
from ._transport import Stream, Transport
from ._window import Failure, Pending, Window

_HEADERS = {"Content-Type": _proto.CONTENT_TYPE}
_ResultColumns = _proto.columns("PublishStreamResponse", "results.error")
_REQUESTS_PER_NODE, _REQUESTS_PER_FAR_NODE = 4, 16
_FAR_ROUND_TRIP = 0.01
_REQUEST_TIMEOUT = 20.0
_MAX_IDLE_LANES = 1 << 16
_EXIT_TIMEOUT = 30.0
INTERRUPTED_TIMEOUT = 1.0  # how long a program still sends after Ctrl-C


class Publisher:
    """The pipeline of one client in one process. Its methods run on the IO thread."""

    def __init__(
        self,
        transport: Transport,
        producer: str | None,
        window: int,
        window_bytes: int,
        timeout: float | None,
    ) -> None:
        self.window = Window(window, window_bytes, self._pump, self._exit)
        self._runtime = _runtime.current()
        self._transport, self._router, self._timeout = transport, Router(transport), timeout
        # An epoch is one generation of packet numbers. If the producer name is fixed, the cluster issues the epochs. If
        # the name is random, the client picks them.
        self._stable, self._producer = bool(producer), producer or random_name()
        self._epoch = 0 if producer else 1  # the epoch with which new lanes start
        self._last_epoch = 0  # the highest epoch that the cluster has reserved for this client
        self._epoch_waiters: list[Lane] = []
        self._fenced = False
        self._lanes: dict[str, Lane] = {}
        self._evict_at = _MAX_IDLE_LANES
        self._ready: defaultdict[str, deque[Lane]] = defaultdict(deque)  # keyed by leader address; "" means any node
        self._in_flight: Counter[str] = Counter()
        self._stopped = False

    async def publish_batch(self, packets: list[Pending], timeout: float | None) -> list[Receipt]:
        receipts: list[Receipt] = []
        try:
            for packet in packets:
                packet._batch, packet._seen = packets, True
                self.window.admit(packet)
            await self._wait_for(packets, timeout, stop_at_failure=True)
        finally:
            self.abandon(packets)
        for packet in packets:
            if error := packet.exception():
                error.receipts = receipts
                raise error
            receipts.append(packet.result())
        return receipts

    async def publish_bundle(self, bundle: Bundle, timeout: float | None) -> list[Failure]:
        """Store the packets of a bundle, and return the failures."""
        loop = self._runtime.loop
        began, packets = loop.time(), []
        try:
            if frame := self._claim(bundle):
                self._in_flight[""] += 1
                try:
                    await asyncio.wait([self._runtime.spawn(self._send("", frame))], timeout=timeout)
                finally:
                    frame.expand(self.window)
                    packets = frame.pendings
            else:
                packets = bundle.pendings(self.window)
                for packet in packets:
                    self.window.admit(packet)
            if not self.window.closed:
                await self._wait_for(packets, timeout and timeout - (loop.time() - began))
        finally:
            self.abandon(packets)
        return [(packet.repo, packet.id, error) for packet in packets if (error := packet.exception())]

    def _claim(self, bundle: Bundle) -> BundleFrame | None:
        """Build one request for the whole bundle. Return None if its packets must be queued one by one instead."""
        if self.window.closed or any(p._unordered or p._traced or p._timer for p in bundle.prepared.values()):
            return None
        self._take_new()
        known = self._lanes
        lanes = [known.get(repo) or self._lane_for(repo) for repo in bundle.repos]
        # If `self._lanes` is a new dict, the line above has evicted idle lanes, perhaps some that are in `lanes`.
        if known is not self._lanes or any(lane.busy or lane.needs_epoch for lane in set(lanes)):
            return None
        return BundleFrame(self._producer, bundle, lanes)

    async def flush(self, timeout: float | None) -> None:
        packets = self.window.unfinished()
        await self._wait_for(packets, timeout)
        if left := [packet for packet in packets if not packet.done()]:
            raise TimeoutError(f"{len(left)} packets still wait for their receipts after {timeout:g} s{_cause(left)}")
        if unsent := self.window.take_failures():
            raise unsent

    async def flush_repo(self, repo: str, timeout: float | None) -> None:
        """Wait until the packets that a repository has now are stored or have failed."""
        normal = functools.partial(unicodedata.normalize, "NFC")
        repo = normal(repo)
        packets = [
            packet for packet in self.window.unfinished() if not packet._unordered and normal(packet.repo) == repo
        ]
        await self._wait_for(packets, timeout)
        if left := [packet for packet in packets if not packet.done()]:
            raise TimeoutError(f"not sent within {timeout:g} s, because earlier packets have no receipts{_cause(left)}")

    async def close(self, timeout: float | None) -> None:
        with self.window.lock:
            self.window.closed = True
        try:
            await self._drain(timeout)
        finally:
            self._stopped = True

    async def _drain(self, timeout: float | None) -> None:
        try:
            await self._wait_for(self.window.unfinished(), timeout)
        finally:
            self.abandon(self.window.unfinished())
        if unsent := self.window.take_failures():
            raise unsent

    def abandon(self, packets: Sequence[Pending]) -> None:
        """End packets that the caller no longer waits for.

        A packet that may have been stored stays queued until the node answers. Removing it could leave a gap in the
        packet numbers, and the node accepts no packet after a gap.
        """
        self._take_new()
        packets = [packet for packet in packets if not packet.done()]
        for packet in packets:
            packet._withdraw()
        inside = [(packet, packet._lane.unanswered_error(packet)) for packet in packets if packet._lane]
        if outside := [packet for packet in packets if not packet._lane]:
            full = WindowFullError("not sent, because the window is full" + _cause(self.window.unfinished()))
            self.window.finish([(packet, full) for packet in outside])
        self.window.finish(inside, release=False)

    async def _wait_for(self, packets: list[Pending], timeout: float | None, *, stop_at_failure: bool = False) -> None:
        loop = self._runtime.loop
        deadline = None if timeout is None else loop.time() + timeout
        for packet in packets:
            if not packet.done() and not await packet._wait_async(deadline and deadline - loop.time()):
                return
            if stop_at_failure and isinstance(packet._outcome, WaystationError):
                return

    def _exit(self) -> None:
        """Send the queued packets at program exit, and report any unsent packets. Runs on the exiting thread."""
        interrupted = isinstance(getattr(sys, "last_value", None), KeyboardInterrupt)
        try:
            try:
                _runtime.run(self._drain(INTERRUPTED_TIMEOUT if interrupted else self._timeout or _EXIT_TIMEOUT))
            except KeyboardInterrupt:
                _runtime.run(self._drain(0))
        except UnsentError as unsent:
            report_unsent(unsent)
            fail_exit()

    def _pump(self) -> None:
        self._take_new()
        nodes = self._transport.nodes
        for leader, lanes in [item for item in self._ready.items() if item[1]]:
            far = nodes[leader or nodes.pick()].round_trip >= _FAR_ROUND_TRIP
            limit = _REQUESTS_PER_FAR_NODE if far else _REQUESTS_PER_NODE
            while lanes and self._in_flight[leader] < limit and not self._stopped:
                frame = Frame(self._producer)
                while lanes:
                    lane = lanes.popleft()
                    if (lane.needs_epoch or lane.has_withdrawn) and not self._repair(lane):
                        continue
                    if not frame.add(lane):
                        lanes.appendleft(lane)
                        break
                if frame.count:
                    self._in_flight[leader] += 1
                    self._runtime.spawn(self._send(leader, frame))

    def _take_new(self) -> None:
        for packet in self.window.take():
            lane = Lane("", 0) if packet._unordered else self._lanes.get(packet.repo) or self._lane_for(packet.repo)
            packet._lane = lane
            lane.entries.append(packet)
            if packet._withdrawn:
                lane.has_withdrawn = True
            if not lane.busy:
                self._schedule(lane)

    def _lane_for(self, repo: str) -> Lane:
        repo = unicodedata.normalize("NFC", repo)  # all Unicode spellings of a name must share one lane
        if repo not in self._lanes:
            if len(self._lanes) >= self._evict_at and not self._stable:
                # An evicted repository will number its packets from 1 again, which is allowed only in a higher epoch.
                self._epoch = max(lane.epoch for lane in self._lanes.values()) + 1
                self._lanes = {name: lane for name, lane in self._lanes.items() if lane.busy}
                self._evict_at = len(self._lanes) + _MAX_IDLE_LANES
            self._lanes[repo] = Lane(repo, self._epoch)
        return self._lanes[repo]

    def _schedule(self, lane: Lane) -> None:
        lane.busy = bool(lane.entries)
        if lane.busy:
            self._ready[self._router.leader_of(lane)].append(lane)

    def _resume(self, lanes: Iterable[Lane]) -> None:
        for lane in lanes:
            self._schedule(lane)
        self._pump()

    def _repair(self, lane: Lane) -> bool:
        """Drop withdrawn packets, and restart the numbering if there is a gap. Return whether the lane can send."""
        self.window.finish(lane.sweep())
        if lane.entries and lane.awaits_epoch:
            # Prefer a reserved epoch, because opening the name again would fence a newer process.
            if not self._stable or self._epoch > lane.epoch or (lane.epoch < self._last_epoch and not lane.fenced):
                lane.set_epoch(max(self._epoch, lane.epoch + 1))
            # The node knows a higher epoch. Unless this client requested that epoch, another process uses our name.
            elif self._fenced or (lane.fenced and not self._epoch_waiters):
                self._fenced = True  # stay fenced, because a new epoch would fence the other process
                message = f"another process opened the producer name {self._producer!r}: give each its own name"
                self.window.finish(lane.fail(FencedError(message, field="position.producer")))
            else:
                self._epoch_waiters.append(lane)
                if len(self._epoch_waiters) == 1:
                    self._runtime.spawn(self._open_producer())
                return False
        lane.busy = bool(lane.entries)
        return lane.busy

    async def _open_producer(self) -> None:
        lanes, failures = self._epoch_waiters, 0
        while not self._stopped:
            try:
                body = {"producer": self._producer}
                answer = await self._transport.call_once("POST", "/v1/producers", body, _REQUEST_TIMEOUT)
                if answer.get("last_epoch") == "1":
                    continue  # an older process may have this epoch from an earlier cluster or namespace
                self._epoch, self._last_epoch = int(answer["epoch"]), int(answer.get("last_epoch", 0))
                break
            except WaystationError as error:
                if not error.retriable:
                    self.window.finish([ended for lane in lanes for ended in lane.fail(error)])
                    break
                for lane in lanes:
                    lane.last_error = error
                failures += 1
                await asyncio.sleep(backoff(failures, error.retry_after, RECONNECT_LIMIT))
        self._epoch_waiters = []
        self._resume(lanes)

    async def _send(self, leader: str, frame: Frame) -> None:
        address = leader or await self._transport.pick()
        try:
            results, refused = await self._exchange(address, frame)
        except WaystationError as error:
            results, refused = [Refusal(error.with_traceback(None))] * frame.count, True
        self._in_flight[leader] -= 1
        if isinstance(frame, BundleFrame):
            frame.stored = not refused and not frame.pendings
            if frame.stored:
                self._resume(frame.lanes)
                return
            frame.expand(self.window)
            results = frame.by_part(results)
        results = list(results)
        errors = [result.error for result in results if isinstance(result, Refusal)] if refused else []
        # These errors may mean that the node is cut off from its cluster, so the next try uses another node.
        unreachable = any(isinstance(error, UnavailableError | OutcomeUnknownError) for error in errors)
        if unreachable:
            self._transport.failed(address)
            self._router.mistrust_routes()
            for lane in self._ready.pop(leader, ()):
                self._schedule(lane)
        ended: list[Ended] = []
        waiting: defaultdict[tuple[int, float], list[Lane]] = defaultdict(list)
        at = 0
        for lane, sent in frame.parts:
            ended += lane.answer(sent, results[at : at + len(sent)], refused)
            lane.leader = results[at].leader if refused and isinstance(results[at], Refusal) else ""
            at += len(sent)
            if lane.failures:
                waiting[lane.failures, lane.delay].append(lane)
            else:
                self._schedule(lane)
        for (failures, delay), lanes in waiting.items():
            limit = RECONNECT_LIMIT if unreachable else BACKOFF_LIMIT
            self._runtime.loop.call_later(backoff(failures, delay, limit), self._resume, lanes)
        self.window.finish(ended)
        self._pump()

    async def _exchange(self, address: str, frame: Frame) -> tuple[Sequence[Any], bool]:
        """Send a frame. Return a PublishResult or a Refusal for each packet, and whether there is a Refusal."""
        if not self._transport.cluster.supports_timers and (refusals := await self._refuse_timers(address, frame)):
            return refusals, True
        headers = ROUTES_HEADERS if self._router.wants_routes(address) else _HEADERS
        answer = await self._post(address, frame.encode(), headers)
        body = await answer.read_all(_REQUEST_TIMEOUT)
        try:
            response = _proto.PublishStreamResponse.FromString(body)
        except _proto.DecodeError:
            response = None
        if response is None or len(response.results) != frame.count:
            raise OutcomeUnknownError(f"{address} did not answer with receipts: is it a node's HTTP address?")
        if response.HasField("routes"):
            self._router.merge(address, response.routes)
        if not _ResultColumns.FromString(body).results.error:
            return response.results, False
        return [_refusal(r.error, answer) if r.HasField("error") else r for r in response.results], True

    async def _refuse_timers(self, address: str, frame: Frame) -> list[Refusal]:
        """If a frame has a timer that the cluster may not support, return a refusal for each of its packets."""
        packets: list[Any] = [packet for _, entries in frame.parts for packet in entries]
        if not any(packet._timer for packet in packets):
            return []
        try:
            check_support(await self._transport.call_at(address, "GET", "/v1/cluster", None, _REQUEST_TIMEOUT))
        except WaystationError as error:
            again = Refusal(UnavailableError(f"check the cluster's feature level: {error.message}"))
            return [Refusal(error) if packet._timer and not error.retriable else again for packet in packets]
        self._transport.cluster.supports_timers = True
        return []

    async def _post(self, address: str, body: bytes, headers: dict[str, str]) -> Stream:
        transport = self._transport
        post = functools.partial(transport.open, address, "POST", "/v1/packets", timeout=_REQUEST_TIMEOUT)
        if compressed := await transport.compression.compress(address, body):
            try:
                return await post(compressed, {**headers, "Content-Encoding": "gzip"})
            except (InvalidArgumentError, PermissionDeniedError):  # from a proxy
                transport.compression.refused(address)
            except WaystationError as error:
                if error.code == "UNKNOWN":  # a proxy's status from 500 on, so the usual retry follows
                    transport.compression.refused(address)
                raise
        return await post(body, headers)


def _refusal(error: Any, answer: Stream) -> Refusal:
    return Refusal(answer.reconsider(error_from_proto(error)), error.expected_sequence, error.leader_http)


def _cause(packets: list[Pending]) -> str:
    return next((f": {p._lane.last_error}" for p in packets if p._lane and p._lane.last_error), "")


def report_unsent(unsent: UnsentError) -> None:
    """Report unsent packets when no exception can be raised. This must work even if logging is unavailable."""
    print(f"waystation: {unsent.message}", file=sys.stderr, flush=True)
