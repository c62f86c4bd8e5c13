"""An edge's bandwidth limit as its owner writes it, and the sizes and times that follow from it."""

from __future__ import annotations

import dataclasses
import decimal
import pathlib
import re
from typing import Final

NONE: Final = "none"
PATTERN: Final = r"^([0-9]{1,9}(?:\.[0-9]{1,6})?) ?([kKMG])(?:bit|bit/s|bps)?$"
"""A bare `2M` counts bits, as in Kubernetes' bandwidth annotations."""
_UNITS: Final = {"k": 10**3, "K": 10**3, "M": 10**6, "G": 10**9}

LOWEST_BITS_PER_SECOND: Final = 100_000
"""Below this, several trainings could not finish their TLS handshakes in the time that a hub allows."""
HIGHEST_BITS_PER_SECOND: Final = 10 * 10**9

UPLOAD, DOWNLOAD = "upload", "download"
"""The keys of an edge's ConfigMap, and the names of the files that the agent reads."""
DIRECTORY: Final = "bandwidth"


class InvalidRate(ValueError):
    """The text says what a rate looks like."""


def parse(text: str) -> int:
    """Return the bits per second of a rate such as `2Mbit`, or 0 for `none`. Raises: InvalidRate."""
    if text == NONE:
        return 0
    if not (match := re.fullmatch(PATTERN, text)):
        raise InvalidRate(f'"{text[:80]}" is not a rate in bits per second; write 500kbit, 2Mbit or {NONE}')
    bits_per_second = int(decimal.Decimal(match[1]) * _UNITS[match[2]])
    if not LOWEST_BITS_PER_SECOND <= bits_per_second <= HIGHEST_BITS_PER_SECOND:
        raise InvalidRate(f'"{text}" is out of range; choose a rate from 100kbit to 10Gbit, or {NONE}')
    return bits_per_second


def describe(bits_per_second: int) -> str:
    return f"{bits_per_second / 10**6:g} Mbit/s" if bits_per_second else "unlimited"


@dataclasses.dataclass(frozen=True, slots=True)
class Limit:
    """The bits per second that an edge may use on the wire in each direction; 0 for any."""

    upload: int = 0
    download: int = 0

    def __bool__(self) -> bool:
        return bool(self.upload or self.download)

    def __str__(self) -> str:
        return f"upload {describe(self.upload)}, download {describe(self.download)}"


def read(directory: pathlib.Path) -> Limit:
    """Return the limit in a directory with one file for each limited direction.

    Raises:
        InvalidRate: A file has no valid rate. The edge must not run without the limit that was meant.
        OSError: A file exists but cannot be read.
    """

    def read_rate(path: pathlib.Path) -> int:
        try:
            return parse(path.read_text(errors="replace").strip() or NONE)
        except FileNotFoundError:
            return 0
        except InvalidRate as error:
            raise InvalidRate(f"the bandwidth limit in {path}: {error}") from error

    return Limit(read_rate(directory / UPLOAD), read_rate(directory / DOWNLOAD))
