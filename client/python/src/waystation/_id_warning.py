"""Warns that a packet was dropped because its id was used before."""

from __future__ import annotations

import logging
import math
import time

_log = logging.getLogger("waystation")

_INTERVAL = 60.0


class IdWarning:
    """Logs at most one warning a minute for a client."""

    def __init__(self) -> None:
        self._next_at = -math.inf

    def disable(self) -> None:
        """Never warn, because the sender resends its ids with other content on purpose."""
        self._next_at = math.inf

    def is_due(self) -> bool:
        return time.monotonic() >= self._next_at

    def log(self, repo: str, id: str) -> None:
        if not self.is_due():
            return
        self._next_at = time.monotonic() + _INTERVAL
        _log.warning(
            "a packet of %s was not stored, because its id %r was already used for other content or another kind. "
            "An id counts for the whole repository: give each packet its own, for example by putting the kind into it. "
            "This is logged at most once a minute",
            repo,
            id,
        )
