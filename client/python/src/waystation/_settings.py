"""The settings for addresses, key, TLS and namespace. They come from arguments or from environment variables."""

from __future__ import annotations

import ipaddress
import logging
import os
import re
import ssl
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from ._errors import (
    InvalidArgumentError,
    KeyReplacedError,
    UnauthenticatedError,
    WaystationError,
    check_type,
    wrong_type,
)
from ._files import read_lines, tls_context
from ._tokens import Tokens, check_successor

log = logging.getLogger("waystation")

StrPath = str | os.PathLike[str]

_DEFAULT_PORT = 7401
_ADDRESS = re.compile(r"(?:(https?)://)?(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9_.-]+)(?::([0-9]{1,5}))?/?")
_KEY_REREAD_INTERVAL = 1.0


@dataclass(frozen=True)
class TLS:
    """PEM files for TLS. They are read again when they change, so a renewal needs no restart.

    `ca` replaces the system's trusted authorities. `cert` and `key` are a client certificate and its private key.
    """

    ca: StrPath | None = None
    cert: StrPath | None = None
    key: StrPath | None = None

    def __post_init__(self) -> None:
        for name, path in vars(self).items():
            check_type(name, path or "", str | bytes | os.PathLike, "a file's path")


class Settings:
    """How to reach a cluster. The constructor raises InvalidArgumentError for a setting that cannot work."""

    def __init__(
        self,
        address: str | Sequence[str] | None = None,
        *,
        key: str | None = None,
        key_file: StrPath | None = None,
        token: Callable[[], str] | None = None,
        namespace: str | None = None,
        tls: bool | TLS | ssl.SSLContext | None = None,
    ) -> None:
        check_type("key", key or "", str, "a str")
        check_type("key_file", key_file or "", str | bytes | os.PathLike, "a file's path")
        check_type("namespace", namespace or "", str, "a str")
        if address is None:
            address = os.environ.get("WAYSTATION_ADDR") or "127.0.0.1"
        self.addresses, https = _parse_addresses(address)

        self.namespace = os.environ.get("WAYSTATION_NAMESPACE", "") if namespace is None else namespace
        if self.namespace and not re.fullmatch(r"[a-z0-9][a-z0-9._-]*", self.namespace):
            remedy = "use lower-case letters, digits, '-', '_' or '.', and begin with a letter or digit"
            raise InvalidArgumentError(f"{self.namespace!r} is not valid: {remedy}", field="namespace")

        if token is not None and (key or key_file):
            raise InvalidArgumentError("both a key and a function for tokens are set: remove one", field="token")
        self.tokens = None if token is None else Tokens(token, _check_key)
        if self.tokens:
            key = self.tokens.current
        elif key is None and key_file is None:
            key, key_file = os.environ.get("WAYSTATION_KEY"), os.environ.get("WAYSTATION_KEY_FILE")
        if key and key_file:
            raise InvalidArgumentError("both a key and a key file are set: remove one", field="key")
        self._key_file, self._key_read_at = key_file, time.monotonic()
        self._rereads_key = os.path.isfile(os.path.expanduser(key_file or ""))  # not a pipe
        self._kept: set[str] = set()  # "key" or "TLS configuration", while its files are unusable
        self._key = _read_key(key_file) if key_file else _check_key(key) if key else ""

        self._tls = _tls_from_environment() if tls is None else tls_files_from_environment() if tls is True else tls
        if https and self._tls is False:
            raise InvalidArgumentError("an address begins with https://, and TLS is turned off", field="tls")
        if not isinstance(self._tls, bool | TLS | ssl.SSLContext | None):
            raise InvalidArgumentError("use True, False, TLS(ca=...) or an ssl.SSLContext", field="tls")
        self._tls = self._tls or https or self._tls
        self._context: ssl.SSLContext | None = None
        self._context_version: list[int] = []
        if self._tls:
            self.tls_for(self.addresses[0])

    def headers(self) -> dict[str, str]:
        """Return the headers that every request must carry."""
        if time.monotonic() - self._key_read_at > _KEY_REREAD_INTERVAL:
            self.reread_key()
        key = self.tokens.current if self.tokens else self._key
        headers = {"Authorization": "Bearer " + key} if key else {}
        if key.startswith("e") and (self.tokens or self._key_file):  # a token: a refusal may pass with the next one
            headers["Waystation-Token-Renews"] = "true"
        if self.namespace:
            headers["Waystation-Namespace"] = self.namespace
        return headers

    def reread_key(self) -> None:
        """Read the key file now, if there is one. If it is unusable, the previous key stays in use."""
        if self._key_file and self._rereads_key:
            self._key_read_at = time.monotonic()
            try:
                self._key = check_successor(self._key, _read_key(self._key_file))
                self._kept.discard("key")
            except InvalidArgumentError as error:
                self._keep("key", error)

    def reconsider(self, error: WaystationError, sent: Mapping[str, str]) -> WaystationError:
        """Return the error to act on, for a node's answer to a request that had the headers `sent`.

        The refusal of a secret is final only if the key file, read again now, still has that secret.
        """
        if not self._key_file or not isinstance(error, UnauthenticatedError):
            return error
        self.reread_key()
        if self.headers()["Authorization"] == sent["Authorization"]:
            return error
        return KeyReplacedError(f"the key file has changed, and its previous key is refused: {error.message}")

    def tls_files(self) -> TLS | None:
        """Return the paths of the TLS certificates and key, or None if the application passed its own SSL context."""
        if isinstance(self._tls, ssl.SSLContext):
            return None
        return self._tls if isinstance(self._tls, TLS) else TLS()

    def tls_for(self, address: str) -> ssl.SSLContext | None:
        """Return a connection's TLS context, or None. By default, TLS is used to send an API key to another host."""
        if isinstance(self._tls, ssl.SSLContext):
            return self._tls
        if self._tls is False or (self._tls is None and (not self._key or is_loopback(address))):
            return None
        files = self._tls if isinstance(self._tls, TLS) else TLS()
        try:
            version = [os.stat(path).st_mtime_ns for path in (files.ca, files.cert, files.key) if path]
            if self._context is None or version != self._context_version:
                self._context, self._context_version = _load_tls(files), version
            self._kept.discard("TLS configuration")
        except OSError as error:
            if self._context is None:
                raise InvalidArgumentError(f"load {files}: {error}", field="tls") from None
            self._keep("TLS configuration", error)
        return self._context

    def _keep(self, what: str, error: Exception) -> None:
        """Warn once of unusable files. They may be in the middle of an update, so the client continues."""
        if what not in self._kept:
            self._kept.add(what)
            log.warning("a file cannot be used, so the previous %s stays in use: %s", what, error)


def split_address(address: str) -> tuple[str, int]:
    host, _, port = address.rpartition(":")
    return host.strip("[]"), int(port)


def is_loopback(address: str) -> bool:
    host = split_address(address)[0]
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host.lower() == "localhost"


def is_address(text: str) -> bool:
    """Report whether `text` has the form host:port."""
    match = _ADDRESS.fullmatch(text)
    return bool(match and text == f"{match[2]}:{match[3]}" and 0 < int(match[3]) < 65536)


def _parse_addresses(given: str | Sequence[str]) -> tuple[list[str], bool]:
    """Return the addresses as host:port, and whether one of them asks for TLS."""
    addresses, https = [], False
    try:
        joined = given if isinstance(given, str) else ",".join(given)
    except TypeError:
        raise wrong_type("address", given, "a str, or a list of them") from None
    for text in joined.split(","):
        match = _ADDRESS.fullmatch(text.strip())
        port = match and (match[3] or (443 if match[1] == "https" else _DEFAULT_PORT))
        if not match or not is_address(f"{match[2]}:{port}"):
            shown = text.rpartition("@")[2]  # hide the text before an @, because it may be a key
            raise InvalidArgumentError(f"{shown!r} is not valid: write host:port, as 127.0.0.1:7401", field="address")
        addresses.append(f"{match[2]}:{port}")
        https |= match[1] == "https"
    return list(dict.fromkeys(addresses)), https


def _check_key(key: str) -> str:
    """Reject a key that could inject an HTTP header. All other checks of the key are left to the node."""
    if not re.fullmatch(r"[!-~]+", key.strip()):
        raise InvalidArgumentError("this is not a key: give the secret that `key create` printed", field="key")
    return key.strip()


def _read_key(path: StrPath) -> str:
    try:
        lines = read_lines(path)
    except OSError as error:
        # The message omits the path: the user may have passed the secret key itself as the file name.
        raise InvalidArgumentError(f"read the key's file: {error.strerror}", field="key_file") from None
    if len(lines) != 1:
        raise InvalidArgumentError(f"has {len(lines)} lines with text: it must have one key", field="key_file")
    return _check_key(lines[0])


def _tls_from_environment() -> bool | TLS | None:
    switch = os.environ.get("WAYSTATION_TLS", "").lower()
    if switch in ("0", "f", "false"):
        return False
    if switch not in ("", "1", "t", "true"):
        raise InvalidArgumentError(f"WAYSTATION_TLS is {switch!r}: write true or false", field="tls")
    files = tls_files_from_environment()
    return files if switch or files != TLS() else None


def tls_files_from_environment() -> TLS:
    paths = [os.environ.get("WAYSTATION_TLS_" + name, "") for name in ("CA", "CLIENT_CERT", "CLIENT_KEY")]
    return TLS(*(os.path.expanduser(path) or None for path in paths))


def _load_tls(files: TLS) -> ssl.SSLContext:
    if bool(files.cert) != bool(files.key):
        raise InvalidArgumentError("a client certificate needs both its file and that of its key", field="tls")
    return tls_context(files.ca, files.cert, files.key)
