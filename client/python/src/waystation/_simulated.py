"""A stateful group in memory, for tests. It uses the worker's own packets and verdicts, and replaces only the node."""

from __future__ import annotations

import asyncio
import inspect
import unicodedata
from collections import defaultdict, deque
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any, Unpack

from . import _proto
from ._duration import Duration, to_seconds
from ._errors import IdConflictError, InvalidArgumentError
from ._packet import Content, PacketOptions, content_of, encode_packet, random_name
from ._timer import has_time
from ._work.outcomes import DEAD, DONE, Dead, Retry, Verdict, failure, success
from ._work.packet import Output, Packet, parse_state
from ._work.response import Response
from ._work.state import join

_MAX_AHEAD = timedelta(days=366)
_MAX_BACKOFF_SECONDS = 300
_LONG_AGO = datetime.min.replace(tzinfo=UTC)


@dataclass
class _Repository:
    state: bytes = b""
    entered: list[Any] = field(default_factory=list)  # the Delivery message of each packet, by sequence
    waiting: deque[Any] = field(default_factory=deque)
    retry_at: datetime = _LONG_AGO
    blocked: bool = False  # by a dead letter
    timers: dict[str, tuple[datetime, Any]] = field(default_factory=dict)
    ids: dict[str, tuple[str, bytes]] = field(default_factory=dict)  # the kind and content of the packet with each id


class SimulatedGroup:
    """A stateful group with one worker, whose clock moves only in `advance`. It needs no node.

    `publish` and `advance` call the handler for every packet that is due, including sends and fired timers. A Retry
    waits at least a second, which doubles with each attempt up to five minutes. Any other exception but Dead reaches
    the test, and the packet stays first in its repository. An async handler runs in a new event loop, so the test
    itself must be a plain function.

    Filters, priorities, expiry, limits on rates and permissions are not simulated: use TemporaryNode for those.
    """

    now: datetime
    """The simulated time. It starts at the real time, unless it is given."""
    dead: list[tuple[Packet, str]]
    """The dead letters, each with its error. A dead letter blocks the later packets of its repository."""

    def __init__(
        self,
        handler: Callable[[Packet], object],
        *,
        now: datetime | None = None,
        max_attempts: int = 25,
        max_depth: int = 0,
    ) -> None:
        self.now, self.dead = (now or datetime.now()).astimezone(UTC), []
        self._handler, self._max_attempts, self._max_depth = handler, max_attempts, max_depth
        self._repos: defaultdict[str, _Repository] = defaultdict(_Repository)
        self._busy: dict[str, _Repository] = {}  # the repositories that may have packets or timers

    def publish(self, repo: str, content: Content | None = None, **options: Unpack[PacketOptions]) -> None:
        """Publish a packet or set a timer, and run all packets that are due."""
        message = _proto.CodePacket.FromString(encode_packet(repo, content_of(content, options), options, None))
        if message.unordered:
            message.repo_id += "~unordered-" + random_name()
        _check_ids(self._repository(message.repo_id), [message])
        self._accept(message, self._due_time(message))
        self.advance(0)

    def advance(self, time: Duration) -> None:
        """Let seconds or a timedelta pass. Timers fire and packets run in the order of their times."""
        if (seconds := to_seconds(time)) < 0:
            raise InvalidArgumentError("is negative: the clock only moves forward", field="time")
        end = self.now + timedelta(seconds=seconds)
        while (event := min(self._events(), default=None, key=lambda event: event[0])) and event[0] <= end:
            due, repo, timer = event
            self.now = max(self.now, due)
            if timer:
                self._enter(repo, repo.timers.pop(timer)[1])
            else:
                self._run(repo)
        self.now = end

    def state(self, repo: str) -> bytes:
        """Return a repository's state, which is empty if there is none."""
        return self._repository(repo).state

    def state_json(self, repo: str, default: Any = None) -> Any:
        return parse_state(self.state(repo), default)

    def timers(self, repo: str) -> dict[str, datetime]:
        """Return the names and times of the timers that have not fired."""
        return {name: due for name, (due, _) in self._repository(repo).timers.items()}

    def packets(self, repo: str) -> list[Packet]:
        """Return all packets that have entered a repository, in order."""
        return [_packet_of(delivery) for delivery in self._repository(repo).entered]

    def _repository(self, name: str) -> _Repository:
        return self._repos[unicodedata.normalize("NFC", name)]

    def _events(self) -> list[tuple[datetime, _Repository, str]]:
        """List the times at which a timer fires, with its name, or a repository's first packet can run."""
        self._busy = {name: repo for name, repo in self._busy.items() if repo.timers or repo.waiting}
        events = [(due, repo, name) for repo in self._busy.values() for name, (due, _) in repo.timers.items()]
        for repo in self._busy.values():
            if repo.waiting and not repo.blocked:
                first = repo.waiting[0]
                due = first.accepted_at.ToDatetime(UTC) + first.packet.deliver_after.ToTimedelta()
                events.append((max(due, repo.retry_at), repo, ""))
        return events

    def _due_time(self, message: Any) -> datetime | None:
        if not has_time(message):
            return None
        due: datetime = max(self.now + message.timer_in.ToTimedelta(), message.timer_at.ToDatetime(UTC))
        if due - self.now > _MAX_AHEAD:
            raise InvalidArgumentError(
                "may be 366 days ahead: set an earlier timer, which sets the next", field="timer"
            )
        return due

    def _accept(self, message: Any, due: datetime | None) -> None:
        message.repo_id = unicodedata.normalize("NFC", message.repo_id)
        repo = self._busy[message.repo_id] = self._repos[message.repo_id]
        first, own = repo.ids.get(message.packet_id), (message.kind, message.content)
        if message.packet_id and first and (message.first_wins or first == own):
            return
        repo.ids[message.packet_id] = own
        if due is None:
            self._enter(repo, message)
        else:
            name, message.depth = message.timer or "~" + random_name(), 0
            self._cancel(repo, name)
            repo.timers[name] = due, message

    def _cancel(self, repo: _Repository, name: str) -> None:
        repo.timers.pop(name, None)
        repo.waiting = deque(delivery for delivery in repo.waiting if delivery.packet.timer != name)

    def _enter(self, repo: _Repository, message: Any) -> None:
        delivery = _proto.message("Delivery")(packet=message, sequence=len(repo.entered) + 1, attempt=1, lease_token=1)
        delivery.max_depth = self._max_depth
        delivery.accepted_at.FromDatetime(self.now)
        repo.entered.append(delivery)
        repo.waiting.append(delivery)

    def _run(self, repo: _Repository) -> None:
        delivery = repo.waiting[0]
        if not delivery.packet.unordered:
            delivery.state = repo.state
        packet = _packet_of(delivery)
        try:
            value = self._handler(packet)
            done = asyncio.run(_finish(packet, value)) if inspect.iscoroutine(value) else success(packet, value)
            verdict = join([done])[0]
        except (Retry, Dead) as error:
            verdict = failure(error, None)
        except BaseException:
            delivery.attempt += 1
            raise
        finally:
            delivery.checkpoint = packet.checkpoint
        if verdict.outcome == DONE:
            self._apply(repo, packet, verdict)
        elif verdict.outcome == DEAD or (packet.attempt >= self._max_attempts and not verdict.fields["uncharged"]):
            repo.blocked = True
            self.dead.append((packet, verdict.fields["error"]))
        else:
            backoff = timedelta(seconds=min(2 ** (packet.attempt - 1), _MAX_BACKOFF_SECONDS))
            delivery.attempt += not verdict.fields["uncharged"]
            repo.retry_at = self.now + max(timedelta(milliseconds=verdict.fields["retry_after_ms"]), backoff)

    def _apply(self, repo: _Repository, packet: Packet, verdict: Verdict) -> None:
        following = [_proto.CodePacket.FromString(data) for data in verdict.fields.get("next", ())]
        times = [self._due_time(message) for message in following]  # a refusal must precede all effects
        _check_ids(repo, [message for message in following if message.repo_id in ("", packet.repo)])
        repo.waiting.popleft()
        if (state := verdict.fields.get("state")) is not None:
            repo.state = state
        for name in verdict.fields.get("cancel_timers", ()):
            self._cancel(repo, name)
        for message, due in zip(following, times, strict=True):
            message.repo_id, message.depth = message.repo_id or packet.repo, packet.depth + 1
            self._accept(message, due)


class _NoNode(Output):
    """The origin of simulated packets, and their live output. It accepts everything, and keeps nothing."""

    compression: str | None = None
    verifies = False

    def open_output(self, packet: Packet) -> Output:
        return self

    def extend_lease(self, packet: Packet, seconds: float) -> None: ...

    def save_checkpoint(self, packet: Packet, data: bytes) -> None: ...

    def require_timers(self, packet: Packet) -> None: ...

    def _append(self, data: bytes) -> None: ...


def _check_ids(repo: _Repository, messages: list[Any]) -> None:
    """Refuse a packet whose id belongs to a packet with another kind or content."""
    new: dict[str, tuple[str, bytes]] = {}
    for message in messages:
        id, own = message.packet_id, (message.kind, message.content)
        if id and (repo.ids.get(id) or new.setdefault(id, own)) != own and not message.first_wins:
            cause = f"the id {id!r} belongs to a packet with another kind or content"
            raise IdConflictError(f"{cause}: give this packet an id of its own, or set first_wins", field="id_conflict")


async def _finish(packet: Packet, call: Awaitable[object]) -> Verdict:
    """Take the verdict before the loop runs the tasks that the handler has not awaited, as a worker does."""
    return success(packet, await call)


def _packet_of(delivery: Any) -> Packet:
    packet = Response(_proto.WorkResponse(deliveries=[delivery]).SerializeToString(), _NoNode()).grants[0].packets[0]
    packet._unpack()
    return packet
