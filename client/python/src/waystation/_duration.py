"""A duration as programs pass it. Public methods convert it to seconds, which the rest of the package uses."""

from datetime import timedelta
from typing import TypeVar

Duration = float | timedelta

_T = TypeVar("_T")


def to_seconds(value: timedelta | _T) -> float | _T:
    """Convert a timedelta. Any other value stays unchanged, for the caller to check."""
    return value.total_seconds() if isinstance(value, timedelta) else value
