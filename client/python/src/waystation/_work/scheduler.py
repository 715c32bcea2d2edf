"""Gives the packets of a session to slots, each of which makes one handler call at a time. There is no IO here.

A slot is a thread, task or process. The rules for prefetching packets:

- The worker asks for the sum of three amounts: the packets of the repositories that are being handled, enough packets
  for one call of each free slot, and some packets to prefetch.
- A lease that has waited a second for a slot is returned, because another worker may be free. No attempt is counted.
- If the handlers' event loop has not run for a second, the worker asks for nothing, and keeps only the leases of the
  calls that are in their handler. The IO thread still answers the node, so its requests report the blocked loop.
- If an abandoned handler has blocked that loop for a whole lease, the other calls are abandoned too.
- If a batch of several repositories reaches the time limit, the packet at fault is unknown. The packets are released,
  and each gets a call of its own when it arrives again. Halving would cost a whole time limit for each step.
"""

from __future__ import annotations

import logging
import math
from collections.abc import Callable
from time import sleep

from .._duration import to_seconds
from .calls import Across, Batch, Single
from .ledger import Lane
from .options import MAX_CREDIT, StreamOptions, WorkOptions
from .outcomes import DONE, PLAIN_DONE, RELEASED, RETRY, Verdicts
from .pacing import Breaker, ReadAhead, SlowStart
from .packet import Packet
from .session import Session

log = logging.getLogger("waystation")

_MAX_SLOT_WAIT = 1.0
_DEFAULT_CREDIT = 4096
_MAX_HELD_BYTES = 64 << 20
_CALLS_PER_TURN = 32  # after this many consecutive calls, a lane yields to the other lanes
_ORDINARY_LEASE = 4  # how many packets a slow handler finishes before the rest of its lease is released
_DEFAULT_BATCH = 32  # a group's default for the packets of a lease
_HOLD_SPREAD_TIME = 0.25  # packets may still be granted for this long after a HoldGroup
_KILL_TIME = 2.0  # how long after the time limit a retry waits, so that a process slot can first kill its handler
_MAX_SINGLED_OUT = 1 << 16
_WARN_BLOCKED = 10.0  # how long the event loop may be blocked without a warning
_UNBLOCK = "Move blocking calls to asyncio.to_thread"
_RESTART = "The worker cannot stop that code: restart the process"


class Slot:
    """The scheduler's view of a thread, task or process."""

    def __init__(self) -> None:
        self.packets: list[Packet] = []  # the packets of the current call
        self.halves: list[list[Packet]] = []  # the parts of a split `work_across` batch that have yet to run
        self.abandoned: list[Packet] = []  # the packets of the call that was running when the slot was retired
        self.started = 0.0
        # Set while a call waits for the event loop outside its handler: empty before the handler, its verdicts after.
        self.parked: Verdicts | None = None
        self.timeout: float | None = None  # how long to wait for `wake` if there are no packets
        self.retired = False  # if true, the slot must end, and the result of its running call is ignored

    def wake(self) -> None:
        """Wake an idle slot, so that it calls `advance` again. This method must not block."""
        raise NotImplementedError

    def retire(self) -> None:
        """End the slot. Any thread may call this method, which must not block."""
        self.retired = True


class Scheduler(Session):
    def __init__(self, stream: StreamOptions, form: Single, options: WorkOptions) -> None:
        super().__init__(stream)
        self.form = form
        self.concurrency = options.get("concurrency") or 1
        self.time_limit = to_seconds(options.get("time_limit", 3600.0) or math.inf)
        drain_timeout = to_seconds(options.get("drain_timeout"))
        self.drain_timeout = 25.0 if drain_timeout is None else drain_timeout
        self.after_expiry = "its handler is cancelled, and it may run again"
        self.signalled = False
        self.stop = options.get("stop")
        self._exit_when_empty = to_seconds(options.get("exit_when_empty"))
        self._abandon_after = self.time_limit + (_KILL_TIME if options.get("processes") else 0)
        self._draining_since = math.inf
        self._across = form if isinstance(form, Across) else None
        self._per_lane = form.size if type(form) is Batch else 1
        ordinary = min(stream.max_batch, _DEFAULT_BATCH) or _ORDINARY_LEASE
        self._release_after = ordinary if stream.large_leases else math.inf  # in finished packets of a lease
        self._max_credit = options.get("credit") or max(_DEFAULT_CREDIT, 2 * self.concurrency * form.size)
        self._read_ahead = ReadAhead(self.concurrency, form.size, bool(options.get("credit")))
        self._slow_start = SlowStart() if options.get("slow_start") else None
        self._breaker = Breaker(policy, self.group) if (policy := options.get("breaker")) else None
        self._busy: dict[Slot, None] = {}
        self._idle: dict[Slot, None] = {}
        self._woken: Slot | None = None
        self._held_until = 0.0  # after a HoldGroup, grants that arrive before this time are released
        self._singled_out: set[tuple[str, int]] = set()  # the repositories and sequences of batches that have hung
        # Set if the handlers run on the caller's event loop. It returns the slot whose handler runs there right now.
        self.read_loop_holder: Callable[[], Slot | None] | None = None
        self.read_loop_position: Callable[[], str] = str  # returns the code that the loop's thread is running
        self._loop_advice = ""  # the advice of the last warning, while the loop stays blocked
        self._loop_holder: Slot | None = None
        self._loop_held = 0.0  # the ticks for which that slot has blocked the loop, in seconds
        self._loop_silence = 0.0  # the ticks since that loop last ran, in seconds
        self._loop_patience = _MAX_SLOT_WAIT

    @property
    def _blocked(self) -> bool:
        return self._loop_silence >= self._loop_patience

    def blocked_for(self) -> float:
        return self._loop_silence if self._blocked or self._loop_advice else 0.0

    def note_loop(self) -> None:
        """Record that the event loop runs. Delays like this one are now tolerated, or a slow loop would get no work."""
        self._loop_patience, self._loop_silence = max(self._loop_patience, 2 * self._loop_silence), 0.0
        self._loop_advice = ""

    def advance(self, slot: Slot, verdicts: Verdicts | None, now: float) -> list[Packet]:
        """Record the end of the slot's call, if any, and return the packets for its next call. Acquires the lock.

        If the list is empty, the slot must wait for `wake` or for its `timeout`.
        """
        self._acquire()
        try:
            if slot.retired:
                return []
            slot.parked = None
            if self._loop_silence:
                self.note_loop()
            if verdicts is None:
                self._idle.pop(slot, None)
                if self._woken is slot:
                    self._woken = None
            elif slot.packets:  # otherwise `_unpark` has ended the call
                self._conclude(slot, verdicts, now)
            if self.stop is not None and self.stop.is_set():
                self.draining = True
            slot.packets, slot.timeout, slot.started = [], None, now
            while slot.halves and not slot.packets:
                slot.packets = self._keep_leased(slot.halves.pop(), now)
            slot.packets = packets = slot.packets or self._next_call(slot, now)
            if packets:
                self._busy[slot] = None
                if self._idle and self.runnable:
                    self._wake_one()
            else:
                self._busy.pop(slot, None)
                self._idle[slot] = None
            if self.sender_idle and (packets or verdicts is not None):
                self.notify_sender()
            return packets
        finally:
            self.lock.release()

    def confirm(self, slot: Slot, now: float) -> list[Packet]:
        """Return the packets of a delayed call that may still start. Acquires the lock."""
        self._acquire()
        try:
            slot.parked = None
            slot.packets = self._keep_leased(slot.packets, now)
            return slot.packets
        finally:
            self.lock.release()

    def _acquire(self) -> None:
        # Spin instead of blocking. A blocked thread wakes up holding this lock but not the GIL, so the next thread
        # blocks too. Such a lock convoy persists, and costs two thread switches for each packet.
        while not self.lock.acquire(False):
            sleep(0)

    def _keep_leased(self, packets: list[Packet], now: float) -> list[Packet]:
        """Return the packets that may start. The others are queued again, unless their lease has ended."""
        kept = []
        for packet in packets if self._across else packets[:1]:  # one packet for each lease
            if self.may_start(packet, now):
                kept.append(packet)
            else:
                self._requeue(packet, now)
        return packets if kept and not self._across else kept

    def _requeue(self, packet: Packet, now: float) -> None:
        self.finish(lane := self.ledger.lanes[packet.repo], [])
        self.schedule(lane, now)
        self.notify_sender()

    def _conclude(self, slot: Slot, verdicts: Verdicts, now: float) -> None:
        packets, lanes = slot.packets, self.ledger.lanes
        if not verdicts:
            self._split(slot)
            return
        elapsed, self.last_active = now - slot.started, now
        self._read_ahead.recent_time += elapsed
        self._read_ahead.recent_packets += len(verdicts)
        if verdicts.count(PLAIN_DONE) < len(verdicts) or self._breaker or self._slow_start:
            verdicts = self._learn_from(slot, verdicts, now)
        if self._across:
            for packet, verdict in zip(packets, verdicts, strict=True):
                self.finish(lane := lanes[packet.repo], [verdict])
                self.schedule(lane, now)
            return
        lane = lanes[packets[0].repo]
        lane.handled += 1
        lane.handler_time += elapsed
        self.finish(lane, verdicts)
        if lane.queue and lane.handled % _CALLS_PER_TURN and not lane.runnable:
            lane.runnable, lane.waiting_since = True, now
            self.runnable.appendleft(lane)
        elif lane.queue:
            self.schedule(lane, now)

    def _split(self, slot: Slot) -> None:
        """Split a failed batch into halves to retry. Except in `work_across`, the second half is queued again."""
        middle = len(slot.packets) // 2
        if self._across:
            slot.halves.append(slot.packets[middle:])
        slot.halves.append(slot.packets[:middle])

    def _learn_from(self, slot: Slot, verdicts: Verdicts, now: float) -> Verdicts:
        """Update the group's pause, slow start and circuit breaker after a call. Return the verdicts to send."""
        if self.signalled:  # do not count failures, because the signal may have killed the handler's subprocesses
            verdicts = [RELEASED if verdict.unexpected else verdict for verdict in verdicts]
        for verdict in verdicts:
            if verdict.outcome == RETRY and verdict.fields.get("hold_group"):
                delay = verdict.fields["retry_after_ms"] / 1000 or math.inf
                self._held_until = max(self._held_until, now + min(delay, _HOLD_SPREAD_TIME))
        if self._slow_start and not (self._breaker and self._breaker.trials_left > 1):
            self._slow_start.record(sum(verdict.outcome == DONE for verdict in verdicts))
            if self._slow_start.credit >= self._max_credit:
                self._slow_start = None
        counted = [v for v, packet in zip(verdicts, slot.packets, strict=False) if v.tried and not packet._cancelled]
        if self._breaker and counted:
            failed = [verdict for verdict in counted if verdict.outcome == RETRY]
            error = failed[0].fields["error"] if failed and (len(failed) == len(counted) or not self._across) else None
            tenant = "" if self._across else slot.packets[0].tenant
            failures = self._breaker.count_for(tenant, error is not None) if tenant else 0
            verdicts = [self._breaker.hold_tenant(verdict, failures) for verdict in verdicts]
            if (failures <= 1 or self._breaker.trials_left) and self._breaker.record(slot.started, now, error):
                self._slow_start = SlowStart(now)
        return verdicts

    def _next_call(self, slot: Slot, now: float) -> list[Packet]:
        if self.draining or (self._breaker and not self._passes_breaker(self._breaker, now)):
            return []
        if self._across and (wait := self._time_to_fill(self._across)) > now:
            slot.timeout = wait - now if wait < math.inf else None
            return []
        packets: list[Packet] = []
        while lane := self.pop_runnable(now):
            if lane.granted_at < self._held_until or (
                lane.handler_time > _MAX_SLOT_WAIT and lane.handled >= self._release_after
            ):
                self.ledger.release(lane)
                self.notify_sender()
            elif (alone := self._runs_alone(lane)) and packets:
                self.runnable.appendleft(lane)
                lane.runnable = True
                break
            else:
                packets += self._start(lane)
                if not self._across or alone or len(packets) == self.form.size:
                    break
        return packets

    def _runs_alone(self, lane: Lane) -> bool:
        return bool(self._singled_out) and (lane.repo, lane.queue[0].sequence) in self._singled_out

    def _start(self, lane: Lane) -> list[Packet]:
        queue = lane.queue
        count = self._per_lane
        lane.running = [queue.popleft()] if count == 1 else [queue.popleft() for _ in range(min(count, len(queue)))]
        if lane.running[0]._state:
            lane.share_state()
        self.running += 1
        return lane.running

    def _passes_breaker(self, breaker: Breaker, now: float) -> bool:
        if now < breaker.open_until:
            return False
        return not breaker.trials_left or not any(s.started >= breaker.open_until and s.packets for s in self._busy)

    def _time_to_fill(self, across: Across) -> float:
        """Return the time at which the next batch of `work_across` may start."""
        if len(self.runnable) >= across.size:
            return 0.0
        # The first lane is not always the oldest, because a grant may start first.
        return min((lane.waiting_since for lane in self.runnable), default=math.inf) + across.wait

    def offer(self, now: float) -> None:
        if self.runnable and not self.draining:
            self._wake_one()

    def _wake_one(self) -> None:
        """Wake one idle handler. If packets remain after it has taken some, it wakes the next handler."""
        if self._woken is None and self._idle:
            self._woken, _ = self._idle.popitem()
            self._woken.wake()

    def credit(self) -> int:
        if self._blocked:
            return 0
        lanes, size = self.ledger.lanes, self.form.size
        calls = [call for slot in self._busy for call in (slot.packets, *slot.halves)]
        running = {lanes[packet.repo] for call in calls for packet in call}
        held = sum(len(lane.running) + len(lane.queue) for lane in running if not lane.lost)
        free, ahead = self.concurrency - len(self._busy), self._read_ahead.limit(self.ledger.round_trip.seconds)
        by_bytes = max(int(_MAX_HELD_BYTES / self.packet_size), len(running) + free)
        credit = min(held + free * size + ahead, self._max_credit, MAX_CREDIT, by_bytes)
        if self._slow_start:
            earlier = sum(len(slot.packets) for slot in self._busy if slot.started < self._slow_start.since)
            credit = min(credit, earlier + self._slow_start.credit)
        return credit

    def paused_for(self, now: float) -> float:
        if self._blocked and all(packet._cancelled for slot in self._busy for packet in slot.packets):
            return math.inf  # a stream's credit is at least 1, and no running packet uses it up
        return max(self._breaker.open_until - now, 0.0) if self._breaker else 0.0

    def awaits_answers(self, now: float) -> bool:
        return not self.settled and now - self._draining_since < self.drain_timeout

    def tick(self, now: float) -> None:
        idle = self.ready and not self.ledger.lanes and not self.paused_for(now)
        if idle and self._exit_when_empty is not None and now - self.last_active >= self._exit_when_empty:
            self.draining = True
        if self.draining or (self.stop is not None and self.stop.is_set()):
            self.draining, self._draining_since = True, min(self._draining_since, now)
        self._enforce_limits(now)
        if self.read_loop_holder:
            self._watch_loop(self.read_loop_holder(), now)
        if self._blocked:
            for slot in self._busy:
                self._unpark(slot, now)
            for lane in list(self.ledger.lanes.values()):
                self.try_return(lane)
        patience = _MAX_SLOT_WAIT + (self._across.wait if self._across else 0.0)
        for lane in self.runnable:
            if now - lane.waiting_since >= patience and self.try_return(lane):
                self._read_ahead.stalled = True
        super().tick(now)

    def _watch_loop(self, holder: Slot | None, now: float) -> None:
        """Count a tick without the event loop. Release all packets if an abandoned handler keeps the loop blocked."""
        held = min(self._loop_held, self._loop_silence) if holder is self._loop_holder else 0.0
        self._loop_holder, self._loop_held = holder, held + self.tick_interval
        self._loop_silence += self.tick_interval
        self._warn_if_blocked(holder)
        if holder is None or not holder.retired:
            return
        if held < max((lane.lease for lane in self.ledger.lanes.values()), default=_MAX_SLOT_WAIT):
            return
        self._loop_patience = min(self._loop_patience, self._loop_silence)  # or the packets would come back here
        for slot in list(self._busy):
            self._unpark(slot, now)
            if slot.packets:
                log.warning("%r is released, because an abandoned handler blocks the event loop", slot.packets[0])
                self.abandon(slot, None, now)

    def _warn_if_blocked(self, holder: Slot | None) -> None:
        """Warn once about a blocked loop, and once more when the worker has given up on the blocking handler."""
        if self._loop_silence < min(_WARN_BLOCKED, max(self.time_limit, _MAX_SLOT_WAIT)):
            return
        overdue = self._loop_silence >= self.time_limit or (holder is not None and holder.retired)
        if (advice := _RESTART if overdue else _UNBLOCK) == self._loop_advice:
            return
        self._loop_advice, packets = advice, holder and (holder.packets or holder.abandoned)
        log.warning(
            "%s has blocked the event loop for %.0f s, so the worker of %s does no work. %s. The loop is at %s",
            f"the handler of {packets[0]!r}" if packets else "a task or callback",
            self._loop_silence,
            self.group,
            advice,
            self.read_loop_position(),
        )

    def _unpark(self, slot: Slot, now: float) -> None:
        """End a call that only waits for the blocked event loop: settle it if it has run, or else queue it again."""
        if slot.parked is None or slot.halves:
            return
        if slot.parked:
            self._conclude(slot, slot.parked, now)
        else:
            for packet in slot.packets if self._across else slot.packets[:1]:
                self._requeue(packet, now)
        slot.packets, slot.parked = [], None

    def _enforce_limits(self, now: float) -> None:
        for slot in list(self._busy):
            if now - self._draining_since >= self.drain_timeout:
                self.abandon(slot, None, now)
            elif slot.packets and now - slot.started >= self._abandon_after:
                self.time_out(slot, now)
            elif slot.packets and all(self._outlasts_revocation(packet, now) for packet in slot.packets):
                log.warning("%r was cancelled, but its handler does not return", slot.packets[0])
                self.abandon(slot, None, now)

    def _outlasts_revocation(self, packet: Packet, now: float) -> bool:
        lane = self.ledger.lanes[packet.repo]
        return now - lane.revoked_at >= max(lane.lease, self.drain_timeout)

    def time_out(self, slot: Slot, now: float) -> None:
        """Abandon a call that has reached the time limit."""
        packets, error = slot.packets, TimeoutError(f"the handler exceeded its time limit of {self.time_limit:g} s")
        if not self._across or len(packets) == 1:
            return self.abandon(slot, self.form.fail(packets, error), now)
        log.warning("%s, so each of its %d packets runs again alone", error, len(packets))
        if len(self._singled_out) >= _MAX_SINGLED_OUT:
            self._singled_out.clear()
        self._singled_out.update((packet.repo, packet.sequence) for packet in packets)
        self.abandon(slot, None, now)

    def abandon(self, slot: Slot, verdicts: Verdicts | None, now: float) -> None:
        """Stop using a slot, and settle its packets without waiting for the handler. Unfinished ones are released."""
        calls = [slot.packets, *slot.halves]
        if verdicts:
            self._conclude(slot, verdicts, now)
        for packet in (packet for call in calls for packet in call):
            lane = self.ledger.lanes.get(packet.repo)
            if lane is not None and lane.running and lane.running[0] is packet:
                self.finish(lane, [*self.form.marked(lane.running), RELEASED][: len(lane.running)])
            packet._cancel()
        slot.retire()
        slot.abandoned, slot.packets, slot.halves = slot.packets or slot.abandoned, [], []
        self._busy.pop(slot, None)
        self._idle.pop(slot, None)
        if self._woken is slot:
            self._woken = None
        self.notify_sender()
