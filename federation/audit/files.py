"""The audit log's files in the gate's state directory.

audit/000000000001.jsonl   lines; a file is named after the number of its first line
audit/key.pub              the public key, as PEM
audit/head.json            the last line that is known to be on the disk
audit.key                  the private key; it is outside, so that owners can hand out the directory
audit.key.next             its successor, only while it is being replaced
"""

from __future__ import annotations

import dataclasses
import fcntl
import json
import os
import pathlib
import re
from collections.abc import Iterable, Iterator, Sequence

from federation.audit import events
from federation.system import strict_paths

DIRECTORY = "audit"
PRIVATE_KEY = "audit.key"
NEXT_KEY = "audit.key.next"
PUBLIC_KEY = "key.pub"
HEAD = "head.json"
HEAD_BYTES = 256
SEGMENT = re.compile(r"[0-9]{12}\.jsonl")
_SEQUENCE = re.compile(rb'"sequence":([0-9]{1,16})[,}]')  # inside a text, the quotes would be escaped


@dataclasses.dataclass(frozen=True, slots=True)
class Head:
    """What a status publishes: the last line's number, its fingerprint (sha256:HEX) and the key (PEM)."""

    sequence: int
    digest: str
    public_key: str

    @property
    def position(self) -> events.Position:
        return events.Position(self.sequence, self.digest.removeprefix("sha256:"))


def head(state_directory: pathlib.Path) -> Head | None:
    """Return None if the log has no line yet. Raises: OSError."""
    return head_in(state_directory / DIRECTORY)


def head_in(directory: pathlib.Path) -> Head | None:
    """As `head`, for the directory with the lines."""
    try:
        with (directory / HEAD).open("rb") as head_file:
            fcntl.flock(head_file, fcntl.LOCK_SH)
            position = parse_head(head_file.read(HEAD_BYTES))
        public_key = (directory / PUBLIC_KEY).read_text("ascii", errors="replace")
    except FileNotFoundError:
        return None
    return (
        Head(position.sequence, f"sha256:{position.fingerprint}", public_key) if position.sequence else None
    )


def parse_head(content: bytes) -> events.Position:
    """Return the position before the first line if the content is empty or damaged."""
    try:
        fields = json.loads(content)
        fingerprint = bytes.fromhex(fields["fingerprint"]).hex()
        return events.Position(int(fields["sequence"]), fingerprint, int(fields["kept_from"]))
    except (ValueError, LookupError, TypeError, OverflowError):
        return events.Position()


def format_head(position: events.Position) -> bytes:
    """The length is fixed, so that overwriting the file needs no free space."""
    return json.dumps(dataclasses.asdict(position)).encode().ljust(HEAD_BYTES - 1) + b"\n"


def segments(directory: pathlib.Path) -> list[pathlib.Path]:
    """Return the files with lines, oldest first. Raises: OSError."""
    return [directory / name for name in sorted(os.listdir(directory)) if SEGMENT.fullmatch(name)]  # noqa: PTH208


def segment_name(first_sequence: int) -> str:
    return f"{first_sequence:012d}.jsonl"


def lines(paths: Iterable[pathlib.Path]) -> Iterator[bytes]:
    """Yield the files' lines with their line breaks. An overlong line comes in parts. Raises: OSError."""
    for path in paths:  # one at a time, because a log can have more files than a process may open
        with path.open(encoding="utf-8-sig", errors="surrogateescape") as text:
            while line := text.readline(events.MAXIMUM_LINE_BYTES):
                if line.strip():
                    yield line.encode(errors="surrogateescape")


def lines_after(paths: Sequence[pathlib.Path], sequence: int) -> Iterator[bytes]:
    """As `lines`, without those up to this number. It skips them unchecked, and older files unread."""
    start = max(
        (at for at, path in enumerate(paths) if SEGMENT.fullmatch(path.name) and int(path.stem) <= sequence),
        default=0,
    )
    has_begun = not sequence
    for line in lines(paths[start:]):
        number = _SEQUENCE.search(line)
        if has_begun if number is None else int(number[1]) > sequence:
            has_begun = True
            yield line


class Tail:
    """Follows a growing log. sequence: the number of the last line that the caller has."""

    def __init__(self, directory: pathlib.Path, sequence: int) -> None:
        self._directory = directory
        self.sequence = sequence
        self._end: tuple[pathlib.Path, int] | None = None

    def read(self) -> Iterator[tuple[events.Entry, bytes]]:
        """Yield the complete lines that are new. Raises: OSError."""
        paths = segments(self._directory) if strict_paths.is_dir(self._directory) else []
        if not paths or (end := (paths[-1], paths[-1].stat().st_size)) == self._end:
            return
        for line in lines_after(paths, self.sequence):
            if line.endswith(b"\n") and (entry := events.from_line(line)):
                yield entry, line
                self.sequence = entry.position.sequence
        self._end = end
