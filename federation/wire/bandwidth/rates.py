"""An edge's bandwidth limit as its owner writes it, and the sizes and times that follow from it."""

from __future__ import annotations

import dataclasses
import decimal
import math
import pathlib
import re
from collections.abc import Sequence
from typing import Any, Final

from federation.wire import limits
from federation.wire.network import keepalive

NONE: Final = "none"
_PATTERN: Final = r"([0-9]{1,9}(?:\.[0-9]{1,6})?) ?([kKMG]|[mg](?=[bB]it))(?:[bB]it|[bB]it/s|bps|b/s)?"
"""A bare `2M` counts bits, as in Kubernetes' bandwidth annotations. `2mbps` is refused, because tc reads it
as bytes.
"""
_UNITS: Final = {"K": 10**3, "M": 10**6, "G": 10**9}
_FRACTION: Final = r"(\.[0-9]{1,6})?"
SCHEMA_PATTERN: Final = (
    rf"^({NONE}|([1-9][0-9]{{2,6}} ?[kK]|([1-9][0-9]{{0,3}}{_FRACTION}|0\.[1-9][0-9]{{0,5}}) ?M"
    rf"|(10|[1-9]{_FRACTION}|0\.[1-9][0-9]{{0,5}}) ?G)(bit|bit/s|bps)?)$"
)
"""For Helm, which can check only a pattern. Each match is within the range."""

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
    if not (match := re.fullmatch(_PATTERN, text)):
        raise InvalidRate(f'"{text[:80]}" is not a rate in bits per second; write 500kbit, 2Mbit or {NONE}')
    bits_per_second = int(decimal.Decimal(match[1]) * _UNITS[match[2].upper()])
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

    @property
    def lowest(self) -> int:
        return min(filter(None, (self.upload, self.download)), default=0)

    def of(self, direction: str) -> int:
        return self.upload if direction == UPLOAD else self.download

    def __str__(self) -> str:
        return f"upload {describe(self.upload)}, download {describe(self.download)}"


def read(directory: pathlib.Path) -> Limit:
    """Return the limit in a directory with one file for each limited direction.

    Raises:
        InvalidRate: A file has no valid rate, or a misspelled name. The edge must not run without the limit
            that was meant.
        OSError: A file exists but cannot be read.
    """

    def read_rate(path: pathlib.Path) -> int:
        try:
            return parse(path.read_text(errors="replace").strip() or NONE)
        except FileNotFoundError:
            return 0
        except InvalidRate as error:
            raise InvalidRate(f"the bandwidth limit in {path}: {error}") from error

    names = {path.name for path in directory.iterdir()} if directory.is_dir() else set()
    # Hidden entries belong to the kubelet, and one such as `upload~` is an editor's backup.
    known_prefixes = (".", *names.intersection((UPLOAD, DOWNLOAD)))
    if unknown := sorted(name for name in names if not name.startswith(known_prefixes)):
        raise InvalidRate(
            f'{directory} has the unknown key "{unknown[0]}"; rename it to {UPLOAD} or {DOWNLOAD}'
        )
    return Limit(read_rate(directory / UPLOAD), read_rate(directory / DOWNLOAD))


USED_SHARE: Final = 0.97
"""The rest of a limit is for the acknowledgements of the other direction, and for the agent's session."""
REACHED_DOWNLOAD_SHARE: Final = 0.7
"""Advice assumes that a download reaches this share of its limit. A download is limited by reading it slowly,
which on a link with a round trip of 600 ms gives 72 to 81 %. Below this share, the link itself is too slow.
"""
PACKET_BYTES, HEADER_BYTES = 1400, 80
"""What one packet carries, and its headers of TCP, IPv6 and Ethernet."""
MOST_TRANSFERS: Final = 12
"""Timeouts allow for this many transfers at once: the ten trainings of an EdgeCluster, an app, packages."""


def wire_seconds(payload_bytes: int, bits_per_second: int) -> float:
    """Return how long these bytes occupy a limited direction, with their headers; 0 without a limit."""
    if not bits_per_second:
        return 0.0
    wire_bytes = payload_bytes + HEADER_BYTES * math.ceil(payload_bytes / PACKET_BYTES)
    return 8 * wire_bytes / (USED_SHARE * bits_per_second)


def allow_seconds(upload_seconds: float, download_seconds: float) -> float:
    """Return how long to allow for transfers that take this long at exactly their limits."""
    return upload_seconds + download_seconds / REACHED_DOWNLOAD_SHARE


def bytes_in(seconds: float, bits_per_second: int) -> int:
    return int(seconds * bits_per_second / 8)


def longest_wait_seconds(payload_bytes: int, bits_per_second: int) -> float:
    """Return how long these bytes may take while all other transfers of the edge compete with them."""
    return MOST_TRANSFERS * wire_seconds(payload_bytes, bits_per_second)


def chunk_bytes(limit: Limit) -> int:
    """Return the longest chunk for a limited edge, or 0 for any.

    A ping, a confirmation or a cancellation waits behind the chunks that are under way.
    """
    return limits.chunk_bytes(max(1, bytes_in(0.25, limit.lowest))) if limit else 0


def adapt_options(options: Sequence[tuple[str, Any]], limit: Limit) -> tuple[tuple[str, Any], ...]:
    """Return the options of a gRPC channel to the hub, adapted to a limit."""
    if not limit:
        return tuple(options)
    # The hub may send whole chunks, which a ping may have to wait for. Meanwhile, the relay notices a
    # dead link through TCP's own keepalive.
    backlog_seconds = longest_wait_seconds(limits.CHUNK_BYTES, limit.lowest)
    adapted: dict[str, Any] = {**dict(options), **dict(keepalive.options(20, 10 + backlog_seconds))}
    if limit.download:
        # What the hub may send ahead waits in its buffers, and so would its pings, which have only 10 s.
        window_bytes = min(max(bytes_in(0.5, limit.download), 16 * 1024), 8 * 1024**2)
        adapted |= {"grpc.http2.bdp_probe": 0, "grpc.http2.lookahead_bytes": window_bytes}
    return tuple(adapted.items())
