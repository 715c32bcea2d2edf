"""Gets tokens from the application's function, without blocking the IO thread."""

from __future__ import annotations

import asyncio
import logging
import os
import re
import threading
import time
from collections.abc import Callable

from ._errors import InvalidArgumentError

log = logging.getLogger("waystation")

_INTERVAL = 1.0  # for which a result is used
_MAX_PAUSE = 30.0  # up to which the interval doubles while the function fails
_PATIENCE = 1.0  # for which requests wait for a new token; the old one may still be valid while its issuer is down
_TIMEOUT = 30.0  # after which a call that hangs is abandoned


def check_successor(old: str, new: str) -> str:
    """Return the text that replaces a token. Refuse what is neither token nor key, such as a script's error."""
    if old.startswith("e") and not re.fullmatch(r"wsk_.+|e[^.]*\.[^.]*\.[^.]*", new):
        raise InvalidArgumentError("this is not a token, which has three parts with dots between them", field="token")
    return new


class Tokens:
    """Caches the result of a function. The constructor calls it once, and raises what it raises."""

    def __init__(self, function: Callable[[], str], check: Callable[[str], str]) -> None:
        if not callable(function):
            raise InvalidArgumentError("must be a function: pass a fixed token as key", field="token")
        self._function, self._check = function, check
        self.current = self._fetch()
        self._next_at = time.monotonic() + _INTERVAL
        self._call: tuple[int, float] | None = None  # the process and the start of the running call
        self._failing = False
        self._pause = _INTERVAL

    async def refresh(self) -> None:
        """Renew `current` if that is due. A failure is logged, and the old token stays in use."""
        now, call = time.monotonic(), self._call
        if call and (call[0] != os.getpid() or now > call[1] + _TIMEOUT):
            if call[0] == os.getpid():
                self._fail(f"the function has not returned for {_TIMEOUT:.0f} s")
            self._call = call = None
        if call is None and now >= self._next_at:
            self._call = call = os.getpid(), now
            threading.Thread(target=self._renew, args=(call,), name="waystation-token", daemon=True).start()
        while call and self._call is call and time.monotonic() < call[1] + _PATIENCE:
            await asyncio.sleep(0.002)

    def _fetch(self) -> str:
        token = self._function()
        if not isinstance(token, str):
            raise InvalidArgumentError(f"returned {type(token).__name__}: it must return a str", field="token")
        return self._check(token)

    def _renew(self, call: tuple[int, float]) -> None:
        try:
            token = check_successor(self.current, self._fetch())
            if self._call is call:  # an abandoned call may return an older token
                self.current, self._failing = token, False
        except Exception as error:
            self._fail(repr(error))
        if self._call is call:
            self._pause = min(2 * self._pause, _MAX_PAUSE) if self._failing else _INTERVAL
            self._next_at, self._call = time.monotonic() + self._pause, None

    def _fail(self, cause: str) -> None:
        if not self._failing:
            log.warning("the token cannot be renewed, so the previous one stays in use: %s", cause)
        self._failing = True
