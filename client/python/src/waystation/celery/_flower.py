"""Lets Flower show queue lengths. Flower must be patched, because it has a fixed list of brokers and no plugins."""

from __future__ import annotations

import asyncio
import functools
import sys
from collections.abc import Iterable, Mapping
from typing import Any

from kombu import Connection


def register() -> None:
    """If this process is Flower, add Waystation to its brokers."""
    if factory := getattr(sys.modules.get("flower.utils.broker"), "Broker", None):
        _extend(factory)


@functools.cache
def _extend(factory: Any) -> None:
    create_other = factory.__new__

    def create(cls: type, broker_url: str, *args: Any, **options: Any) -> Any:
        if broker_url.startswith("waystation://"):
            return _Broker(broker_url, options)
        return create_other(cls, broker_url, *args, **options)

    factory.__new__ = staticmethod(create)


class _Broker:
    def __init__(self, url: str, options: Mapping[str, Any]) -> None:
        self._url, self._options, self._ssl = url, options.get("broker_options"), options.get("broker_use_ssl")

    async def queues(self, names: Iterable[str]) -> list[dict[str, Any]]:
        return await asyncio.to_thread(self._read, names)

    def _read(self, names: Iterable[str]) -> list[dict[str, Any]]:
        with Connection(self._url, transport_options=self._options, ssl=self._ssl) as connection:
            return [
                {
                    "name": name,
                    "messages": counts.waiting + counts.unacknowledged,
                    "messages_ready": counts.waiting,
                    "messages_unacknowledged": counts.unacknowledged,
                    "consumers": counts.consumers,
                }
                for name, counts in connection.connect().queues.count_all(names).items()
            ]
