"""Keeps one producer's packets for one repository in order. There is no IO, clock or thread here.

A lane is that repository's queue. It sends its oldest packets in one request, and waits until the request is answered
or lost. Each packet gets a number, its position, when it is first sent. The node accepts positions only in order, and
answers a repeated position with the original receipt. So after a failure the lane can resend all unconfirmed packets.

A position is never reused for another packet. If a numbered packet ends without a receipt, no later number can be
accepted. The lane must then restart its numbering from 1, under a higher generation number: the epoch. Before that,
each packet that may have been stored is resent under its old number to learn the outcome. Otherwise the packet could be
stored twice.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple

from ._errors import OutcomeUnknownError, UnavailableError, WaystationError

# The limit on one repository's unconfirmed packets. A node remembers this many receipts, so it recognizes any resend.
MAX_IN_FLIGHT = 1024
_MIN_IN_FLIGHT = 16

_PERMANENT = frozenset(
    {"INVALID_ARGUMENT", "NOT_FOUND", "PERMISSION_DENIED", "UNAUTHENTICATED", "UNIMPLEMENTED", "METHOD_NOT_ALLOWED"}
)


class Refusal(NamedTuple):
    """A node's error for one packet. With the code GAP, `expected` is the packet number that it must receive next."""

    error: WaystationError
    expected: int = 0
    leader: str = ""  # the address to try instead


class Entry:
    """A packet in its repository's send queue."""

    __slots__ = ("_batch", "_data", "_doubts", "_lane", "_sequence", "_withdrawn")

    _data: bytes  # the encoded packet, without a position
    _sequence: int  # 0 until it is first sent in this epoch
    _doubts: int  # the number of tries that may have stored the packet
    _withdrawn: bool  # if true, the packet leaves the lane once it is certain that no try has stored it
    _batch: Sequence[Entry]  # the packet's batch; if the packet is refused, the later packets must not be stored
    _lane: Lane | None

    def _withdraw(self) -> None:
        self._withdrawn = True
        if self._lane is not None:
            self._lane.has_withdrawn = True


# A finished packet, and its outcome: the node's result or a WaystationError.
Ended = tuple[Any, Any]


class Lane:
    """The send queue of one repository. An unordered packet has a queue of its own, and is not numbered."""

    __slots__ = (
        *("busy", "delay", "entries", "epoch", "failures", "fenced", "has_withdrawn", "hash", "last_error"),
        *("leader", "limit", "needs_epoch", "next", "repo"),
    )

    def __init__(self, repo: str, epoch: int) -> None:
        self.repo = repo  # empty for an unordered packet
        self.entries: list[Entry] = []
        self.epoch, self.next = epoch, 1
        self.needs_epoch = bool(repo) and not epoch
        self.fenced = False
        self.has_withdrawn = False
        self.limit = MAX_IN_FLIGHT
        self.failures = 0  # the number of consecutive answers that required a back-off
        self.delay = 0.0  # the longest delay that the last answer asked for
        self.last_error: WaystationError | None = None
        # The publisher and the router manage the following fields.
        self.busy = False
        self.leader = ""
        self.hash: tuple[int, int] | None = None

    def take(self, count: int, size: int, *, at_least_one: bool) -> tuple[list[Entry], int]:
        """Select at most `count` packets and `size` bytes to send. Return the packets and the unused byte count."""
        entries = [e for e in self.entries if e._doubts] if self.needs_epoch else self.entries
        last = (entries[0]._sequence or self.next) + MAX_IN_FLIGHT - 1
        taken: list[Entry] = []
        for entry in entries[: min(count, self.limit)]:
            if len(entry._data) > size and (taken or not at_least_one):
                break
            if not entry._sequence:
                if self.next > last:
                    break
                entry._sequence = self.next
                self.next += 1
            entry._doubts += 1
            taken.append(entry)
            size -= len(entry._data)
        return taken, size

    def answer(self, sent: list[Entry], answers: Sequence[Any], refused: bool) -> list[Ended]:
        """Process the node's answers for the packets from `take`. `refused` says whether any answer is a Refusal."""
        if not refused and not self.needs_epoch:
            del self.entries[: len(sent)]
            self.failures, self.delay, self.last_error = 0, 0.0, None
            self.limit = min(self.limit * 2, MAX_IN_FLIGHT)
            return list(zip(sent, answers, strict=True))
        ended: list[Ended] = []
        oldest, self.delay = 0, 0.0
        for entry, answer in zip(sent, answers, strict=True):
            if not isinstance(answer, Refusal):
                ended.append((entry, answer))
            elif answer.error.code in _PERMANENT:
                ended.append((entry, answer.error))
                self._reject(entry)
            else:
                oldest = oldest or entry._sequence
                self._keep(entry, answer, oldest, len(sent))
        self.failures = (0 if ended else self.failures) + bool(oldest)
        if self.fenced:  # the node refuses this epoch, so a resend cannot resolve unknown outcomes
            gone = {entry for entry, _ in ended}
            ended += [(e, self.unanswered_error(e)) for e in self.entries if e._doubts and e not in gone]
        return self._remove(ended)

    def sweep(self) -> list[Ended]:
        """Remove withdrawn packets that were certainly not stored. Call this only while no request is in flight."""
        gone = [entry for entry in self.entries if entry._withdrawn and not entry._doubts]
        self.needs_epoch |= bool(self.repo) and any(entry._sequence for entry in gone)
        ended = self._remove([(entry, self.unanswered_error(entry)) for entry in gone])
        self.has_withdrawn = any(entry._withdrawn for entry in self.entries)
        return ended

    @property
    def awaits_epoch(self) -> bool:
        return self.needs_epoch and not any(entry._doubts for entry in self.entries)

    def set_epoch(self, epoch: int) -> None:
        self.epoch, self.next, self.needs_epoch, self.fenced = epoch, 1, False, False
        for entry in self.entries:
            entry._sequence = 0

    def fail(self, error: WaystationError) -> list[Ended]:
        """Fail all packets. Call this if they need a new epoch for renumbering, but the cluster does not issue one."""
        return self._remove([(entry, error) for entry in self.entries])

    def unanswered_error(self, entry: Entry) -> WaystationError:
        """Return the error of a packet that ends without a final answer."""
        last = self.last_error
        cause = f": {last.message or last.code}" if last else ""
        if entry._doubts:
            return OutcomeUnknownError("no receipt, and the packet may have been stored" + cause)
        if last and last.code == "RESOURCE_EXHAUSTED":
            return last
        return UnavailableError("not sent" + cause)

    def _reject(self, entry: Entry) -> None:
        self.needs_epoch = bool(self.repo)
        if entry._batch and not entry._withdrawn:
            for later in entry._batch[entry._batch.index(entry) + 1 :]:
                later._withdraw()

    def _keep(self, entry: Entry, refusal: Refusal, oldest: int, sent: int) -> None:
        """Process a temporary refusal. `oldest` is the lowest position without a receipt."""
        code = refusal.error.code
        self.delay = max(self.delay, refusal.error.retry_after)
        if code in ("GAP", "UNKNOWN_PRODUCER") and self.repo:
            expected = refusal.expected if code == "GAP" else 1
            entry._doubts = 0 if expected <= entry._sequence else entry._doubts - 1
            # `oldest` is our first unconfirmed number. A node that expects a lower number has lost data, for example in
            # a restore from a backup.
            self.needs_epoch |= expected < oldest
            return
        self.last_error = refusal.error
        if code in ("RESOURCE_EXHAUSTED", "UNAVAILABLE", "FENCED"):  # any other code leaves the outcome unknown
            entry._doubts -= 1
        if code == "RESOURCE_EXHAUSTED":
            self.limit = max(sent // 2, _MIN_IN_FLIGHT)
        elif code == "FENCED" and self.repo:
            self.fenced = self.needs_epoch = True

    def _remove(self, ended: list[Ended]) -> list[Ended]:
        if ended:
            gone = {entry for entry, _ in ended}
            self.entries = [entry for entry in self.entries if entry not in gone]
        return ended
