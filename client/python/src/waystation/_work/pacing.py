"""How many packets a worker asks for: read-ahead, slow start and the circuit breaker. There is no clock or IO here."""

from __future__ import annotations

import logging

from .._duration import to_seconds
from .options import CircuitBreaker
from .outcomes import RETRY, Verdict

log = logging.getLogger("waystation")

# A packet that waits in this worker is unavailable to other workers. It also loses an attempt if this process is
# killed. So a worker holds only as many packets as it can start within _READ_AHEAD_TIME. By default it holds packets
# for _CALLS_AHEAD calls of each handler, or more if fast handlers would otherwise be idle during a round trip.
_READ_AHEAD_TIME = 0.5
_ROUND_TRIP_TIME = 0.05  # the minimum time that the read-ahead covers; long measured round trips raise it
_ROUND_TRIP_PERIOD = 10.0
_CALLS_AHEAD = 3


class RoundTrip:
    """Tracks the shortest time that a recent settlement waited for its answer. It includes the hop to the leader."""

    seconds = _current = _previous = _period_end = 0.0

    def record(self, took: float, now: float) -> None:
        if now >= self._period_end:
            self._previous, self._current, self._period_end = self._current or took, took, now + _ROUND_TRIP_PERIOD
        self._current = min(self._current, took)
        self.seconds = min(self._current, self._previous)


class ReadAhead:
    """Computes from the handlers' speed how many packets to prefetch. That is 0 until a handler call has returned."""

    def __init__(self, handlers: int, packets_per_call: int, credit_is_given: bool) -> None:
        self.stalled = False  # leases were returned, and no handler has finished since
        self.recent_time = 0.0
        self.recent_packets = 0
        self._handlers = handlers
        self._usual = None if credit_is_given else _CALLS_AHEAD * handlers * packets_per_call
        self._packets = 0
        self._time_per_packet = 0.0

    def limit(self, round_trip: float) -> int:
        if self.recent_packets:
            latest = max(self.recent_time / self.recent_packets, 1e-9)
            self._time_per_packet = (self._time_per_packet + latest) / 2 if self._packets else latest
            self._packets += self.recent_packets
            self.recent_time, self.recent_packets, self.stalled = 0.0, 0, False
        if self.stalled or not self._packets:
            return 0
        rate = self._handlers / self._time_per_packet
        if self._usual is None:
            return int(rate * _READ_AHEAD_TIME)
        # Replacing a finished packet takes three round trips: the request in flight, the settlement, the new lease.
        in_transit = rate * max(_ROUND_TRIP_TIME, 3 * round_trip)
        return int(min(rate * _READ_AHEAD_TIME, max(self._usual, min(in_transit, self._packets))))


class SlowStart:
    """Raises the limit on a worker's packets, starting at 1. A limit of N doubles after N more packets are done."""

    def __init__(self, since: float = 0.0) -> None:
        self.credit = 1
        self.since = since  # calls that began before this time do not count against the credit
        self._done = 0

    def record(self, done: int) -> None:
        self._done += done
        if self._done >= self.credit:
            self.credit, self._done = 2 * self.credit, 0


_MAX_FAILING_TENANTS = 10_000


class Breaker:
    """A circuit breaker. It is open until `open_until`, then half-open while `trials_left` is not 0, then closed."""

    def __init__(self, policy: CircuitBreaker, group: str) -> None:
        self.open_until = 0.0
        self.trials_left = 0
        self._policy, self._rest = policy, to_seconds(policy.rest)
        self._group = group
        self._failures = 0
        self._tenant_failures: dict[str, int] = {}

    def count_for(self, tenant: str, failed: bool) -> int:
        """Record a call for a tenant, and return how often in a row it has failed."""
        if len(self._tenant_failures) >= _MAX_FAILING_TENANTS:
            self._tenant_failures.clear()
        before = self._tenant_failures.pop(tenant, 0)
        if failed:
            self._tenant_failures[tenant] = before + 1
        return self._tenant_failures.get(tenant, 0)

    def hold_tenant(self, verdict: Verdict, failures: int) -> Verdict:
        """Return the verdict, which now holds the tenant if that has failed often enough."""
        if verdict.outcome != RETRY or failures < max(self._policy.failures, 2):
            return verdict
        delay = max(verdict.fields.get("retry_after_ms", 0), round(self._rest * 1000))
        return verdict._replace(fields=verdict.fields | {"hold_tenant": True, "retry_after_ms": delay})

    def record(self, started: float, now: float, error: str | None) -> bool:
        """Record a handler call; `error` is None for a success. Return whether this call opened the breaker."""
        if started < self.open_until:
            return False  # the call began before the breaker opened
        if error is None:
            if self.trials_left == 1:
                log.warning("the circuit breaker of %s is closed again", self._group)
            self._failures, self.trials_left = 0, max(self.trials_left - 1, 0)
            return False
        self._failures += 1
        if self._failures < self._policy.failures and not self.trials_left:
            return False
        self.open_until, self.trials_left, self._failures = now + self._rest, self._policy.trials, 0
        cause = error.partition("\n")[0]
        log.warning("the circuit breaker of %s is open for %g s, after: %s", self._group, self._rest, cause)
        return True
