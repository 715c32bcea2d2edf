"""Builds a client from a URL and transport options. The connections of a process share that client."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import json
import re
import time
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from typing import Any
from urllib.parse import parse_qsl, unquote, urlsplit

from .. import _proto
from .._client import Client
from .._errors import InvalidArgumentError, OutcomeUnknownError, UnavailableError, WaystationError, error_from_proto
from .._packet import Receipt, encode_packet
from .._runtime import run
from .._settings import TLS, tls_files_from_environment
from ._outage import TIMEOUT, T, are_disks_full, fails_fast, is_disk_limit, request
from ._room import Room, is_optional
from ._shortcut import Shortcut

_SLOW_UPLOAD = 256 << 10  # the timeout for a large packet assumes this upload rate, in bytes per second
_DAY = 86400.0
_CHECK_PORTS_AFTER = 1.0  # seconds without success until a sender checks whether any node runs
_PROBE_TIMEOUT = 0.5
_MAX_DOUBTED = 4096
_TLS_FILES = ("tls_ca", "tls_cert", "tls_key")
CLIENT_OPTIONS = ("key", "key_file", "namespace", "tls", *_TLS_FILES, "wire_compression")
_FLAGS = ("tls", "wire_compression")
_SSL_OPTIONS = dict(zip(("ca_certs", "certfile", "keyfile"), _TLS_FILES, strict=True))


class UnsupportedError(NotImplementedError):
    """The application uses a feature that Waystation does not have. The message names it."""


def in_doubt(error: WaystationError) -> OutcomeUnknownError:
    """Return the error for a failed retry, if an earlier try may have stored the packet."""
    message = f"an earlier try got no receipt, and the packet may have been stored: {error.message}"
    return OutcomeUnknownError(message, retry_after=error.retry_after)


class Link:
    """Holds a client, and caches facts about its cluster. It has no locks, because it must stay usable after a fork."""

    def __init__(self, client: Client) -> None:
        self.client = client
        self._longest_delay = _DAY
        self._was_down = False
        self._doubted = deque[str](maxlen=_MAX_DOUBTED)  # the ids of packets that a failed try may have stored
        self.room = Room()
        self._reads, self._writes = Shortcut(client), Shortcut(client)

    def call(self, method: str, path: str, body: object = None) -> Any:
        """Make a JSON request that is safe to repeat, at any node."""
        return request(functools.partial(self._call, method, path, body))

    def _call(self, method: str, path: str, body: object, timeout: float) -> Any:
        call = self.client._transport.call
        return self._unless_down(lambda seconds: run(call(method, path, body, timeout=seconds)), timeout)

    def read(self, path: str, wait: float) -> Any:
        """Make a GET request, from the caller's thread if possible. The node may delay its answer by `wait` seconds."""
        return request(functools.partial(self._read, path, wait))

    def _read(self, path: str, wait: float, timeout: float) -> Any:
        if body := self._reads.request("GET", path, timeout, wait=wait):
            with contextlib.suppress(ValueError):
                return json.loads(body)
        answer = self._call("GET", path, None, timeout + wait)
        self._reads.open()
        return answer

    def publish(self, repo: str, content: bytes, delay: float, **options: Any) -> int:
        """Publish a packet, and return its sequence. The packet must have an id.

        If `delay` exceeds the namespace's retention or one day, it is shortened.
        """
        while True:
            allowed = min(delay, self._longest_delay)
            try:
                return self.publish_exactly(repo, content, deliver_after=allowed or None, **options)
            except InvalidArgumentError as error:
                # The delay exceeds the retention. Guess a shorter delay, because our key may not be allowed to read the
                # retention setting.
                if error.field != "deliver_after" or allowed < 1:
                    raise
                self._longest_delay = allowed / 4

    def publish_exactly(self, repo: str, content: bytes, **options: Any) -> int:
        """Publish a packet, and return its sequence. A `deliver_after` beyond the retention raises an error."""
        options["first_wins"] = True  # the transport chooses the ids, and a resent message may differ
        attempt = functools.partial(self._publish, repo, content, options)
        sequence = request(functools.partial(self.room.unless_full, attempt) if is_optional() else attempt)
        self.room.note_success()
        return sequence

    def _publish(self, repo: str, content: bytes, options: dict[str, Any], timeout: float) -> int:
        if self.room.needs_reserve():
            options = options | {"from_worker": True}
        packet = encode_packet(repo, content, options, None)
        frame = b"\x0a" + _proto.varint(len(packet)) + packet  # encodes a PublishStreamRequest with one packet
        note_doubt = functools.partial(self._doubted.append, options["id"])
        if body := self._writes.request("POST", "/v1/packets", timeout, frame, on_doubt=note_doubt):
            with contextlib.suppress(_proto.DecodeError, IndexError):
                result = _proto.PublishStreamResponse.FromString(body).results[0]
                if result.receipt.sequence:
                    return int(result.receipt.sequence)
                if is_optional() and is_disk_limit(refusal := error_from_proto(result.error)):
                    raise refusal
                if isinstance(error_from_proto(result.error), OutcomeUnknownError):
                    note_doubt()

        def publish(seconds: float) -> Receipt:
            try:
                return self.client._publish(repo, content, options, seconds, upload=len(content) / _SLOW_UPLOAD)
            except OutcomeUnknownError:
                note_doubt()
                raise

        try:
            receipt = self._unless_down(publish, timeout)
        except WaystationError as error:
            if is_disk_limit(error) or are_disks_full(error):
                self._writes.open()  # the shortcut reports the next refusal at once
            if error.retriable and not isinstance(error, OutcomeUnknownError) and options["id"] in self._doubted:
                raise in_doubt(error) from error
            raise
        self._writes.open()
        return receipt.sequence

    def _unless_down(self, attempt: Callable[[float], T], timeout: float) -> T:
        """Try for `timeout` seconds. A sender gives up early if no node runs, because no election can follow then."""
        if not fails_fast() or timeout <= _CHECK_PORTS_AFTER:
            return attempt(timeout)
        deadline = time.monotonic() + timeout
        if not self._was_down:
            try:
                return attempt(_CHECK_PORTS_AFTER)
            except WaystationError as error:
                if not error.retriable:
                    raise
        refusal = run(self._refusal_of_all_nodes())
        self._was_down = refusal is not None
        if refusal:
            raise refusal
        return attempt(max(deadline - time.monotonic(), _PROBE_TIMEOUT))

    async def _refusal_of_all_nodes(self) -> UnavailableError | None:
        """Return an error if connecting fails at each known address. A silent node may only be slow."""
        transport, refusal = self.client._transport, None
        for address in list(transport.addresses):
            try:
                await asyncio.wait_for(transport.probe(address, _PROBE_TIMEOUT), _PROBE_TIMEOUT)
            except UnavailableError as error:
                refusal = refusal or error
                continue
            except (TimeoutError, WaystationError):
                pass
            return None
        return refusal


def open_link(urls: Sequence[str], options: Mapping[str, Any], ssl: Any = None) -> Link:
    """Return the link to the nodes of `urls`."""
    settings: dict[str, Any] = {}
    addresses = ",".join(_parse_url(url, settings) for url in urls)
    settings |= _tls_settings(ssl)
    settings |= {name: value for name, value in options.items() if name in CLIENT_OPTIONS}
    files = [settings.pop(name, None) for name in _TLS_FILES]
    if any(files):
        (ca, *identity), default = files, tls_files_from_environment()
        settings["tls"] = TLS(ca or default.ca, *(identity if any(identity) else (default.cert, default.key)))
    return _shared_link(addresses or None, **settings)


def hide_key(url: str) -> str:
    return re.sub(r"(?<=://)[^;]*@|(?<=[?&]key=)[^&;]*", lambda m: ":**@" if m[0].endswith("@") else "**", url)


def split_key(url: str) -> tuple[str, str]:
    """Remove the credentials from a URL. Return the remaining URL and the key."""
    if not (match := re.search(r"(?<=://)([^/?]*)@", url)):
        return url, ""
    return url[: match.start()] + url[match.end() :], unquote(match[1].rpartition(":")[2])


@functools.cache
def _shared_link(addresses: str | None, **settings: Any) -> Link:
    return Link(Client(addresses, timeout=TIMEOUT, **settings))


def _parse_url(url: str, settings: dict[str, Any]) -> str:
    """Parse waystation://:KEY@a:7401,b:7401/NAMESPACE?tls=true. Return the addresses; put the rest in `settings`."""
    url, key = split_key(url)
    if key:
        settings["key"] = key
    scheme, _, rest = url.rpartition("://")
    if scheme not in ("waystation", ""):
        raise UnsupportedError(f"Waystation does not support {scheme}:// as a fallback: list only waystation:// URLs")
    addresses, tail = re.split(r"(?=[/?])|$", rest, maxsplit=1)
    parts = urlsplit(tail)
    if namespace := parts.path.strip("/"):
        settings["namespace"] = unquote(namespace)
    for name, value in parse_qsl(parts.query, keep_blank_values=True):
        if name not in CLIENT_OPTIONS:
            known = ", ".join(CLIENT_OPTIONS)
            raise UnsupportedError(f"Waystation does not support the URL parameter {name!r}: it has {known}")
        settings[name] = {"true": True, "false": False}.get(value.lower(), value) if name in _FLAGS else value
    return addresses


def _tls_settings(ssl: Any) -> dict[str, Any]:
    """Convert broker_use_ssl to TLS settings. The option names of both RabbitMQ and Redis are accepted."""
    settings: dict[str, Any] = {"tls": True} if ssl else {}
    for name, value in ssl.items() if isinstance(ssl, Mapping) else ():
        if file := _SSL_OPTIONS.get(name.removeprefix("ssl_")):
            settings[file] = value
        elif not (name.endswith("cert_reqs") and value):
            remedy = "the node's certificate is always verified, so give ca_certs for a private authority"
            raise UnsupportedError(f"Waystation does not support {name}={value!r} in broker_use_ssl: {remedy}")
    return settings
