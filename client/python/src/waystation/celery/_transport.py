"""The kombu transport. It implements a connection, and registers that connection with kombu's event loop."""

from __future__ import annotations

import contextlib
import itertools
import os
import socket
import sys
import time
from importlib.metadata import PackageNotFoundError, version
from typing import Any
from urllib.parse import quote

from kombu.transport import base

from .._errors import NotFoundError, OutcomeUnknownError, ResourceExhaustedError, UnavailableError
from . import _flower, _guard, _options, _outage, _signals, _tested
from ._bindings import Bindings
from ._channel import EXCHANGE_TYPES, Channel
from ._link import Link, hide_key, in_doubt, open_link, split_key
from ._listener import Listener
from ._queues import Queues

# The default timeouts of Celery and kombu. They limit only the time to connect.
_DEFAULT_CONNECT_TIMEOUTS = (4, 5)
_TURN = 0.005  # how many seconds to deliver messages before yielding to the event loop


class Transport(base.Transport):  # type: ignore[misc]
    """The client reconnects and changes nodes by itself, so kombu sees an error only after its timeout."""

    can_parse_url = True
    default_port = 7401
    driver_type = driver_name = "waystation"
    implements = base.Transport.implements.extend(asynchronous=True, exchange_type=EXCHANGE_TYPES)
    connection_errors = (*base.Transport.connection_errors, UnavailableError, OutcomeUnknownError)
    recoverable_connection_errors = connection_errors
    recoverable_channel_errors = (ResourceExhaustedError,)

    def __init__(self, client: Any, **kwargs: Any) -> None:
        super().__init__(client, **kwargs)
        self.channels: list[Channel] = []
        self.listeners: dict[str, Listener] = {}
        self.exchange_types: dict[str, str] = {}
        self._channel_ids = itertools.count(1)
        self._alarm: tuple[socket.socket, socket.socket] | None = None
        self._hub: Any = None
        self._pid = os.getpid()
        client.cycle = None  # the URLs after a `;` are nodes of one cluster, so kombu need not switch among them
        _allow_mingle_and_gossip()
        _flower.register()
        _guard.install()
        _signals.install()

    def driver_version(self) -> str:
        try:
            return version("waystation")
        except PackageNotFoundError:  # a bundle may have no metadata
            return "N/A"

    def as_uri(self, uri: str, include_password: bool = False, mask: str = "**") -> str:
        if self.client.password and "@" not in uri:
            uri = uri.replace("://", f"://:{quote(self.client.password, safe='')}@", 1)
        return uri if include_password else hide_key(uri)

    def establish_connection(self) -> Transport:
        client = self.client
        # Move the key from the URL to the password, because `celery inspect stats` shows the URL but not the password.
        client.hostname, key = split_key(client.hostname or "")
        client.password = key or client.password
        options = {**({"key": client.password} if client.password else {}), **client.transport_options}
        _options.check_broker(options)
        _tested.check_versions()
        self.link: Link = open_link(client.alt or [client.hostname], options, options.get("ssl", client.ssl))
        chosen = None if client.connect_timeout in _DEFAULT_CONNECT_TIMEOUTS else client.connect_timeout
        self.timeout = _outage.shortest(chosen, *map(options.get, _outage.TIMEOUT_OPTIONS))
        earlier = sys.exception()  # kombu reconnects while it handles the error of a try, and reports only ours
        try:
            with _outage.one_try(_outage.shortest(self.timeout, client.connect_timeout)):
                self.link.call("GET", "/v1/repos/celery%2Fbindings/packets?limit=1")
        except (UnavailableError, OutcomeUnknownError) as error:
            if isinstance(earlier, OutcomeUnknownError):
                raise in_doubt(error) from error
            raise
        self.queues = Queues(self.link, options)
        self.bindings = Bindings(self.link)
        self._alarm = socket.socketpair()
        self._alarm[1].setblocking(False)
        return self

    def verify_connection(self, connection: Transport) -> bool:
        return self._alarm is not None

    def close_connection(self, connection: Transport) -> None:
        for channel in list(self.channels):
            channel.close()
        alarm, self._alarm = self._alarm, None
        if alarm and self._pid == os.getpid():
            for listener in self.listeners.values():
                listener.close()
            self.queues.delete_temporary()
            if self._hub is not None:
                self._hub.remove(alarm[0])
        self.listeners.clear()
        for end in alarm or ():
            end.close()

    def create_channel(self, connection: Transport) -> Channel:
        self.channels.append(channel := Channel(self, next(self._channel_ids)))
        return channel

    def close_channel(self, channel: Channel) -> None:
        channel.close()

    def wake(self) -> None:
        """Wake the connection, so that it checks for messages. Any thread may call this."""
        if alarm := self._alarm:
            with contextlib.suppress(OSError):  # the socket is closed, or already full of wake-up bytes
                alarm[1].send(b"!")

    def drain_events(self, connection: Transport, timeout: float | None = None) -> None:
        deadline = None if timeout is None else time.monotonic() + timeout
        while not self._deliver():
            if deadline is not None and (timeout := deadline - time.monotonic()) <= 0:
                raise TimeoutError("timed out")
            self._await_wake(timeout)

    def register_with_event_loop(self, connection: Transport, loop: Any) -> None:
        if self._alarm:
            self._hub = loop
            loop.add_reader(self._alarm[0], self._on_wake)
            self.wake()

    def _on_wake(self) -> None:
        self._await_wake(0)
        deadline = time.monotonic() + _TURN
        try:
            while self._deliver():
                if time.monotonic() > deadline:
                    return self.wake()
        except BaseException:
            self.wake()
            raise

    def _await_wake(self, timeout: float | None) -> None:
        if (alarm := self._alarm) is None:
            raise UnavailableError("the connection is closed")
        alarm[0].settimeout(timeout)
        with contextlib.suppress(TimeoutError, BlockingIOError):
            alarm[0].recv(4096)

    def _deliver(self) -> bool:
        """Deliver one message. The channels take turns, but remote control goes first, so that a revoke is in time."""
        for channel in sorted(self.channels, key=lambda channel: not channel.takes_commands):
            try:
                if channel.deliver():
                    self.channels.sort(key=lambda other: other is channel)
                    return True
            except NotFoundError as error:  # raise a connection error, so that the worker declares its queues again
                raise UnavailableError(f"a queue or its namespace was deleted: {error}") from error
        return False


def _allow_mingle_and_gossip() -> None:
    """Enable Celery's Mingle and Gossip steps for this broker. Mingle tells a new worker which tasks are revoked."""
    for step in ("Mingle", "Gossip"):
        if module := sys.modules.get("celery.worker.consumer." + step.lower()):
            getattr(module, step).compatible_transports.add(Transport.driver_type)
