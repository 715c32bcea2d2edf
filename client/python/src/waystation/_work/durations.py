"""Checks the durations that workers and their packets take."""

from .._duration import to_seconds
from .._errors import InvalidArgumentError

MAX_LEASE = 43_200


def check_seconds(name: str, value: object, least: float, most: float) -> float:
    """Return a duration in seconds, if it is within the limits."""
    if not isinstance(seconds := to_seconds(value), int | float) or not least <= seconds <= most:
        raise InvalidArgumentError(f"{value!r} is not between {least:g} and {most:g} seconds", field=name)
    return seconds
