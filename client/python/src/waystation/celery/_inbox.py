"""The consuming side of a channel: its queues' work streams, the prefetch count, and the unacknowledged messages.

Kombu gets a message only while the number of unacknowledged messages is below the prefetch count. Each stream may fetch
that many packets by itself. So the streams together may hold spare packets, which kombu cannot take yet. While tasks
are quick, the streams fetch even more packets, to hide the time that the node needs to replicate a lease. If a spare
packet waits for a second, all spare packets are released without counting an attempt, and the streams pause until kombu
has room again. Acknowledgements of quick tasks are sent in batches, because each request costs about as much CPU as a
task.

A thread does this housekeeping, because kombu's loop may be busy with a task.
"""

from __future__ import annotations

import hashlib
import itertools
import logging
import threading
import time
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field

from .._errors import NotFoundError, WaystationError
from .._green import can_block
from .._work.consumer import Consumer
from .._work.options import StreamOptions
from .._work.outcomes import Dead, Retry
from .._work.packet import Packet
from . import _bindings, _message, _revoked, _worker
from ._bindings import Bindings
from ._link import Link
from ._listener import Listener
from ._outage import TIMEOUT
from ._queues import Queues, group_of
from ._room import if_room
from ._run import Run

_TICK = 0.1
_ACK_INTERVAL = 0.02
_SPARE_WAIT = 1.0
_OUTAGE_AFTER = 2.0  # seconds without a stream that count as an outage; a normal reconnect is faster
_QUICK = 8  # read-ahead starts when at least this many tasks finish in one tick
_MAX_SPARE = 256
_UNLIMITED_CREDIT = 64
_HOP_ABOVE = 10.0  # a task that is due later than this is published again; the margin allows for clock differences

logger = logging.getLogger("waystation.celery")


@dataclass(eq=False)
class Feed:
    """One consumer of one queue."""

    queue: str
    source: Consumer | Listener
    no_ack: bool
    tag: str = ""
    spare: deque[tuple[float, Packet]] = field(default_factory=deque)
    credit: int = 0
    unacked: int = 0
    cancelled: bool = False
    served_at: float = field(default_factory=time.monotonic)


@dataclass
class Delivery:
    tag: int
    feed: Feed
    envelope: _message.Envelope
    packet: Packet | None
    run: Run = field(default_factory=Run)

    @property
    def task_id(self) -> str:
        return self.run.task_id or str(self.envelope["headers"].get("id"))  # Celery's protocol 1 has no such header

    def is_held(self) -> bool:
        """Report whether no other consumer can have got the message. One without a lease is always held."""
        source = self.feed.source
        return self.feed.no_ack or self.packet is None or isinstance(source, Listener) or source.holds(self.packet)


class Inbox:
    """The messages that one channel consumes. It is thread-safe."""

    def __init__(self, link: Link, queues: Queues, bindings: Bindings, wake: Callable[[], None]) -> None:
        self._link, self._queues, self._bindings, self._wake = link, queues, bindings, wake
        self._lock = threading.RLock()
        self._feeds: deque[Feed] = deque()
        self._unacked: dict[int, Delivery] = {}
        self._running: list[Delivery] = []
        self._unclosed: list[Feed] = []  # cancelled by a signal handler that could not wait for the node
        self._acknowledged: list[tuple[Consumer, Packet]] = []
        self._started_at, self._started = 0.0, threading.Event()
        self._tags = itertools.count(1)
        self._prefetch = self._read_ahead = self._settled = 0
        self._paused = self._closed = False
        self._thread: threading.Thread | None = None

    def set_prefetch(self, count: int) -> None:
        with self._lock:
            self._prefetch = count
            self._grant_credit()
        self._wake()

    def consume(self, queue: str, listener: Listener | None, no_ack: bool, tag: str) -> None:
        if listener:
            listener.follow()
        feed = Feed(queue, listener or self._open(queue, 1), no_ack, tag)
        with self._lock:
            self._feeds.append(feed)
            self._grant_credit()
            if self._thread is None:
                self._thread = threading.Thread(target=self._keep_house, name="waystation-inbox", daemon=True)
                self._thread.start()
                threading.Thread(target=self._keep_bindings, name="waystation-bindings", daemon=True).start()
        self._wake()

    def cancel(self, tag: str) -> Feed | None:
        """Stop a consumer. Its unacknowledged messages keep their leases."""
        with self._lock:
            if feed := next((feed for feed in self._feeds if feed.tag == tag), None):
                self._feeds.remove(feed)
                self._drain(feed)
        if feed:
            self._close_if_finished(feed)
        return feed

    def take(self) -> Delivery | None:
        """Return the next message for a consumer, if the prefetch count allows. The queues take turns."""
        for _ in range(len(self._feeds)):
            with self._lock:
                if not self._feeds:
                    break
                feed = self._feeds[0]
                self._feeds.rotate(-1)
                if self._is_full() and not feed.no_ack:
                    continue
                if self._paused and isinstance(feed.source, Consumer):
                    self._paused = False
                    self._grant_credit()
            try:
                if delivery := self._take_from(feed):
                    return delivery
            except NotFoundError:
                if isinstance(feed.source, Listener):
                    raise
                self._reopen(feed)
        return None

    def get(self, queue: str, listener: Listener | None, no_ack: bool) -> Delivery | None:
        """Fetch a single message from a queue, without registering a consumer."""
        feed = Feed(queue, listener or self._open(queue, 1), no_ack)
        try:
            if isinstance(feed.source, Consumer):
                feed.source.wait_ready(TIMEOUT)
            return self._take_from(feed)
        finally:
            self._drain(feed)
            self._close_if_finished(feed)

    def settle(self, tag: int, outcome: str) -> None:
        """Settle a message as "done", "dead" or "release"."""
        with self._lock:
            if (delivery := self._unacked.get(tag)) is None:
                return
            if outcome == "done" and _is_unfinished_in_order(delivery):
                # Delay the settlement until the task ends, so that the repository's next task does not start.
                self._running.append(delivery)
                self._started_at = time.monotonic()
                self._started.set()
                return
            was_full = self._is_full()
            del self._unacked[tag]
            delivery.feed.unacked -= 1
            self._finish(delivery, outcome)
        self._close_if_finished(delivery.feed)
        if was_full:
            self._wake()

    def requeue(self, tag: int) -> None:
        """Requeue a message that its consumer has rejected.

        An unordered message is replaced by a copy that is marked as redelivered. The copy is needed because the node
        does not record that a packet was given back.
        """
        delivery = self._unacked.get(tag)
        if delivery is None or delivery.packet is None or _message.repo_of(delivery.envelope) is not None:
            return self.settle(tag, "release")
        if delivery.run.crash:  # the attempt must count, and a copy would start with none
            return self.settle(tag, "release")
        envelope = _message.decode(delivery.packet.content)  # decode again, as the consumer may have changed its copy
        envelope["delivery_info"]["redelivered"] = True
        try:
            with if_room():
                self._put_again(delivery.feed, envelope, delivery.packet)
        except WaystationError:
            self.settle(tag, "release")
        else:
            self.settle(tag, "done")

    def claim(self, delivery: Delivery) -> bool:
        """Report whether a task may start. If so, `release_waiting` no longer takes the task."""
        with self._lock:
            delivery.run.waiting = False
        return not delivery.run.withdrawn and delivery.is_held()

    def release_waiting(self) -> None:
        """Release the tasks that a worker has received but not claimed."""
        with self._lock:
            waiting = [delivery for delivery in self._unacked.values() if delivery.run.waiting and delivery.packet]
            for delivery in waiting:
                delivery.run.withdrawn = True
        for delivery in waiting:
            self.settle(delivery.tag, "release")

    def tags(self) -> list[int]:
        return list(self._unacked)

    def close(self) -> None:
        """Release all unacknowledged messages without counting an attempt, and wait for the node's answers.

        An ordered task that outlives its connection keeps its lease until it ends, if Celery has acknowledged it.
        """
        self._closed = True
        for feed in list(self._feeds):
            self.cancel(feed.tag)
        with self._lock:
            unfinished = {d.tag for d in self._running if _is_unfinished_in_order(d) and not d.run.cancelled}
            kept = set() if _worker.is_stopping() else unfinished
            # A revoked task counts as finished even if it still runs, because it must not return to its queue.
            finished = {d.tag for d in self._running if not (d.run.is_running() or d.run.cancelled)}
            settled = [self._unacked.pop(tag) for tag in self.tags() if tag not in kept]
            for delivery in settled:
                delivery.feed.unacked -= 1
                self._finish(delivery, "done" if delivery.tag in finished else "release")
        for feed in {delivery.feed for delivery in settled}.union(self._unclosed):
            self._close_if_finished(feed)

    def _open(self, queue: str, credit: int) -> Consumer:
        self._queues.create(queue)
        # `stall` lets the node renew a blocked worker's leases for a day, because Celery has its own time limits.
        options = StreamOptions(
            group_of(queue), lease=self._queues.lease, max_batch=1, existing_group=True, stall=86400
        )
        return Consumer.open(self._link.client, options, credit=credit, on_ready=self._wake)

    def _reopen(self, feed: Feed) -> None:
        """Recreate a deleted queue. Raising a connection error instead would requeue the tasks of all other queues."""
        if self.cancel(feed.tag):
            logger.warning("the queue %s was deleted, and is created again", feed.queue)
            self.consume(feed.queue, None, feed.no_ack, feed.tag)

    def _take_from(self, feed: Feed) -> Delivery | None:
        while (found := self._next(feed)) is not None:
            delivery = Delivery(next(self._tags), feed, *found)
            expired = _message.has_expired(delivery.envelope, self._queues.argument(feed.queue, "x-message-ttl"))
            with self._lock:
                if expired or feed.no_ack:
                    self._finish(delivery, "done")
                else:
                    self._unacked[delivery.tag] = delivery
                    feed.unacked += 1
            if not expired:
                return delivery
            if task := delivery.envelope["headers"].get("task"):
                logger.warning("the task %s[%s] is dropped: it has exceeded x-message-ttl", task, delivery.task_id)
        return None

    def _next(self, feed: Feed) -> tuple[_message.Envelope, Packet | None] | None:
        if isinstance(source := feed.source, Listener):
            message = source.take()
            return None if message is None else (message, None)
        while True:
            with self._lock:
                packet = feed.spare.popleft()[1] if feed.spare else source.take(0)
            if packet is None:
                return None
            if packet.cancelled:
                source.give_back(packet, started=False)
                continue
            try:
                envelope = _message.decode(packet.content)
            except ValueError as error:
                source.fail(packet, Dead(str(error)))
                continue
            revoked = _revoked.recall(self._link, envelope)
            if revoked or self._queues.delay_of(envelope) < _HOP_ABOVE or _message.repo_of(envelope) is not None:
                info = envelope["delivery_info"]
                info["redelivered"] = info.get("redelivered") or packet.attempt > 1
                return envelope, packet
            # The task is not due yet, because its eta is beyond the longest delay of a packet. Publish it again.
            try:
                self._put_again(feed, envelope, packet)
            except WaystationError as error:
                source.fail(packet, error)
            else:
                source.settle(packet)

    def _put_again(self, feed: Feed, envelope: _message.Envelope, packet: Packet) -> None:
        """Publish a replacement for a packet. Its id is derived from the old id, so that a repeat is deduplicated."""
        self._queues.put(feed.queue, envelope, hashlib.sha256(packet.id.encode()).hexdigest(), confirm=True)

    def _finish(self, delivery: Delivery, outcome: str) -> None:
        source, packet = delivery.feed.source, delivery.packet
        if isinstance(source, Listener) or packet is None:
            if outcome == "release" and isinstance(source, Listener):
                source.put_back(delivery.envelope)
        elif outcome != "release" and delivery.run.overran:
            source.fail(packet, TimeoutError("the task reached its time limit after it had met an outage"))
        elif outcome == "done":
            self._settled += 1
            # Only unordered tasks are acknowledged in batches, because an unsettled ordered task blocks the next task.
            if self._read_ahead and not delivery.feed.cancelled and _message.repo_of(delivery.envelope) is None:
                self._acknowledged.append((source, packet))
                if 2 * len(self._acknowledged) >= self._read_ahead:
                    self._send_acknowledgements()
            else:
                source.settle(packet)
        elif outcome == "dead":
            source.fail(packet, Dead(_worker.describe_rejection(delivery.envelope["headers"])))
        elif delivery.run.crash:
            source.fail(packet, Retry(f"the task {delivery.task_id} did not finish: {delivery.run.crash}"))
        else:
            source.give_back(packet)
        if delivery.run.overran:
            _worker.overruns.discard(delivery.task_id)

    def _send_acknowledgements(self) -> None:
        with self._lock:
            while self._acknowledged:
                source, packet = self._acknowledged.pop()
                source.settle(packet)

    def _is_full(self) -> bool:
        return 0 < self._prefetch <= len(self._unacked)

    def _grant_credit(self) -> None:
        for feed in self._feeds:
            if isinstance(feed.source, Consumer):
                limit = self._prefetch if self._prefetch and not feed.no_ack else feed.unacked + _UNLIMITED_CREDIT
                if (credit := 0 if self._paused else limit + self._read_ahead) != feed.credit:
                    feed.source.set_credit(credit)
                    feed.credit = credit

    def _drain(self, feed: Feed) -> None:
        feed.cancelled = True
        self._send_acknowledgements()
        if isinstance(feed.source, Consumer):
            feed.source.drain()
            self._return_spare(feed)

    def _return_spare(self, feed: Feed) -> None:
        while feed.spare and isinstance(feed.source, Consumer):
            feed.source.give_back(feed.spare.pop()[1], started=False)

    def _close_if_finished(self, feed: Feed) -> None:
        if feed.cancelled and not feed.unacked and isinstance(feed.source, Consumer):
            if not can_block():
                self._unclosed.append(feed)
                return
            try:
                feed.source.close()
            except WaystationError as error:
                logger.warning("stop consuming %s: %s", feed.queue, error)

    def _keep_house(self) -> None:
        next_tick = 0.0
        while not self._closed or self._unacked:
            # Poll for finished tasks, because Celery does not report their end here. Poll less often for long tasks.
            age = time.monotonic() - self._started_at
            longest = _ACK_INTERVAL if self._read_ahead else _TICK
            self._started.wait(min(max(age / 8, 0.001), longest) if self._running else longest)
            self._started.clear()
            self._send_acknowledgements()
            for delivery in [delivery for delivery in self._running if not _is_unfinished_in_order(delivery)]:
                self.settle(delivery.tag, "done")
                self._running.remove(delivery)
            if (now := time.monotonic()) >= next_tick:
                next_tick = now + _TICK
                self._notice_outage(now)
                try:
                    self._balance(now)
                except WaystationError as error:  # logging is enough, because `take` passes stream errors to kombu
                    logger.debug("housekeeping: %s", error)
                    self._wake()

    def _keep_bindings(self) -> None:
        """Keep the bindings alive. This needs its own thread, as waiting for the node would delay acknowledgements."""
        time.sleep(_bindings.CHECK_INTERVAL)
        while not self._closed:
            try:
                self._bindings.keep_alive()
            except WaystationError as error:
                logger.debug("renew the bindings: %s", error)
            time.sleep(_bindings.CHECK_INTERVAL)

    def _notice_outage(self, now: float) -> None:
        with self._lock:
            for feed in self._feeds:
                source = feed.source
                if isinstance(source, Listener) or not feed.unacked or (source.ready and not source.renewal_overdue):
                    feed.served_at = now
                elif now - feed.served_at > _OUTAGE_AFTER:
                    for delivery in self._unacked.values():
                        delivery.run.note_outage()

    def _balance(self, now: float) -> None:
        with self._lock:
            settled, self._settled = self._settled, 0
            self._read_ahead = min(settled, _MAX_SPARE) if settled >= _QUICK else 0
            for feed in self._feeds:
                while isinstance(feed.source, Consumer) and (packet := feed.source.take(0)):
                    feed.spare.append((now, packet))
            stale = any(feed.spare and now - feed.spare[0][0] > _SPARE_WAIT for feed in self._feeds)
            self._paused |= stale
            self._grant_credit()
            for feed in self._feeds if self._paused else ():
                self._return_spare(feed)
            if not self._is_full() and (stale or any(feed.spare for feed in self._feeds)):
                self._wake()


def _is_unfinished_in_order(delivery: Delivery) -> bool:
    if _message.repo_of(delivery.envelope) is None:
        return False
    # Check in this order, because another thread may be cancelling the task.
    return delivery.run.is_running() or delivery.run.occupies_pool() or delivery.run.cancelled
