"""A pull interface: the caller takes packets at its own pace, and settles them later from any thread."""

from __future__ import annotations

import math
import os
import threading
from collections.abc import Callable
from time import monotonic
from typing import TYPE_CHECKING, Self

from .._errors import WaystationError
from .options import MAX_CREDIT, StreamOptions, check_count
from .outcomes import RELEASED, UNSTARTED, Settled, Verdict, failure, success
from .packet import Packet
from .response import Response
from .session import Session
from .stream import WorkStream

if TYPE_CHECKING:
    from .._base import BaseClient

_RECONNECT_TIME = 1.0  # how many seconds it may take to replace a drained stream


class Consumer(Session):
    """A worker without handlers. It renews the leases of all its packets, even before `take` has returned them.

    Only the process that opened it may use it. `take` and the methods below `take` may be called from any thread.
    """

    def __init__(self, client: BaseClient, options: StreamOptions, on_ready: Callable[[], object] | None) -> None:
        super().__init__(options)
        self._wanted = 0
        self._pid = os.getpid()
        self._changed = threading.Condition(self.lock)
        self._on_ready = on_ready
        self._owes_notice = True
        self._connected_until = 0.0  # infinite while there is a stream
        self._stream = WorkStream(client, self)

    @classmethod
    def open(
        cls,
        client: BaseClient,
        options: StreamOptions,
        *,
        credit: int,
        on_ready: Callable[[], object] | None = None,
    ) -> Self:
        """Start a consumer without waiting for a node.

        After `take` has returned None, `on_ready` is called once when it is time to try again. `on_ready` must neither
        block nor call the consumer.
        """
        consumer = cls(client, options, on_ready)
        consumer.set_credit(credit)
        consumer._stream.start()
        consumer._stream.finished.add_done_callback(lambda _: consumer._on_finished())
        return consumer

    def credit(self) -> int:
        return self._wanted

    def paused_for(self, now: float) -> float:
        return 0.0 if self._wanted else math.inf

    def offer(self, now: float) -> None:
        self._changed.notify_all()
        if self.runnable and self._wanted and not self.draining:
            self._notify()

    def on_response(self, response: Response, now: float) -> list[Settled]:
        self._connected_until = math.inf
        return super().on_response(response, now)

    def on_close(self) -> None:
        super().on_close()
        self._connected_until = min(self._connected_until, monotonic() + (_RECONNECT_TIME if self._drain_sent else 0))

    def _notify(self) -> None:
        if self._owes_notice and self._on_ready is not None:
            self._owes_notice = False
            self._on_ready()

    def _on_finished(self) -> None:
        with self.lock:
            self._changed.notify_all()
            if self._stream.finished.exception():
                self._notify()

    def take(self, timeout: float | None = 0.0) -> Packet | None:
        """Return the next packet, or None after `timeout` seconds. Raises the error that has ended the consumer.

        A repository's next packet is available only after the previous one was settled.
        """
        while packet := self._take(timeout):
            try:
                if not packet._unpacked:
                    packet._unpack()
            except WaystationError as error:
                self.fail(packet, error)
            else:
                return packet
        return None

    def _take(self, timeout: float | None) -> Packet | None:
        deadline = None if timeout is None else monotonic() + timeout
        with self.lock:
            while True:
                now = monotonic()
                if self._wanted and not self.draining and (lane := self.pop_runnable(now)):
                    lane.running = [lane.queue.popleft()]
                    self.running += 1
                    return lane.running[0]
                self._owes_notice = True
                if self._has_ended() or (deadline is not None and now >= deadline):
                    return None
                self._changed.wait(None if deadline is None else deadline - now)

    def _has_ended(self) -> bool:
        if ended := self._stream.finished.done():
            self._stream.finished.result()
        return ended

    def holds(self, packet: Packet) -> bool:
        """Report whether a taken packet may still start, because a settlement can reach the node under its lease.

        That needs a stream, and a third of the lease. Renewals normally leave two thirds.
        """
        with self.lock:
            self.notice_suspension()
            lane = self.ledger.lanes.get(packet.repo)
            if lane is None or packet.cancelled or packet not in lane.running:
                return False
            return monotonic() < min(self._connected_until, lane.valid_until - lane.lease / 3)

    def settle(self, packet: Packet, result: object = None) -> None:
        """Settle a packet as done, without blocking. A packet that is already settled is ignored."""
        self._conclude(packet, success(packet, result))

    def fail(self, packet: Packet, error: BaseException) -> None:
        """Settle a packet as if a handler had raised `error`."""
        self._conclude(packet, failure(error, packet._cost))

    def give_back(self, packet: Packet, *, started: bool = True) -> None:
        """Give a packet back without using up an attempt. A `started` packet counts against the group's limits."""
        self._conclude(packet, RELEASED if started else UNSTARTED)

    def _conclude(self, packet: Packet, verdict: Verdict) -> None:
        with self.lock:
            lane = self.ledger.lanes.get(packet.repo)
            if lane is not None and packet in lane.running:
                self.finish(lane, [verdict])
                self.notify_sender()
                if lane.queue:
                    now = monotonic()
                    self.schedule(lane, now)
                    self.offer(now)

    def set_credit(self, credit: int) -> None:
        """Limit how many packets are unsettled, taken or not. 0 pauses delivery. Resuming opens a new stream."""
        credit = min(credit, MAX_CREDIT)
        check_count("credit", credit, 0, MAX_CREDIT)
        with self.lock:
            self._wanted = credit
            self.notify_sender()

    def wait_ready(self, timeout: float | None = None) -> bool:
        """Wait until the group is active on all partitions. Raises the error that has ended the consumer."""
        with self.lock:
            self._changed.wait_for(lambda: self.ready or self._has_ended(), timeout)
            return self.ready

    def flush(self, timeout: float | None = None) -> bool:
        """Wait until the node has answered all settlements. Return False if some remain unanswered."""
        with self.lock:
            self._changed.wait_for(lambda: not self.ledger.unanswered or self._has_ended(), timeout)
            return not self.ledger.unanswered

    def drain(self) -> None:
        """Stop deliveries, and give untaken packets back to the node. Taken packets can still be settled."""
        with self.lock:
            self.draining = True
            self.notify_sender()

    def close(self, timeout: float = 5.0) -> None:
        """Stop deliveries, return all packets, and wait for the node. Raises if a settlement remains unanswered."""
        if os.getpid() != self._pid:
            return
        self._stream.settle_timeout = timeout
        with self.lock:
            self.draining = True
            for lane in [lane for lane in self.ledger.lanes.values() if lane.running]:
                self.finish(lane, [RELEASED])
            self.notify_sender()
        error = self._stream.finished.exception()
        if error is not None and self.ledger.unanswered:
            raise error
