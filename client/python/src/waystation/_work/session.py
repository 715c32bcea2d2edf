"""The worker's side of the Work protocol, across streams. There is no clock, thread or IO here.

The caller holds `lock` for each call, and passes the time. The stream calls `first_request`, then `on_response` and
`next_request` in any order, then `on_close`. It calls `tick` regularly, also while there is no stream.
A subclass decides how many packets it wants, and takes them from the lanes in `runnable`.
"""

from __future__ import annotations

import enum
import logging
import math
import threading
from collections import deque
from collections.abc import Callable
from typing import Any

from .. import _proto
from .._errors import WaystationError, error_from_proto
from .ledger import Lane, Ledger
from .options import HEARTBEAT, StreamOptions
from .outcomes import DONE, OUTCOME_NAMES, PLAIN_DONE, RELEASE, RELEASED, UNSTARTED, Settled, Verdict
from .packet import Origin, Packet
from .response import Grant, Response
from .state import join

log = logging.getLogger("waystation")

_MAX_REQUEST_BYTES = 1 << 20  # a soft limit: the last settlement of a request may exceed it
_ENTRY_BYTES = 128  # the assumed size of an entry, chosen so that a request has at most half the entries a node allows
_MAX_UINT32 = (1 << 32) - 1
_TICK = 0.1
_MIN_CLOCK_JUMP = 0.5  # the smallest jump of the wall clock that counts as a suspension of the machine
_RENEWAL_PATIENCE = 2.5  # how long renewals may be refused before another node is tried; longer than an election
_UNSEEN = UNSTARTED._replace()  # a copy that is not reported, because the user has never seen the packet


class Ending(enum.Enum):
    """The reason why the worker ends a healthy stream."""

    RELEASE = enum.auto()  # half-close, so that the node takes back all unsettled packets, uncharged
    RESUME = enum.auto()  # move the leases to a new stream, because this stream is drained or another node is better


class Session:
    origin: Origin
    wake_sender: Callable[[], None]
    after_expiry = "it may run again"

    def __init__(self, options: StreamOptions) -> None:
        self.declared = options
        self.group = options.group
        self.lock = threading.Lock()
        self.ledger = Ledger(self._on_expired)
        self.runnable: deque[Lane] = deque()  # may also list lanes that have since lost their packets
        self.running = 0  # the number of lanes with running packets
        self.draining = False
        self.ready = False
        self.served = False  # a node has answered on some stream
        self.renewal_overdue = False  # true if renewals keep failing on this stream, so another node should be tried
        self.lease_expired = False  # the node may still renew that lease, and only a new stream gets its packets again
        self.sender_idle = False
        self.report_all = False  # if true, `on_response` returns all answers to settlements, not only refusals
        self.tick_interval = _TICK
        self.last_active = 0.0
        self.packet_size = 1.0  # an estimate of the packet size in bytes, which rises at once and falls slowly
        self.returnable = False
        self._open = options.to_request()
        self._returns: deque[tuple[str, int]] = deque()
        self._renewals: dict[Lane, None] = {}
        self._credit_sent = 0
        self._drain_sent = False
        self._blocked_sent = False
        self._ranges = False  # true once the stream is known to accept ranges of settlements
        self._released = False  # true once the stream is half-closed; the node then takes back all deliveries
        self._last_sent = 0.0
        self.read_wall_offset: Callable[[], float] = lambda: 0.0  # returns the wall clock minus the caller's clock
        self._wall_offset = 0.0
        self._node_behind = 0.0  # how far the node's clock is behind the wall clock, at least

    def credit(self) -> int:
        """Return how many packets the worker wants to hold."""
        raise NotImplementedError

    def paused_for(self, now: float) -> float:
        """Return the seconds until the pause ends: 0 if there is no pause, and infinity if its end is unknown."""
        raise NotImplementedError

    def offer(self, now: float) -> None:
        """Wake the callers that wait for packets, because the state has changed."""
        raise NotImplementedError

    def blocked_for(self) -> float:
        """Return the seconds for which the handlers' event loop has been blocked, or 0."""
        return 0.0

    def awaits_answers(self, now: float) -> bool:
        """Report whether a drain should keep waiting for the answers to settlements."""
        return False

    def _on_expired(self, packet: Packet, cause: str) -> None:
        log.warning(
            "packet %d of %r has lost its lease (%s): %s", packet.sequence, packet.repo, cause, self.after_expiry
        )

    @property
    def settled(self) -> bool:
        """Whether nothing runs or awaits an answer. In a drain, queued packets must be released first."""
        if self.running or self.ledger.unanswered:
            return False
        return not self.draining or not any(lane.queue for lane in list(self.ledger.lanes.values()))

    def first_request(self, now: float) -> bytes:
        """Return the first request of a new stream."""
        self.ledger.on_reconnect(now)
        self._returns.clear()  # if the node has missed the return of a lease, it delivers that lease again
        self._renewals.clear()
        self.renewal_overdue = self.lease_expired = self._ranges = False
        self._drain_sent, self._released, self._last_sent = False, False, now
        request = _proto.WorkRequest(open=self._open.open)
        request.open.credit = self._credit_sent = max(self.credit(), 1)
        self._add_drain(request, now)
        self._add_blocked(request)
        data: bytes = request.SerializeToString()
        return data

    def on_response(self, response: Response, now: float) -> list[Settled]:
        """Record a response. Return the answers to settlements that should be reported."""
        self.notice_suspension()
        self.served = True
        self._ranges |= response.ranges
        if response.ready:
            self.ready, self.last_active = True, now
        reports = self._on_answers(response, now)
        for renewal in response.renewals:
            self._on_renewal(renewal, now)
        if response.grants and (self.draining or not self._released):
            self.returnable, self.last_active = response.returnable, now
            self.packet_size = max(response.packet_size, self.packet_size * 0.9)
            for grant in response.grants:
                self._on_grant(grant, self._age(grant, now), now)
        self._return_unwanted(now)
        self.offer(now)
        return reports

    def _on_answers(self, response: Response, now: float) -> list[Settled]:
        reports: list[Settled] = []
        for repo, sequences, answer in response.answers:
            error, dead = (None, False) if answer is None else (_error_of(answer), answer.dead)
            for final in self.ledger.on_answers(repo, sequences, error, now):
                if (error or self.report_all) and final.verdict is not _UNSEEN:
                    outcome = OUTCOME_NAMES[final.verdict.outcome]
                    reports += (Settled(repo, number, final.token, outcome, dead, error) for number in final.sequences)
                if final.lane.has_effects:
                    self.schedule(final.lane, now)
        return reports

    def _on_renewal(self, renewal: Any, now: float) -> None:
        if not (confirmed := self.ledger.on_renewal(renewal.repo_id, renewal.lease_token, _error_of(renewal), now)):
            return
        lane, sent = confirmed
        if renewal.HasField("lease_expires_at"):  # the node has read its clock after the renewal was sent
            renewed_at = renewal.lease_expires_at.ToNanoseconds() / 1e9 - lane.lease
            self._node_behind = max(self._node_behind, sent + self._wall_offset - renewed_at)
        self.schedule(lane, now)

    def _on_grant(self, grant: Grant, age: float, now: float) -> None:
        first = grant.packets[0]
        lane = self.ledger.lane_for(first.repo, first.lease_token, grant, now, age)
        if lane is None:
            return
        if lane.lease < 6 * self.tick_interval:
            self.tick_interval = lane.lease / 6
        if lane.renew_at <= now:
            self._renewals[lane] = None
        known, queue = lane.known, lane.queue
        for packet in grant.packets:
            if packet.sequence not in known:
                known.add(packet.sequence)
                queue.append(packet)
        self.schedule(lane, now)

    def _age(self, grant: Grant, now: float) -> float:
        """Estimate the time since a lease began or was renewed.

        The node's clock is assumed to agree with the wall clock until a grant or a renewal shows otherwise. If the
        node's clock is further behind than assumed, a grant seems too old, which only causes an early renewal.
        Each grant has its own age, because packets that are added to a lease do not move its deadline.
        """
        if not grant.expiry:
            return 0.0
        apart = now + self._wall_offset - (grant.expiry - grant.lease_ms / 1000)
        self._node_behind = min(self._node_behind, apart)
        return apart - self._node_behind

    def notice_suspension(self) -> None:
        """Count the time that only the wall clock has seen: the monotonic clock stops while a machine is suspended."""
        before, self._wall_offset = self._wall_offset, self.read_wall_offset()
        if (jump := self._wall_offset - before) >= _MIN_CLOCK_JUMP:
            self.ledger.skip(jump)

    def may_start(self, packet: Packet, now: float) -> bool:
        """Report whether a packet that has left its lane's queue still has a lease that is known to be valid."""
        self.notice_suspension()
        lane = self.ledger.lanes.get(packet.repo)
        return lane is not None and not packet._cancelled and now < lane.valid_until

    def schedule(self, lane: Lane, now: float) -> None:
        """Queue a repository for a handler, if it has waiting packets and none is running."""
        if not lane.runnable and lane.can_start():
            lane.runnable, lane.waiting_since = True, now
            if lane.starts_first:
                self.runnable.appendleft(lane)
            else:
                self.runnable.append(lane)

    def pop_runnable(self, now: float) -> Lane | None:
        """Return the next repository that may start. Skip one whose lease may have expired, until that is renewed."""
        self.notice_suspension()
        while self.runnable:
            lane = self.runnable.popleft()
            lane.runnable = False
            if lane.can_start() and now < lane.valid_until:
                lane.starts_first = False
                if lane.knows_state():
                    return lane
                self.ledger.release(lane)  # the next lease starts with the stored state
                self.notify_sender()
        return None

    def finish(self, lane: Lane, verdicts: list[Verdict]) -> None:
        """Settle the first running packets, one for each verdict. Queue the others again if the lease is open."""
        packets, lane.running, lane.revoked_at = lane.running, [], math.inf
        self.running -= 1
        if packets[0]._state and verdicts:
            verdicts = self._carry_state(lane, packets[0].lease_token, join(verdicts))
        if verdicts.count(PLAIN_DONE) == len(packets):
            self.ledger.settle_done(lane, packets)
            return
        count = 0
        for verdict in verdicts:
            packet, count = packets[count], count + 1
            if verdict.outcome not in (DONE, RELEASE) and packet._cancelled:
                verdict = RELEASED  # a cancelled packet must not be charged, even if its lease was regained
            self.ledger.settle(lane, packet, verdict)
            if verdict.outcome != DONE:
                break
        if rest := packets[count:]:
            if rest[0].lease_token == lane.token and not lane.failed and not lane.lost:
                lane.queue.extendleft(reversed(rest))
                if rest[0]._cancelled:
                    self.ledger.release(lane)
            elif rest[0].lease_token == lane.token:
                lane.known.difference_update(packet.sequence for packet in rest)
        if not lane.unanswered:
            self.ledger.drop_if_unused(lane)

    def _carry_state(self, lane: Lane, token: int, verdicts: list[Verdict]) -> list[Verdict]:
        """Keep a call's state for the lease's next packet. Return the verdicts to settle."""
        last = verdicts[-1]
        if last.outcome != DONE and (lane.lost or token != lane.token):
            return [last]  # a stale failure is not sent, so the earlier packets would join whatever follows them
        if (state := last.fields.get("state")) is not None:
            lane.state = state
        return verdicts

    def notify_sender(self) -> None:
        if self.sender_idle:
            self.sender_idle = False
            self.wake_sender()

    def tick(self, now: float) -> None:
        ledger = self.ledger
        self.notice_suspension()
        for lane in list(ledger.lanes.values()):
            if lane.lost:
                continue
            if lane.refused_for is not None and not lane.failed:
                lane.refused_for += self.tick_interval
                self.renewal_overdue |= lane.refused_for > max(min(_RENEWAL_PATIENCE, lane.lease / 4), 1.0)
            if ledger.expire_if_due(lane, self.tick_interval, now):
                self.lease_expired = True
            elif now >= lane.renew_at:
                self._renewals[lane] = None
        ledger.unsent.extend(settlement for due, settlement in ledger.refused if due <= now)
        ledger.refused = [entry for entry in ledger.refused if entry[0] > now]
        self._return_unwanted(now)
        self.offer(now)

    def _return_unwanted(self, now: float) -> None:
        if self.draining:
            self._release_queued()
        elif self.paused_for(now):
            for lane in list(self.ledger.lanes.values()):
                self.try_return(lane)

    def _release_queued(self) -> None:
        """Give back the unstarted packets with settlements, so that the drain waits for the answers."""
        for lane in self.ledger.lanes.values():
            if lane.queue and not lane.running:
                self.ledger.settle(lane, lane.queue[0], _UNSEEN)

    def try_return(self, lane: Lane) -> bool:
        """Give a lease back if none of its packets is running or being settled. Return whether that was possible."""
        started = lane.running and lane.running[0].lease_token == lane.token
        if self.draining or not self.returnable or not lane.queue or started or lane.unanswered:
            return False
        self._returns.append((lane.repo, lane.token))
        self.ledger.lose(lane)
        return True

    def next_request(self, now: float) -> bytes | None:
        """Return the next WorkRequest, or None if there is nothing to send."""
        if self.draining:
            self._release_queued()
        request = _proto.WorkRequest()
        room = self._add_settlements(request, self._add_leases(request, now), now)
        self._add_drain(request, now)
        credit = max(self.credit(), 1)
        news = self._add_blocked(request) or room < _MAX_REQUEST_BYTES or request.drain or credit != self._credit_sent
        if not news and now - self._last_sent < 0.8 * HEARTBEAT:
            return None
        if credit != self._credit_sent or not news:
            request.credit = credit
        self._credit_sent, self._last_sent = credit, now
        data: bytes = request.SerializeToString()
        return data

    def _add_leases(self, request: Any, now: float) -> int:
        room = _MAX_REQUEST_BYTES
        while self._renewals and room > 0:
            lane, _ = self._renewals.popitem()
            if not lane.lost and self.ledger.lanes.get(lane.repo) is lane:
                lane.renewals_sent, lane.renew_at = (*lane.renewals_sent, now), now + lane.lease / 3
                request.renewals.add(repo_id=lane.repo, lease_token=lane.token)
                room -= _ENTRY_BYTES + len(lane.repo)
        while self._returns and room > 0:
            repo, token = self._returns.popleft()
            request.returns.add(repo_id=repo, lease_token=token)
            room -= _ENTRY_BYTES + len(repo)
        return room

    def _add_settlements(self, request: Any, room: int, now: float) -> int:
        unsent, add = self.ledger.unsent, request.settlements.add
        while unsent and room > 0:
            settlement = unsent.popleft()
            settlement.sent, settlement.sent_at = True, now
            repo, (outcome, fields, size, _, _) = settlement.lane.repo, settlement.verdict
            for first, count in _ranges_of(settlement.sequences, self._ranges):
                entry = add(repo_id=repo, sequence=first, lease_token=settlement.token, outcome=outcome, count=count)
            if fields:  # then there is only one packet
                following = [_proto.CodePacket.FromString(data) for data in fields.get("next", ())]
                entry.MergeFrom(type(entry)(**{**fields, "next": following}))
            room -= (_ENTRY_BYTES + size + len(repo)) * len(settlement.sequences)
        return room

    def _add_drain(self, request: Any, now: float) -> None:
        pause = self.paused_for(now)
        if (self.draining or pause) and not self._drain_sent:
            request.drain = self._drain_sent = True
            if not self.draining and pause < math.inf:
                request.breaker_open_ms = math.ceil(pause * 1000)

    def _add_blocked(self, request: Any) -> bool:
        """Report a blocked event loop. Return whether it has become blocked or free since the last request."""
        request.blocked_ms = min(int(self.blocked_for() * 1000), _MAX_UINT32)
        before, self._blocked_sent = self._blocked_sent, bool(request.blocked_ms)
        return before != self._blocked_sent

    def ending(self, now: float) -> Ending | None:
        """Return why the stream should end, or None. Call it only when there is nothing to send."""
        if not self._drain_sent:
            return None
        queued = any(lane.queue for lane in self.ledger.lanes.values())
        if self.blocked_for() and self.paused_for(now) and not (self.draining or queued):
            return None  # the drained stream keeps the worker in the listings
        if self.settled:
            self._released = True
            for lane in list(self.ledger.lanes.values()):
                self.ledger.lose(lane)
            return Ending.RELEASE
        return None if self.draining or self.paused_for(now) else Ending.RESUME

    def on_close(self) -> None:
        self.ready = False

    def abort(self, now: float) -> None:
        """Give up all leases, because there will be no further stream."""
        self.draining = True
        for lane in list(self.ledger.lanes.values()):
            self.ledger.lose(lane)
        self.offer(now)


def _error_of(answer: Any) -> WaystationError | None:
    return error_from_proto(answer.error) if answer.HasField("error") else None


def _ranges_of(sequences: list[int], merge: bool) -> list[tuple[int, int]]:
    """Return the first sequence and the length of each run of consecutive numbers. A single packet has the length 0."""
    ranges: list[tuple[int, int]] = []
    start = 0
    for end in range(1, len(sequences) + 1):
        if not merge or end == len(sequences) or sequences[end] != sequences[end - 1] + 1:
            ranges.append((sequences[start], end - start if end - start > 1 else 0))
            start = end
    return ranges
