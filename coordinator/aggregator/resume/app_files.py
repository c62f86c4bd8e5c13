"""Saves the files that a ServerApp has written in a snapshot, and restores them.

The working directory is lost with the pod, and rounds before a snapshot do not run again. So a snapshot has
all changes since the strategy's start. A large file has its own segment, which later snapshots share while
the file does not change.
"""

from __future__ import annotations

import contextlib
import dataclasses
import fcntl
import os
import pathlib
import shutil
import stat
from collections.abc import Iterable, Mapping

from coordinator.aggregator.journal import entries, segments
from federation.flower import object_state
from federation.wire.encoding import digests

LARGE_FILE_BYTES = 1024 * 1024
"""Smaller files are copied into each snapshot, which costs less than a sync for each."""

MAXIMUM_FILES = 20_000
"""The most changed files. The snapshot's entry lists them, and is read at once."""

_PIECE_BYTES = 4 * 1024 * 1024


@dataclasses.dataclass(frozen=True, slots=True)
class Version:
    """Identifies the content of a file, without reading it. A directory has only a mode."""

    mode: int
    inode: tuple[int, int] = (0, 0)
    size: int = 0
    modified_ns: int = 0
    changed_ns: int = 0


@dataclasses.dataclass(frozen=True)
class Changes:
    """How the directory differs from the start. Names are relative, and parents come first."""

    versions: Mapping[str, Version]
    removed: tuple[str, ...]

    @property
    def total_bytes(self) -> int:
        return sum(version.size for version in self.versions.values())


class AppFiles:
    """The working directory during one start of a strategy. All methods may raise OSError."""

    def __init__(self, directory: pathlib.Path, store: segments.Segments) -> None:
        self._directory, self._segments = directory, store
        self._at_start = self._list_versions()
        self.first_directories = tuple(
            name for name, version in self._at_start.items() if stat.S_ISDIR(version.mode)
        )
        self._stored: dict[Version, entries.StoredArray] = {}
        """The large files of the journal's latest snapshot or spare."""

    @property
    def stored_segments(self) -> frozenset[int]:
        """The segments that the next snapshot may share with the current one."""
        return frozenset(place.segment for place in self._stored.values())

    def find_changes(self) -> Changes:
        """Compare the directory with the start, or raise Unsafe if a resume could not restore it."""
        versions = self._list_versions()
        changed = {name: version for name, version in versions.items() if self._at_start.get(name) != version}
        if len(changed) > MAXIMUM_FILES:
            raise object_state.Unsafe(f"the ServerApp has written more than {MAXIMUM_FILES} files")
        open_inodes = _list_open_inodes() if changed else set()
        for name, version in changed.items():
            if not name.isprintable():
                raise object_state.Unsafe(f"the file name {name!a} is not printable")
            if stat.S_IFMT(version.mode) not in (stat.S_IFREG, stat.S_IFDIR, stat.S_IFLNK):
                raise object_state.Unsafe(f"{name} is not a regular file")
            if version.inode in open_inodes:  # its writer has a buffer and a position
                raise object_state.Unsafe(f"the ServerApp keeps the file {name} open between rounds")
        return Changes(changed, tuple(sorted(self._at_start.keys() - versions.keys())))

    def list_changed_names(self) -> list[str]:
        """Return the paths that the app has created, changed or removed since the start."""
        versions = self._list_versions()
        names = versions.keys() | self._at_start.keys()
        return [name for name in names if versions.get(name) != self._at_start.get(name)]

    def count_new_bytes(self, changes: Changes) -> int:
        """Return how many bytes `save` would write."""
        return sum(version.size for version in changes.versions.values() if version not in self._stored)

    def save(self, changes: Changes) -> entries.SavedDirectory | None:
        """Copy the changes into segments. The app must not run meanwhile."""
        if not changes.versions and not changes.removed:
            return None
        contents = self._store_contents(changes)
        files = tuple(
            entries.SavedFile(
                name=name,
                mode=version.mode,
                modified_ns=version.modified_ns,
                content=contents.get(version),
                link=str((self._directory / name).readlink()) if stat.S_ISLNK(version.mode) else "",
            )
            for name, version in changes.versions.items()
        )
        return entries.SavedDirectory(
            files=files, removed=changes.removed, first_directories=self.first_directories
        )

    def confirm(self, changes: Changes, saved: entries.SavedDirectory | None) -> None:
        """Note that the journal has the snapshot with this result of `save`."""
        self._stored = {}
        for file in saved.files if saved else ():
            self._remember(changes.versions[file.name], file)

    def forget_stored(self) -> None:
        """The snapshot that `confirm` was called for is deleted, so the next one must copy every file."""
        self._stored = {}

    def list_current_names(self, restored: Iterable[entries.SavedFile]) -> list[str]:
        """Return where restored files are, which is below the new name of a dated directory.

        The smallest come first, because a log is more likely to mix two runs than a checkpoint.
        """
        root = self._directory.resolve()
        by_size = sorted(restored, key=lambda file: file.content.length if file.content else 0)
        return [os.path.relpath((root / file.name).resolve(), root) for file in by_size]

    def count_changed_files(self) -> int:
        """Return how many regular files a snapshot would have now."""
        changed = (
            version for name, version in self._list_versions().items() if self._at_start.get(name) != version
        )
        return sum(stat.S_ISREG(version.mode) for version in changed)

    def restore(self, saved: entries.SavedDirectory) -> list[str]:
        """Repeat the changes of an earlier process. Return its directories that have no counterpart."""
        missing = [name for name in saved.first_directories if name not in self._at_start]
        self._restore_directories(missing, saved.first_directories)
        for name in reversed(saved.removed):
            _remove(self._directory / name)
        for file in saved.files:
            path = self._directory / file.name
            if stat.S_ISDIR(file.mode) and path.is_dir():
                continue
            path.parent.mkdir(parents=True, exist_ok=True)
            if stat.S_ISREG(file.mode):
                self._restore_file(path, file)
                continue
            _remove(path)
            if file.link:
                path.symlink_to(file.link)
            else:
                path.mkdir()
        recreated = [name for name in missing if not self._is_first_directory(name)]
        return [name for name in recreated if any(file.name.startswith(f"{name}/") for file in saved.files)]

    def _is_first_directory(self, name: str) -> bool:
        """Whether a name leads, perhaps through links, to a directory that this process had at its start."""
        path = os.path.relpath((self._directory / name).resolve(), self._directory.resolve())
        return path in self.first_directories

    def _restore_file(self, path: pathlib.Path, file: entries.SavedFile) -> None:
        _remove(path)
        with path.open("wb") as sink:
            if (place := file.content) is not None:
                region = self._segments.find(place.segment, place.offset, place.length)
                for position in range(0, place.length, _PIECE_BYTES):
                    sink.write(region.read(position, min(_PIECE_BYTES, place.length - position)))
                self._segments.release(place.segment)
        path.chmod(stat.S_IMODE(file.mode))
        os.utime(path, ns=(file.modified_ns, file.modified_ns))
        self._remember(_read_version(path), file)

    def _remember(self, version: Version, file: entries.SavedFile) -> None:
        if file.content is not None and version.size >= LARGE_FILE_BYTES:
            self._stored[version] = file.content

    def _restore_directories(self, missing: list[str], earlier: tuple[str, ...]) -> None:
        """Create the directories that only an earlier process has made, because restored variables name them.

        A dated directory has another name in each process. If a parent has one missing directory and one new
        one, the old name becomes a link to the new directory, which then receives the restored files.
        """
        root = self._directory.resolve()
        new = [root / name for name in self.first_directories if name not in earlier]
        old = [root / name for name in missing]
        for path in old:
            if path.exists():
                continue
            siblings = [other for other in old if other.parent == path.parent]
            successors = [other for other in new if other.parent == path.parent.resolve()]
            if len(siblings) == len(successors) == 1:
                path.symlink_to(successors[0].name)
            else:
                path.mkdir()

    def _store_contents(self, changes: Changes) -> dict[Version, entries.StoredArray]:
        names = {
            version: name
            for name, version in changes.versions.items()
            if stat.S_ISREG(version.mode) and version.size and version not in self._stored
        }
        groups = [[version] for version in names if version.size >= LARGE_FILE_BYTES]
        if small := [version for version in names if version.size < LARGE_FILE_BYTES]:
            groups.append(small)
        contents = dict(self._stored)
        with contextlib.ExitStack() as on_error:
            for group in groups:
                regions = self._segments.allocate_apart([version.size for version in group])
                number = regions[0].number
                on_error.callback(self._segments.drop, [number])
                for version, region in zip(group, regions, strict=True):
                    contents[version] = _copy(self._directory / names[version], version, region)
                self._segments.sync([number])
                self._segments.release(number)
            on_error.pop_all()
        return contents

    def _list_versions(self) -> dict[str, Version]:
        versions = {}
        for parent, directories, names in os.walk(self._directory):
            directories[:] = sorted(name for name in directories if name != "__pycache__")
            for name in (*directories, *sorted(names)):
                path = pathlib.Path(parent, name)
                versions[str(path.relative_to(self._directory))] = _read_version(path)
        return versions


def _read_version(path: pathlib.Path) -> Version:
    status = path.lstat()
    if stat.S_ISDIR(status.st_mode):
        return Version(stat.S_IFDIR)
    inode = status.st_dev, status.st_ino
    return Version(status.st_mode, inode, status.st_size, status.st_mtime_ns, status.st_ctime_ns)


def _list_open_inodes() -> set[tuple[int, int]]:
    """Return device and inode of each file that this process has open for writing."""
    inodes = set()
    for entry in pathlib.Path("/dev/fd").iterdir():
        descriptor = int(entry.name)
        with contextlib.suppress(OSError):  # it was closed meanwhile
            if fcntl.fcntl(descriptor, fcntl.F_GETFL) & os.O_ACCMODE != os.O_RDONLY:
                status = os.fstat(descriptor)
                inodes.add((status.st_dev, status.st_ino))
    return inodes


def _copy(path: pathlib.Path, version: Version, region: segments.Region) -> entries.StoredArray:
    hasher = digests.start()
    with path.open("rb") as source:
        for position in range(0, version.size, _PIECE_BYTES):
            piece = source.read(min(_PIECE_BYTES, version.size - position))
            region.write(position, piece)
            hasher.update(piece)
    if _read_version(path) != version:
        raise OSError(f"{path.name} has changed while it was copied")
    digest = hasher.digest(digests.DIGEST_BYTES).hex()
    return entries.StoredArray(
        digest=digest, segment=region.number, offset=region.offset, length=version.size
    )


def _remove(path: pathlib.Path) -> None:
    if path.is_dir() and not path.is_symlink():
        shutil.rmtree(path)
    else:
        path.unlink(missing_ok=True)
