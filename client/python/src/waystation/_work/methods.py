"""The work methods of Client and AsyncClient."""

from __future__ import annotations

from collections.abc import Callable
from typing import Unpack

from .._base import BaseClient
from .calls import Single
from .options import WorkOptions
from .packet import Packet
from .worker import Worker, across_form, batch_form


class WorkMethods(BaseClient):
    def work(self, group: str, handler: Callable[[Packet], object], **options: Unpack[WorkOptions]) -> None:
        """Call `handler` for each packet of a group, in each repository's order, and block until the worker stops.

        The handler's return value is the packet's result: bytes, str, None, or a value for JSON. After an exception,
        the packet is retried: see Retry, Dead and HoldGroup. The worker renews its leases, and reconnects for ever.

        On SIGTERM, Ctrl-C, `stop` or `exit_when_empty`, it drains and returns. It raises a WaystationError if a node
        refuses it for good, the group is deleted, the client is closed, settlements stay unanswered in the drain,
        or it is stopped before any node has answered.
        """
        Worker(self, group, Single(handler), options).run()

    def work_batch(self, group: str, handler: Callable[[list[Packet]], object], **options: Unpack[WorkOptions]) -> None:
        """Like `work`, but each call gets up to `max_batch` (32) consecutive packets of one repository.

        The handler returns None, or a list with each packet's result. If it raises an exception, the first packet
        that it has not marked with `done` fails, and the later ones are delivered again, uncharged.
        """
        Worker(self, group, batch_form(handler, options), options).run()

    def work_across(
        self,
        group: str,
        handler: Callable[[list[Packet]], object],
        *,
        size: int = 32,
        wait: float = 0.02,
        **options: Unpack[WorkOptions],
    ) -> None:
        """Like `work`, but each call gets up to `size` packets of different repositories.

        A batch starts when it is full, or `wait` seconds after its first packet arrived. The handler returns None,
        or a list with each packet's result or exception. Raising Retry or HoldGroup settles all packets. After any
        other exception the handler is called with each half, so that only a packet that fails alone is charged.
        """
        Worker(self, group, across_form(handler, size, wait), options).run()


class AsyncWorkMethods(BaseClient):
    async def work(self, group: str, handler: Callable[[Packet], object], **options: Unpack[WorkOptions]) -> None:
        """Like Client.work, for an async handler, which runs on the caller's event loop.

        Cancelling a packet cancels its handler's task. Cancelling this call drains the worker first.
        """
        await Worker(self, group, Single(handler), options).run_async()

    async def work_batch(
        self, group: str, handler: Callable[[list[Packet]], object], **options: Unpack[WorkOptions]
    ) -> None:
        """Like Client.work_batch, for an async handler."""
        await Worker(self, group, batch_form(handler, options), options).run_async()

    async def work_across(
        self,
        group: str,
        handler: Callable[[list[Packet]], object],
        *,
        size: int = 32,
        wait: float = 0.02,
        **options: Unpack[WorkOptions],
    ) -> None:
        """Like Client.work_across, for an async handler."""
        await Worker(self, group, across_form(handler, size, wait), options).run_async()
