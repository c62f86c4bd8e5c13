"""Describes the files in a script's directory, and compares them with an earlier description."""

from __future__ import annotations

import contextlib
import dataclasses
import fcntl
import json
import os
import pathlib
import stat
import time
from collections.abc import Mapping
from typing import Final, NamedTuple

from edge_agent.client.state.directory_sync import Stamp
from federation.wire.encoding import digests


class Entry(NamedTuple):
    """One version of a file, a directory or a link.

    Attributes:
        content: The target of a link, or the digest of a file that has a copy; otherwise empty.
    """

    mode: int
    size_bytes: int = 0
    modified_ns: int = 0
    content: str = ""

    @property
    def is_file(self) -> bool:
        return stat.S_ISREG(self.mode)

    @property
    def is_directory(self) -> bool:
        return stat.S_ISDIR(self.mode)


REMOVED: Final = Entry(0)
OPEN_LOG: Final = Entry(1)
"""Stands for a file that the script has open only for writing, which is usually a log.

Any content matches this entry, because buffered lines may reach the file as late as the process's exit.
"""

Listing = dict[str, Entry]
"""Entries by their path relative to the directory. When sorted, a directory precedes its entries."""


def dump(listing: Listing) -> str:
    return json.dumps(listing, sort_keys=True)  # unlike pydantic, it takes names that are not UTF-8


def parse(text: str) -> Listing:
    """Return the listing that `dump` has serialized. Raises: ValueError, TypeError."""
    return {name: Entry(*fields) for name, fields in json.loads(text).items()}


def compute_digest(path: pathlib.Path) -> str:
    hasher = digests.start()
    with path.open("rb") as file:
        while block := file.read(2**20):
            hasher.update(block)
    return hasher.hexdigest()


@dataclasses.dataclass
class Handles:
    """The descriptors that this process has on one file."""

    write_only: list[int] = dataclasses.field(default_factory=list)
    can_read: bool = False
    can_update: bool = False
    """Whether one of them both reads and writes, as that of a database or a memory map does."""


class Directory:
    """What a directory contained at the last call of `scan`. All methods may raise OSError."""

    def __init__(self, path: pathlib.Path) -> None:
        self.path = path
        self.entries: Listing = {}
        """The listing, whose files have no digests. `read_digest` computes those on demand."""
        self.handles: dict[str, Handles] = {}
        self.hard_linked: set[str] = set()
        """The files with more than one hard link. Restoring such a file would break that link."""
        self._stamps: dict[str, Stamp] = {}
        self._digests: dict[str, str] = {}
        self._scanned_ns = 0

    def scan(self) -> None:
        """List the directory again. Pipes, sockets and `__pycache__` are not state, so they are omitted."""
        scanned_ns, statuses = time.time_ns(), _list_statuses(self.path)
        self.entries = {}
        for name, status in statuses.items():
            with contextlib.suppress(FileNotFoundError):
                self.entries[name] = self._describe(name, status)
        self.hard_linked = {
            name for name, status in statuses.items() if stat.S_ISREG(status.st_mode) and status.st_nlink > 1
        }
        self.handles = _find_handles(statuses)
        stamps = {name: Stamp.of_status(status) for name, status in statuses.items()}
        self._digests = {
            name: digest
            for name, digest in self._digests.items()
            if stamps.get(name) == self._stamps[name]
            and not stamps[name].may_hide_change(self._scanned_ns)
            and name not in self.handles  # a write through a memory map may leave the times as they are
        }
        self._stamps, self._scanned_ns = stamps, scanned_ns

    def read_digest(self, name: str) -> str:
        if name not in self._digests:
            self._digests[name] = compute_digest(self.path / name)
        return self._digests[name]

    def has(self, name: str, expected: Entry) -> bool:
        """Return whether the entry with this name is the expected version.

        Permissions are ignored, because the kubelet changes them when it mounts a volume.
        """
        present = self.entries.get(name, REMOVED)
        if expected == OPEN_LOG:
            return present.is_file or present == REMOVED
        if not is_alike(present, expected):
            return False
        return not expected.is_file or self._has_content(name, expected)

    def list_other_files(self, expected: Listing) -> list[str]:
        """Return the files that were added, removed or given different content, regardless of their times.

        Open logs are ignored. If an expected file has no digest, only its size is compared.
        """
        differing = []
        for name in self.entries.keys() | expected.keys():
            present, earlier = self.entries.get(name, REMOVED), expected.get(name, REMOVED)
            is_alike = present.is_file and earlier.is_file and present.size_bytes == earlier.size_bytes
            counts = (present.is_file or earlier.is_file) and not self.is_open_log(name)
            if counts and not (is_alike and self._has_content(name, earlier)):
                differing.append(name)
        return sorted(differing)

    def is_open_log(self, name: str) -> bool:
        handles = self.handles.get(name, Handles())
        return bool(handles.write_only) and not handles.can_read

    def _has_content(self, name: str, expected: Entry) -> bool:
        try:
            return not expected.content or self.read_digest(name) == expected.content
        except FileNotFoundError:  # a thread of the script has removed it since the scan
            return False

    def list_differences(self, expected: Listing) -> list[str]:
        names = self.entries.keys() | expected.keys()
        return sorted(name for name in names if not self.has(name, expected.get(name, REMOVED)))

    def _describe(self, name: str, status: os.stat_result) -> Entry:
        if stat.S_ISLNK(status.st_mode):  # its time is ignored, because links to the data are re-created
            return Entry(status.st_mode, content=os.readlink(self.path / name))  # noqa: PTH115
        return describe(status)


def describe(status: os.stat_result) -> Entry:
    """Return the entry of a file or a directory, without a digest."""
    return Entry(status.st_mode, status.st_size if stat.S_ISREG(status.st_mode) else 0, status.st_mtime_ns)


def is_alike(present: Entry, expected: Entry) -> bool:
    """Whether two versions have the same type, size, time and link target. No file is read."""
    return (
        stat.S_IFMT(present.mode) == stat.S_IFMT(expected.mode)
        and (present.size_bytes, present.modified_ns) == (expected.size_bytes, expected.modified_ns)
        and (expected.is_file or present.content == expected.content)
    )


def _list_statuses(directory: pathlib.Path) -> dict[str, os.stat_result]:
    statuses, waiting = {}, [(str(directory), "")]
    while waiting:
        folder, prefix = waiting.pop()
        with contextlib.suppress(FileNotFoundError), os.scandir(folder) as children:
            for child in children:
                with contextlib.suppress(FileNotFoundError):  # a thread of the script has removed it
                    is_folder = child.is_dir(follow_symlinks=False) and child.name != "__pycache__"
                    if is_folder or child.is_symlink() or child.is_file():
                        statuses[prefix + child.name] = child.stat(follow_symlinks=False)
                    if is_folder:
                        waiting.append((child.path, f"{prefix}{child.name}/"))
    return statuses


def _find_handles(statuses: Mapping[str, os.stat_result]) -> dict[str, Handles]:
    by_inode: dict[tuple[int, int], Handles] = {}
    for descriptor in map(int, os.listdir("/dev/fd")):  # noqa: PTH208
        with contextlib.suppress(OSError):  # it was closed meanwhile
            status, access = os.fstat(descriptor), fcntl.fcntl(descriptor, fcntl.F_GETFL) & os.O_ACCMODE
            if stat.S_ISREG(status.st_mode):
                handles = by_inode.setdefault((status.st_dev, status.st_ino), Handles())
                handles.can_read |= access != os.O_WRONLY
                handles.can_update |= access == os.O_RDWR
                if access == os.O_WRONLY:
                    handles.write_only.append(descriptor)
    inodes = {name: (status.st_dev, status.st_ino) for name, status in statuses.items()}
    return {name: by_inode[inode] for name, inode in inodes.items() if inode in by_inode}
