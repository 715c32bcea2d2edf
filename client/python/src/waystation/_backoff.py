import random

_FIRST = 0.01
_JITTER = 0.3

BACKOFF_LIMIT = 2.0
# The longest delay before a reconnect. It is short because a node restarts in less than a second.
RECONNECT_LIMIT = 0.4


def backoff(failures: int, at_least: float = 0.0, limit: float = BACKOFF_LIMIT) -> float:
    """Return the seconds to wait after consecutive failures. `at_least` is the delay that the node asked for."""
    chance = random.SystemRandom().random()  # avoids the global generator, which the program may have seeded
    delay = min(_FIRST * 2.0 ** min(max(failures - 1, 0), 30) * (1 + _JITTER * (2 * chance - 1)), limit)
    return delay if delay >= at_least else at_least * (1 + _JITTER * chance)
