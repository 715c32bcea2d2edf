"""CRC-32C, which the standard library lacks.

A loop over the bytes is slow in Python. So the content is read as one integer, which is halved repeatedly: its first
half is shifted and XORed into the second. Each such fold adds a multiple of the polynomial, so it keeps the CRC.
"""

import functools
from collections.abc import Iterable

_POLYNOMIAL = 0x1_1EDC_6F41
_REFLECTED = 0x82F6_3B78
_ONES = 0xFFFF_FFFF
_SMALLEST_FOLD = 8  # a fold at this level shortens the value to 2**8 + 32 bits


def crc32c(data: bytes) -> int:
    if len(data) < 4:
        return _by_table(data, _ONES) ^ _ONES
    return _remainder(int.from_bytes(data, "little") ^ _ONES, len(data)) ^ _ONES


def all_match(contents: Iterable[tuple[bytes, int]]) -> bool:
    """Check many small contents against their CRCs together. That is ten times as fast as separate checks.

    A content with its CRC appended is a multiple of the polynomial, and so is a sum of such values. So only the sum is
    checked. Each value is shifted one bit further than the previous value, so that equal errors in two contents do not
    cancel each other.
    """
    total, starts, from_bytes = 0, 0, int.from_bytes
    for content, crc in contents:
        total = (total << 1) ^ from_bytes(content + (crc ^ _ONES).to_bytes(4, "little"), "little")
        starts = (starts << 1) ^ _ONES
    total ^= starts
    return _remainder(total, (total.bit_length() + 7) // 8) == 0


def _remainder(number: int, size: int) -> int:
    """Return the CRC of `size` bytes, without the inversions at its start and end."""
    bits = 8 * size
    for level in range(max(bits - 33, 0).bit_length() - 1, _SMALLEST_FOLD - 1, -1):
        kept = (1 << level) + 32
        folded = bits - kept
        head, product = number & ((1 << folded) - 1), 0
        for shift in _shifts(level):
            product ^= head << shift
        number, bits = (number >> folded) ^ (product << (kept - folded - 32)), kept
    return _by_table(number.to_bytes(bits // 8, "little"), 0)


def _by_table(data: bytes, crc: int) -> int:
    table = _table()
    for byte in data:
        crc = table[(crc ^ byte) & 0xFF] ^ (crc >> 8)
    return crc


@functools.cache
def _shifts(level: int) -> list[int]:
    """Return the shifts that multiply by x ** (2**level + 32), modulo the polynomial, in reflected bit order."""
    power = 0b10
    for _ in range(level):
        power = _reduce(int("0".join(f"{power:b}"), 2))  # squaring in GF(2) inserts a 0 between the bits
    power = _reduce(power << 32)
    return [32 - degree for degree in range(32) if power >> degree & 1]


def _reduce(number: int) -> int:
    while (excess := number.bit_length() - 33) >= 0:
        number ^= _POLYNOMIAL << excess
    return number


@functools.cache
def _table() -> list[int]:
    table = list(range(256))
    for _ in range(8):
        table = [(entry >> 1) ^ (_REFLECTED if entry & 1 else 0) for entry in table]
    return table
