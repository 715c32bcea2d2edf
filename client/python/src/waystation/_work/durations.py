"""Checks the durations that workers and their packets take, in seconds."""

from .._errors import InvalidArgumentError

MAX_LEASE = 43_200


def check_seconds(name: str, value: object, least: float, most: float) -> None:
    if not isinstance(value, int | float) or not least <= value <= most:
        raise InvalidArgumentError(f"{value!r} is not between {least:g} and {most:g} seconds", field=name)
