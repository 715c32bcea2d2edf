"""The three kinds of handler. Each class builds the handler's argument, and decides how its packets are settled."""

from __future__ import annotations

import inspect
import logging
from collections.abc import Callable, Iterable, Mapping
from contextvars import copy_context
from typing import TYPE_CHECKING, Any

from .._errors import WaystationError
from .outcomes import RELEASED, Dead, Retry, Verdict, Verdicts, failure, success
from .packet import Packet

if TYPE_CHECKING:
    from .._tracing import WorkerTracing

log = logging.getLogger("waystation")


class Single:
    """The handler of `work`, which gets one packet."""

    size = 1  # the maximum number of packets in one call
    spans: WorkerTracing | None = None

    def __init__(self, handler: Callable[[Any], object]) -> None:
        self.handler = handler

    def call(self, packets: list[Packet]) -> Verdicts:
        if self.spans is None:
            return self._call(packets)
        with self.spans.process(packets) as verdicts:
            verdicts += self._call(packets)
        return verdicts

    def _call(self, packets: list[Packet]) -> Verdicts:
        try:
            value = copy_context().run(self.handler, self.argument(packets))
        except BaseException as error:  # includes SystemExit, which would otherwise end only this thread
            return self.raised(packets, error)
        if value is not None and inspect.iscoroutine(value):
            value.close()
            return self.raised(packets, TypeError("the handler returned a coroutine: use AsyncClient"))
        return self.returned(packets, value)

    def argument(self, packets: list[Packet]) -> Any:
        return packets[0]

    def returned(self, packets: list[Packet], value: object) -> Verdicts:
        return [RELEASED if packets[0]._heeded else success(packets[0], value)]

    def raised(self, packets: list[Packet], error: BaseException) -> Verdicts:
        return self.fail(packets, error)

    def fail(self, packets: list[Packet], error: BaseException) -> Verdicts:
        """Return how to settle the packets of a handler call that has failed as a whole."""
        return [_reported(packets[0], error)]

    def marked(self, packets: list[Packet]) -> Verdicts:
        """Return the verdicts of the first packets, as far as the handler has marked them as done."""
        return []

    def unpack(self, packets: list[Packet]) -> Verdicts | None:
        """Verify and decompress the contents. On failure, return how to settle the packets without a handler call."""
        for packet in packets:
            try:
                if not packet._unpacked:
                    packet._unpack()
            except WaystationError as error:
                if len(packets) > 1:
                    return []
                log.warning("%r cannot be read: %s", packet, error)
                return [failure(Retry(error), None)._replace(tried=False)]
        return None


class Batch(Single):
    """The handler of `work_batch`, which gets consecutive packets of one repository."""

    def __init__(self, handler: Callable[[Any], object], size: int) -> None:
        super().__init__(handler)
        self.size = size

    def argument(self, packets: list[Packet]) -> Any:
        for packet in packets:
            if packet._finished or packet._next or packet._done or packet._state or packet._cancelled_timers:
                packet._discard_effects()  # those of an earlier call
        return packets.copy()

    def returned(self, packets: list[Packet], value: object) -> Verdicts:
        verdicts = self._judge(packets, value)
        if not any(packet._heeded for packet in packets):
            return verdicts
        return [RELEASED if self._may_be_unfinished(p) else v for p, v in zip(packets, verdicts, strict=False)]

    def _may_be_unfinished(self, packet: Packet) -> bool:
        """Report whether a handler that has seen a cancellation may have returned without finishing the packet."""
        return packet._done is None

    def _judge(self, packets: list[Packet], value: object) -> Verdicts:
        if value is None:
            return [success(packet, packet._done and packet._done[0]) for packet in packets]
        try:
            is_list = isinstance(value, Iterable) and not isinstance(value, str | bytes | Mapping)
            values = list(value) if is_list else []  # type: ignore[call-overload]
        except Exception as error:
            return self.raised(packets, error)
        if len(values) != len(packets):
            cause = f"the handler returned {type(value).__name__} with {len(values)} results for {len(packets)} packets"
            return self.raised(packets, TypeError(f"{cause}: return a list with one for each, or None"))
        return [
            _reported(packet, each) if isinstance(each, BaseException) else success(packet, each)
            for packet, each in zip(packets, values, strict=True)
        ]

    def raised(self, packets: list[Packet], error: BaseException) -> Verdicts:
        if isinstance(error, Dead) and len(packets) > 1 and packets[0]._done is None:
            return []
        return self.fail(packets, error)

    def fail(self, packets: list[Packet], error: BaseException) -> Verdicts:
        done = self._marks(packets[:-1])
        return [*done, _reported(packets[len(done)], error)]

    def marked(self, packets: list[Packet]) -> Verdicts:
        return [] if packets[0]._state else self._marks(packets)  # a state is complete only when the handler returns

    def _marks(self, packets: list[Packet]) -> Verdicts:
        done = []
        for packet in packets:
            if packet._done is None:
                break
            done.append(success(packet, packet._done[0]))
        return done


class Across(Batch):
    """The handler of `work_across`, which gets packets of different repositories."""

    def __init__(self, handler: Callable[[Any], object], size: int, wait: float) -> None:
        super().__init__(handler, size)
        self.wait = wait

    def _may_be_unfinished(self, packet: Packet) -> bool:
        return packet._cancelled and packet._done is None

    def raised(self, packets: list[Packet], error: BaseException) -> Verdicts:
        return self.fail(packets, error) if isinstance(error, Retry) or len(packets) == 1 else []

    def fail(self, packets: list[Packet], error: BaseException) -> Verdicts:
        return [_reported(packets[0], error), *(failure(error, packet._cost) for packet in packets[1:])]


def _reported(packet: Packet, error: BaseException) -> Verdict:
    if not isinstance(error, Retry | Dead) and not packet._cancelled:
        log.warning("the handler failed on %r", packet, exc_info=error)
    return failure(error, packet._cost)
