"""Tracks a worker's leases, their packets, and unanswered settlements. There is no clock, thread or IO here.

- A grant is one lease with its packets. A repository has at most one handler call at a time, and its packets run in the
  order of delivery.
- A failure ends its grant. The remaining packets are dropped, and are granted again without a counted attempt.
- After a reconnect, a grant may arrive again. Only unknown packets are added, so nothing runs twice under one lease.
- A lease is valid for its length from the moment when its last confirmed renewal was sent. After that time no packet
  starts, and the running ones are cancelled.
- The node renews the leases of a stalled process. So a worker that could not run gets a short time to ask, before it
  cancels the packets.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Callable

from .._errors import WaystationError
from .outcomes import DONE, PLAIN_DONE, UNSTARTED, Retry, Verdict, failure
from .pacing import RoundTrip
from .packet import Packet, share_state
from .response import Grant

_MAX_ENDED_GRANTS = 1 << 16
_MIN_RESEND_DELAY = 0.005
_EFFECTS = ("next", "cancel_timers", "state", "with_following")
_MAX_TIME_TO_ASK = 5.0  # how long a handler may continue after its worker could not renew the lease in time


class Lane:
    """The worker's state for one repository. Most fields describe its newest grant."""

    token = 0
    lease = 0.0
    granted_at = 0.0
    valid_until = 0.0
    unconfirmed_for = 0.0  # how long the worker has run since the first third of the lease has passed
    renew_at = 0.0
    renewals_sent: tuple[float, ...] = ()  # the send times of the unanswered renewals
    refused_for: float | None = None  # how long renewals have been refused (not just delayed) on this stream
    starts_first = False  # the grant goes before those that the worker has read ahead; cleared when it starts
    failed = False
    lost = False
    may_regain = False  # the lease has ended only by the worker's clock, so the next stream may deliver it again
    runnable = False  # whether the lane is listed in Session.runnable
    waiting_since = 0.0
    revoked_at = math.inf  # when the node revoked the lease of the running packets
    handled = 0  # the number of packets that handlers have finished
    handler_time = 0.0
    state = b""  # the repository's state after the packets that were done under `state_token`
    state_token = 0
    has_effects = False  # the node may refuse an unanswered settlement, and with it the state for the next packet

    def __init__(self, repo: str) -> None:
        self.repo = repo
        self.queue: deque[Packet] = deque()
        self.running: list[Packet] = []
        self.known: set[int] = set()  # the sequences that the grant has delivered
        self.unanswered: list[Settlement] = []

    def extend(self, until: float) -> None:
        """Record that the node has confirmed the lease until a time."""
        if until > self.valid_until:
            self.unconfirmed_for = max(self.unconfirmed_for - (until - self.valid_until), 0.0)
            self.valid_until = until

    def can_start(self) -> bool:
        """Report whether a packet waits, and neither a handler nor the answer to an effect comes before it."""
        return bool(self.queue) and not self.running and not (self.has_effects and self.unanswered)

    def knows_state(self) -> bool:
        """Report whether the next packet's state is known. It is not if earlier packets ran in a lane that is gone."""
        packet = self.queue[0]
        return packet._state is None or packet._sent_state is not None or packet.lease_token == self.state_token

    def share_state(self) -> None:
        """Give the state to the running packets of a stateful group."""
        if (first := self.running[0])._sent_state is not None:
            self.state, self.state_token = first._sent_state, first.lease_token
        share_state(self.running, self.state)


class Settlement:
    """The outcome of consecutive packets of one lease. Only "done" without further fields can cover several packets."""

    __slots__ = ("lane", "sent", "sent_at", "sequences", "token", "verdict")

    def __init__(self, lane: Lane, token: int, sequences: list[int], verdict: Verdict, sent: bool = False) -> None:
        self.lane = lane
        self.token = token
        self.sequences = sequences
        self.verdict = verdict
        self.sent = sent
        self.sent_at = 0.0

    def part(self, start: int, end: int | None) -> Settlement:
        part = Settlement(self.lane, self.token, self.sequences[start:end], self.verdict, self.sent)
        part.sent_at = self.sent_at
        return part


class Ledger:
    def __init__(self, on_expired: Callable[[Packet, str], None]) -> None:
        self._on_expired = on_expired
        self.lanes: dict[str, Lane] = {}
        self.unsent: deque[Settlement] = deque()
        self.refused: list[tuple[float, Settlement]] = []  # pairs of resend time and refused settlement
        self.unanswered = 0
        self.round_trip = RoundTrip()
        # For each repository, the token of the newest lease that ended on this stream by a failure, a loss or a return.
        # Packets that still arrive under that lease must not run, because they would overtake an unfinished packet.
        self._ended: dict[str, int] = {}

    def lane_for(self, repo: str, token: int, grant: Grant, now: float, age: float) -> Lane | None:
        """Return the state of a delivery's repository, or None if the lease has ended. `age` is the time in transit."""
        lane = self.lanes.get(repo)
        if token <= self._ended.get(repo, 0) or (lane is not None and token < lane.token):
            return None
        if lane is None:
            lane = self.lanes[repo] = Lane(repo)
        elif token == lane.token and not lane.may_regain:
            return None if lane.failed or lane.lost else lane
        elif token > lane.token:
            self._end(lane, "the node has granted a newer one")
            lane.failed, lane.handled, lane.handler_time, lane.known = False, 0, 0.0, set()
        lane.token, lane.lost, lane.may_regain, lane.renewals_sent = token, False, False, ()
        lane.granted_at, lane.refused_for, lane.unconfirmed_for = now, None, 0.0
        lane.starts_first = grant.starts_first
        lane.lease = lease = max(grant.lease_ms / 1000, 0.03)
        doubtful = age >= lease / 3
        lane.valid_until = 0.0 if doubtful else now - age + lease
        lane.renew_at = now if doubtful or grant.redelivered else now - age + lease / 3
        return lane

    def settle(self, lane: Lane, packet: Packet, verdict: Verdict) -> None:
        """Record the end of an attempt. "Done" is sent even if the lease is lost, because that may avoid a rerun."""
        if verdict.outcome != DONE:
            if packet.lease_token != lane.token:
                return
            if lane.lost:
                lane.known.discard(packet.sequence)
                return
            lane.failed = True
            lane.queue.clear()
            self._mark_ended(lane.repo, lane.token)
        self._add(lane, packet.lease_token, [packet.sequence], verdict)
        if packet._state is not None and (verdict.fields.get("next") or verdict.fields.get("cancel_timers")):
            lane.has_effects = True

    def settle_done(self, lane: Lane, packets: list[Packet]) -> None:
        """Settle several packets of one lease as done, without results."""
        self._add(lane, packets[0].lease_token, [packet.sequence for packet in packets], PLAIN_DONE)

    def _add(self, lane: Lane, token: int, sequences: list[int], verdict: Verdict) -> None:
        self.unanswered += len(sequences)
        if not lane.unanswered:
            lane.has_effects = False
        elif verdict is PLAIN_DONE:
            last = lane.unanswered[-1]
            if not last.sent and last.verdict is verdict and last.token == token:
                last.sequences += sequences
                return
        lane.unanswered.append(settlement := Settlement(lane, token, sequences, verdict))
        self.unsent.append(settlement)

    def release(self, lane: Lane) -> None:
        """Give a repository's queued packets back to the node. No handler may be running for that repository."""
        self.settle(lane, lane.queue[0], UNSTARTED)

    def on_answers(
        self, repo: str, sequences: list[int], error: WaystationError | None, now: float
    ) -> list[Settlement]:
        """Process an answer that applies to several packets. Return the settlements that need no resend."""
        lane = self.lanes.get(repo)
        if lane is None:
            return []
        final = []
        while sequences:
            settlement = self._answered(lane, sequences)
            sequences = sequences[len(settlement.sequences) if settlement else 1 :]
            if settlement and error is None:
                self.round_trip.record(now - settlement.sent_at, now)
            if settlement and (error is None or self._on_refusal(settlement, error, now)):
                lane.unanswered.remove(settlement)
                self.unanswered -= len(settlement.sequences)
                final.append(settlement)
        self.drop_if_unused(lane)
        return final

    def _answered(self, lane: Lane, sequences: list[int]) -> Settlement | None:
        """Return the sent settlement that matches the start of `sequences`. Split it if only a part is answered."""
        for at, settlement in enumerate(lane.unanswered):
            if not settlement.sent or sequences[0] not in (own := settlement.sequences):
                continue
            if own == sequences[: len(own)]:
                return settlement
            start = own.index(sequences[0])
            end = start + (len(sequences) if own[start : start + len(sequences)] == sequences else 1)
            parts = settlement.part(0, start), settlement.part(start, end), settlement.part(end, None)
            lane.unanswered[at : at + 1] = [part for part in parts if part.sequences]
            return parts[1]
        return None

    def _on_refusal(self, settlement: Settlement, error: WaystationError, now: float) -> bool:
        """Process a refused settlement. Return True if the refusal is final, or else schedule a resend."""
        lane, fields = settlement.lane, settlement.verdict.fields
        if not error.retriable and settlement.token == lane.token:
            self._end(lane)
        if error.code in ("INVALID_ARGUMENT", "PERMISSION_DENIED") and any(map(fields.get, _EFFECTS)):
            # The node refused an effect, such as a next packet. Fail the attempt, so that a dead letter shows why.
            settlement.verdict = failure(Retry(f"publish next packets: {error}"), fields.get("cost"))
        elif not error.retriable:
            return True
        settlement.sent = False
        self.refused.append((now + max(error.retry_after, _MIN_RESEND_DELAY), settlement))
        return False

    def on_renewal(self, repo: str, token: int, error: WaystationError | None, now: float) -> tuple[Lane, float] | None:
        """Process the answer to a renewal, or the notice of a revocation.

        If the lease was extended, return its lane and the time at which the renewal was sent.
        """
        lane = self.lanes.get(repo)
        if error is not None and error.field == "revoked":
            self._mark_ended(repo, token)  # the revocation may arrive before the grant's deliveries
            if lane is not None and lane.running and token >= lane.running[0].lease_token:
                lane.revoked_at = min(lane.revoked_at, now)
            if lane is not None and token >= lane.token:
                self.lose(lane)
            return None
        if lane is None or token != lane.token or not lane.renewals_sent:
            return None
        sent, lane.renewals_sent = lane.renewals_sent[0], lane.renewals_sent[1:]
        self.drop_if_unused(lane)
        if error is None:
            lane.extend(sent + lane.lease)
            lane.refused_for = None
            return lane, sent
        if error.retriable:
            lane.renew_at, lane.refused_for = sent, lane.refused_for or now - sent
        else:
            self.lose(lane, str(error))
        return None

    def skip(self, seconds: float) -> None:
        """Account for time that the caller's clock may have missed, and make all renewals due."""
        for lane in self.lanes.values():
            lane.valid_until, lane.renew_at = lane.valid_until - seconds, 0.0
            lane.renewals_sent = tuple(sent - seconds for sent in lane.renewals_sent)

    def on_reconnect(self, now: float) -> None:
        """Schedule all unanswered settlements and all renewals for sending on the new stream."""
        self._ended.clear()  # after a reconnect, the node redelivers each open grant in full
        self.unsent.clear()
        self.refused.clear()
        for lane in self.lanes.values():
            lane.renewals_sent, lane.refused_for, lane.renew_at = (), None, now
            if lane.failed or (lane.lost and not lane.may_regain):
                self._mark_ended(lane.repo, lane.token)
            for settlement in lane.unanswered:
                settlement.sent = False
                self.unsent.append(settlement)

    def lose(self, lane: Lane, expiry: str = "") -> None:
        """End a lease that was lost or is being returned: drop its queued packets, and cancel the running ones."""
        self._end(lane, expiry)
        self.drop_if_unused(lane)

    def expire_if_due(self, lane: Lane, tick: float, now: float) -> bool:
        """Count a tick, and give up the lease if it would expire before the next one. Report whether it was."""
        left = lane.valid_until - now
        if left < lane.lease * 2 / 3:
            lane.unconfirmed_for += tick
        # Packets that have not started do no harm, so they wait longer for an answer that is queued behind deliveries.
        time_to_ask = min(lane.lease / 2, _MAX_TIME_TO_ASK) if lane.running else lane.lease
        if left > tick or lane.unconfirmed_for < time_to_ask:
            return False
        self.lose(lane, f"no node has confirmed it for {lane.lease:g} s")
        lane.may_regain = not lane.failed
        return True

    def drop_if_unused(self, lane: Lane) -> None:
        if lane.renewals_sent and not (lane.lost or lane.failed):
            return  # keep the lane, so that the pending renewal's answer is not applied to a new lane of the same grant
        if not (lane.queue or lane.running or lane.unanswered) and self.lanes.get(lane.repo) is lane:
            del self.lanes[lane.repo]

    def _end(self, lane: Lane, expiry: str = "") -> None:
        """End a repository's lease and cancel its running packets. `expiry` says why the lease expired, if it did."""
        if expiry and lane.running and not lane.lost:
            self._on_expired(lane.running[0], expiry)
        lane.known.difference_update(packet.sequence for packet in lane.queue)
        lane.queue.clear()
        lane.lost, lane.may_regain = True, False
        self._mark_ended(lane.repo, lane.token)
        for packet in lane.running:
            packet._cancel()

    def _mark_ended(self, repo: str, token: int) -> None:
        if len(self._ended) >= _MAX_ENDED_GRANTS:
            self._ended.clear()  # limits memory use, and is safe because the node refuses stale tokens
        self._ended[repo] = max(token, self._ended.get(repo, 0))
