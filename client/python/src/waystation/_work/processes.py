"""A slot whose handler runs in a child process, which can be killed and may crash.

A thread of the parent passes each call through a pipe, and waits for the verdicts. Only the parent has a stream.

    to the child:   ("call", a WorkResponse), ("cancel", index of a packet), ("answer", error or None), ("exit", None)
    to the parent:  ("ready", None), ("output", (index, bytes)), ("extend", (index, seconds)),
                    ("mark", (index, verdict)), ("verdicts", verdicts), ("broken", traceback),
                    and two questions that get an answer: ("checkpoint", (index, bytes)), ("timers", (index, None))
"""

from __future__ import annotations

import contextlib
import multiprocessing
import os
import queue
import signal
import threading
import traceback
from collections.abc import Callable
from multiprocessing.connection import Connection, wait
from pathlib import Path
from time import monotonic
from typing import Any

from .. import _proto
from .._errors import InvalidArgumentError, StaleLeaseError, WaystationError
from .calls import Across, Single
from .outcomes import Retry, Verdicts, success
from .packet import Output, Packet, share_state
from .response import Response
from .scheduler import Scheduler
from .signals import leave_to_parent
from .slots import ThreadSlot

_POLL_INTERVAL = 0.05
_EXIT_TIMEOUT = 5.0
_WARM_UP_ALLOWANCE = 600.0  # how long a batch waits for the next child after a crash, before the time limit starts
_starting = threading.Lock()  # children start one at a time, so that none inherits another child's end of a pipe


class ProcessSlot(ThreadSlot):
    ready = False

    def __init__(self, scheduler: Scheduler, method: str | None, warm_up: Callable[[], object] | None) -> None:
        super().__init__(scheduler)
        try:
            self._context: Any = multiprocessing.get_context(method)
        except ValueError:
            methods = ", ".join(multiprocessing.get_all_start_methods())
            raise InvalidArgumentError(f"{method!r} is not True or one of {methods}", field="processes") from None
        self._warm_up = warm_up
        self._process: Any = None
        self._working = False

    def join(self) -> None:
        self._thread.join()

    def _serve(self) -> None:
        try:
            self._start_process()
            if self.ready:
                super()._serve()
        finally:
            self._end_process()

    def _start_process(self) -> None:
        with _starting:
            self._pipe, other_end = self._context.Pipe()
            origin = self.scheduler.origin
            arguments = (other_end, self.scheduler.form, self._warm_up, origin.compression, origin.verifies)
            with other_end:
                process = self._context.Process(target=_run_child, args=arguments, name="waystation-handler")
                process.start()
        self._process, self._working, self.ready = process, True, False
        while not self.retired and not self.ready:
            kind, detail = self._receive()
            if kind == "ended" and self.scheduler.signalled:  # the signal arrived before the child could ignore it
                self._retire(None)
            elif kind in ("broken", "ended"):
                raise ChildProcessError(f"a process for the handler could not start: {detail}")
            self.ready, self._working = kind == "ready", kind != "ready"

    def _end_process(self) -> None:
        if self._process is None:
            return
        if not self._working:  # an idle child exits normally, so that its exit hooks send its queued packets
            with contextlib.suppress(OSError):
                self._pipe.send(("exit", None))
            self._process.join(_EXIT_TIMEOUT)
        self._kill()
        self._pipe.close()

    def _kill(self) -> None:
        programs = _descendants(self._process.pid) if self._process.is_alive() else []
        self._process.kill()
        _kill_all(programs)
        self._process.join()

    def _receive(self) -> tuple[str, Any]:
        """Return the child's next message, ("ended", cause) if the child has exited, or ("", None) on a timeout.

        ("unread", None) means that the child has exited without reading the last message.
        """
        readable = wait([self._pipe, self._process.sentinel], _POLL_INTERVAL)
        if not readable and self._process.is_alive():
            return "", None
        if self._pipe not in readable:
            self._process.join(_EXIT_TIMEOUT)  # the child's end of the pipe may stay open until its exit is complete
        if self._pipe in readable or self._pipe.poll():
            try:
                message: tuple[str, Any] = self._pipe.recv()
                return message
            except ConnectionResetError:
                return "unread", None
            except (EOFError, OSError):
                pass
        self._process.join(_EXIT_TIMEOUT)
        code = self._process.exitcode or 0
        return "ended", f"it was killed by signal {-code}" if code < 0 else f"it exited with code {code}"

    def _call(self, packets: list[Packet]) -> Verdicts:
        form = self.scheduler.form
        form.argument(packets)  # clears the marks of an earlier call
        try:
            self._pipe.send(("call", _encode_call(packets)))
        except OSError:  # the child died while idle, so the packets are not at fault
            return self._retire(None)
        self._working, uncancelled = True, dict(enumerate(packets))
        while not self.retired:
            kind, detail = self._receive()
            if kind == "verdicts":
                self._working = False
                verdicts: Verdicts = detail
                return verdicts
            if kind == "output":
                packets[detail[0]].output.write(detail[1])
            elif kind == "extend":
                packets[detail[0]].extend_lease(detail[1])
            elif kind in ("checkpoint", "timers"):
                self._answer(kind, packets[detail[0]], detail[1])
            elif kind == "mark":
                packets[detail[0]]._done = (detail[1],)
            elif kind == "unread":  # the child died before it read the call
                return self._retire(None)
            elif kind == "ended" and len(packets) > 1:  # split the batch to find the packet that caused the crash
                self.started = monotonic() + _WARM_UP_ALLOWANCE
                self._end_process()
                self._start_process()
                self.started = monotonic()
                return [] if isinstance(form, Across) else form.marked(packets)
            elif kind == "ended":
                return self._retire(ChildProcessError(f"the handler's process died: {detail}"))
            if monotonic() - self.started >= self.scheduler.time_limit:
                self._kill()
                with self.scheduler.lock:
                    if not self.retired:
                        self.scheduler.time_out(self, monotonic())
                return []
            for index in [index for index, packet in uncancelled.items() if packet._cancelled]:
                del uncancelled[index]
                with contextlib.suppress(OSError):
                    self._pipe.send(("cancel", index))
        return []

    def _answer(self, question: str, packet: Packet, data: bytes) -> None:
        answer: Exception | None = None
        try:
            if question == "checkpoint":
                packet.save_checkpoint(data)
            else:
                self.scheduler.origin.require_timers(packet)
        except (WaystationError, Retry) as error:
            answer = error
        with contextlib.suppress(OSError):
            self._pipe.send(("answer", answer))

    def _retire(self, error: Exception | None) -> Verdicts:
        scheduler, packets = self.scheduler, self.packets
        verdicts = scheduler.form.fail(packets, error) if error and packets else None
        with scheduler.lock:
            if not self.retired:
                scheduler.abandon(self, verdicts, monotonic())
        return []


def _encode_call(packets: list[Packet]) -> bytes:
    """Encode a WorkResponse in which each repository's first packet has the state, and all have their checkpoints."""
    call, previous = _proto.WorkResponse(deliveries=[packet._delivery for packet in packets]), None
    for packet, delivery in zip(packets, call.deliveries, strict=True):
        if packet._state and packet._state is not previous:
            delivery.state, previous = packet._state.before, packet._state
        if packet._checkpoint is not None:
            delivery.checkpoint = packet._checkpoint
    data: bytes = call.SerializeToString()
    return data


def _descendants(pid: int) -> list[int]:
    """Return a handler's descendant processes (Linux only), so that they can be killed before the next attempt.

    A process group would be simpler, but the descendants would miss signals from the terminal and the supervisor.
    """
    found = [pid]
    for parent in found:
        with contextlib.suppress(OSError):
            for thread in Path(f"/proc/{parent}/task").iterdir():
                with contextlib.suppress(OSError):
                    found += map(int, (thread / "children").read_text().split())
    return found[1:]


def _kill_all(pids: list[int]) -> None:
    for pid in pids:
        with contextlib.suppress(OSError):
            os.kill(pid, signal.SIGKILL)


class _Parent:
    """The child's end of the pipe."""

    def __init__(self, pipe: Connection, compression: str | None, verifies: bool) -> None:
        self.compression, self.verifies = compression, verifies
        self.calls: queue.SimpleQueue[list[Packet]] = queue.SimpleQueue()  # an empty list tells the child to exit
        self.packets: list[Packet] = []
        self._pipe = pipe
        self._sending = threading.Lock()
        self._asking = threading.Lock()
        self._answers: queue.SimpleQueue[Exception | None] = queue.SimpleQueue()

    def open_output(self, packet: Packet) -> Output:
        return _PipedOutput(self, packet)

    def extend_lease(self, packet: Packet, seconds: float) -> None:
        self.send("extend", seconds, packet)

    def save_checkpoint(self, packet: Packet, data: bytes) -> None:
        self._ask("checkpoint", data, packet)

    def require_timers(self, packet: Packet) -> None:
        self._ask("timers", None, packet)

    def _ask(self, question: str, detail: object, packet: Packet) -> None:
        with self._asking:
            if not self.send(question, detail, packet):
                raise StaleLeaseError("the packet's handler has already returned")
            if error := self._answers.get():
                raise error

    def send_mark(self, packet: Packet) -> None:
        """Report a `done` mark at once, because this process may be killed before the handler returns."""
        self.send("mark", success(packet, packet._done and packet._done[0], final=False), packet)

    def send(self, kind: str, detail: object, about: Packet | None = None) -> bool:
        """Send a message, unless it is about a packet whose call has ended. Report whether it was sent."""
        with self._sending:
            if about is None:
                self.packets = []
                self._pipe.send((kind, detail))
            elif about in self.packets:
                self._pipe.send((kind, (self.packets.index(about), detail)))
            else:
                return False
        return True

    def listen(self) -> None:
        """Read the parent's messages. If the parent dies, exit too, because the parent's leases will expire."""
        parent: Any = multiprocessing.parent_process()
        with contextlib.suppress(EOFError, OSError):
            while parent.sentinel not in wait([self._pipe, parent.sentinel]):
                kind, detail = self._pipe.recv()
                if kind == "cancel":
                    for packet in self.packets[detail : detail + 1]:
                        packet._cancel()
                    continue
                if kind == "answer":
                    self._answers.put(detail)
                    continue
                grants = Response(detail or b"", self).grants
                for grant in grants:
                    if (stored := grant.packets[0]._sent_state) is not None:
                        share_state(grant.packets, stored)
                self.packets = [packet for grant in grants for packet in grant.packets]
                self.calls.put(self.packets)
        _kill_all(_descendants(os.getpid()))
        os._exit(1)


class _PipedOutput(Output):
    def __init__(self, parent: _Parent, packet: Packet) -> None:
        self._parent = parent
        self._packet = packet

    def _append(self, data: bytes) -> None:
        self._parent.send("output", data, self._packet)


def _run_child(
    pipe: Connection, form: Single, warm_up: Callable[[], object] | None, compression: str | None, verifies: bool
) -> None:
    global _starting
    _starting = threading.Lock()
    leave_to_parent()
    parent = _Parent(pipe, compression, verifies)
    threading.Thread(target=parent.listen, name="waystation-parent", daemon=True).start()
    try:
        if warm_up is not None:
            warm_up()
    except Exception:
        parent.send("broken", "warm_up failed:\n" + traceback.format_exc())
        return
    parent.send("ready", None)
    while packets := parent.calls.get():
        for packet in packets:
            packet._send_mark = parent.send_mark
        verdicts = form.unpack(packets)
        parent.send("verdicts", form.call(packets) if verdicts is None else verdicts)
    if form.spans is not None:
        form.spans.tracing.flush()
