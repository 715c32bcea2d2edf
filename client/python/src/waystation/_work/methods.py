from __future__ import annotations

from collections.abc import Callable
from typing import Unpack

from .._base import BaseClient
from .._duration import Duration
from .calls import Single
from .options import WorkOptions
from .packet import Packet
from .worker import Worker, across_form, batch_form


class WorkMethods(BaseClient):
    def work(self, group: str, handler: Callable[[Packet], object], **options: Unpack[WorkOptions]) -> None:
        """Call `handler` for each packet of a group, in each repository's order, and block until the worker stops.

        The handler's return value is the packet's result: bytes, str, None, or a value for JSON. After an exception,
        the packet is retried: see Retry, Dead and HoldGroup. The worker renews its leases, and reconnects for ever.

        On SIGTERM, Ctrl-C, `stop` or `exit_when_empty`, the worker drains and the call returns. A WaystationError is
        raised if a node refuses the worker permanently, the group is deleted, or the client is closed. It is also
        raised if the drain leaves settlements unanswered, or if the worker is stopped before any node has answered.
        """
        Worker(self, group, Single(handler), options).run()

    def work_batch(self, group: str, handler: Callable[[list[Packet]], object], **options: Unpack[WorkOptions]) -> None:
        """Run a worker whose handler gets up to `max_batch` (default: 32) consecutive packets of one repository.

        The handler returns None, or a list with each packet's result. It may mark packets with `done`. If it raises an
        exception, the first unmarked packet fails. The later packets are delivered again without counting an attempt.

        In a stateful group, the packets share the state. After a failure none is done, and the first is retried alone.
        """
        Worker(self, group, batch_form(handler, options), options).run()

    def work_across(
        self,
        group: str,
        handler: Callable[[list[Packet]], object],
        *,
        size: int = 32,
        wait: Duration = 0.02,
        **options: Unpack[WorkOptions],
    ) -> None:
        """Run a worker whose handler gets up to `size` packets of different repositories in each call.

        A batch starts when it is full, or `wait` seconds after its first packet arrived. The handler returns None, or a
        list with each packet's result or exception. Raising Retry or HoldGroup settles all packets. After any other
        exception, each half of the batch is tried again. An attempt is counted only for a packet that fails alone.
        """
        Worker(self, group, across_form(handler, size, wait), options).run()


class AsyncWorkMethods(BaseClient):
    async def work(self, group: str, handler: Callable[[Packet], object], **options: Unpack[WorkOptions]) -> None:
        """Await `handler` for each packet of a group, on the caller's event loop, until the worker stops.

        Cancelling a packet cancels its handler's task. Cancelling this call drains the worker first.
        """
        await Worker(self, group, Single(handler), options).run_async()

    async def work_batch(
        self, group: str, handler: Callable[[list[Packet]], object], **options: Unpack[WorkOptions]
    ) -> None:
        """Run a worker whose async handler gets up to `max_batch` consecutive packets of one repository."""
        await Worker(self, group, batch_form(handler, options), options).run_async()

    async def work_across(
        self,
        group: str,
        handler: Callable[[list[Packet]], object],
        *,
        size: int = 32,
        wait: Duration = 0.02,
        **options: Unpack[WorkOptions],
    ) -> None:
        """Run a worker whose async handler gets up to `size` packets of different repositories."""
        await Worker(self, group, across_form(handler, size, wait), options).run_async()
