"""Makes a script's directory match a listing, using the copies and the files that were moved aside.

Before a restarted script loads, the files that messages have changed are moved into a separate directory,
called *aside*. After the load, they are moved back.

The process may die at any step, and the next one then repeats all steps, so a file that is already aside is
never overwritten there. For example, round 5 writes `model.pt`, a restart moves it aside, the load writes a
fresh `model.pt`, and the process is killed. Moving that fresh file aside would destroy round 5's work.
"""

from __future__ import annotations

import contextlib
import os
import pathlib
import shutil
import stat
import time

from edge_agent.client.scripts import copies, listings
from edge_agent.client.scripts.listings import OPEN_LOG, REMOVED, Entry, Listing
from federation.runtime import processes
from federation.system import durable

_ORDERED_FILES, _MOST_WAITS = 100, 12
"""For how many of the newest files `_restore_times` ensures distinct ctimes, and how often it tries.

Each may have to wait for the next tick of the kernel's clock, which takes up to 10 ms.
"""


class Arranger:
    """Moves, restores and removes the entries of a script's directory.

    All methods may raise OSError. They rely on the directory's last scan, so the caller scans it first.
    """

    def __init__(self, directory: listings.Directory, copied: copies.Copies, aside: pathlib.Path) -> None:
        self._directory, self._copies, self._aside = directory, copied, aside

    @property
    def is_restarting(self) -> bool:
        """Whether a restart has moved files aside and has not finished, perhaps in an earlier process."""
        return self._aside.exists()

    def can_restore(self, name: str, entry: Entry) -> bool:
        return not entry.is_file or self._copies.has(entry.content) or self._is_aside(name, entry)

    def move_aside(self, names: list[str]) -> None:
        """Move these files and links out of the directory. Subdirectories stay where they are."""
        durable.make_directory(self._aside, 0o700)
        for name in names:
            present, target = self._directory.entries.get(name, REMOVED), self._aside / name
            is_taken = os.path.lexists(target) or self._is_below_file(name)
            if present != REMOVED and not present.is_directory and not is_taken:
                target.parent.mkdir(parents=True, exist_ok=True)
                (self._directory.path / name).rename(target)
        folders = [pathlib.Path(folder) for folder, _, _ in os.walk(self._aside)]
        durable.sync_several(self._aside, folders)

    def arrange(self, wanted: Listing, *, uses_aside: bool) -> list[str]:
        """Restore each name in `wanted` to the version listed there.

        Args:
            uses_aside: Whether files that were moved aside may be moved back. Otherwise only copies are used.

        Returns:
            The names that could not be restored.
        """
        failed = []
        # Remove first. If `out` became a link before `out/a` was removed, a file elsewhere would be deleted.
        for name, entry in sorted(wanted.items(), key=lambda item: (item[1] != REMOVED, item[0])):
            if entry == OPEN_LOG:
                if uses_aside:
                    self._put_back_log(name)
            elif not self._directory.has(name, entry) and not self._restore(name, entry, uses_aside):
                failed.append(name)
        self._restore_times({name: entry for name, entry in wanted.items() if name not in failed})
        return failed

    def _restore_times(self, wanted: Listing) -> None:
        """Restore the modification times. Do it last, because adding a file touches its directory.

        Scripts often find their latest checkpoint with `max(files, key=os.path.getctime)`. A ctime cannot be
        set, but `utime` sets it to now, so touching the files from oldest to newest restores their order.
        """
        dated = sorted(
            (entry.modified_ns, name) for name, entry in wanted.items() if entry.is_file or entry.is_directory
        )
        changed_ns = 0
        for position, (modified_ns, name) in enumerate(dated, -len(dated)):
            path, earlier_ns = self._directory.path / name, changed_ns
            with contextlib.suppress(FileNotFoundError):
                for _ in range(_MOST_WAITS if position >= -_ORDERED_FILES else 1):
                    os.utime(path, ns=(modified_ns, modified_ns))
                    if (changed_ns := path.stat().st_ctime_ns) > earlier_ns:
                        break
                    time.sleep(0.001 if position >= -_ORDERED_FILES else 0)

    def return_aside(self, *, replaces: bool) -> None:
        """Undo `move_aside`.

        Args:
            replaces: Whether to overwrite a file of the same name that has appeared in the directory since.
        """
        aside = listings.Directory(self._aside)
        aside.scan()
        for name, entry in aside.entries.items():
            path = self._directory.path / name
            if not entry.is_directory and (replaces or not os.path.lexists(path)):
                self._clear(path)
                (self._aside / name).rename(path)

    def discard_aside(self) -> None:
        """Delete the files that are still aside, which finishes the restart.

        Their directory is renamed first. If the process died halfway through deleting it in place, the next
        one would mistake the remainder for an interrupted restart.
        """
        discarded = self._aside.with_name(f"{self._aside.name}-discarded")
        processes.remove_tree(discarded)
        if self.is_restarting:
            self._aside.rename(discarded)
            durable.sync(self._aside.parent)
            processes.remove_tree(discarded)

    def _restore(self, name: str, entry: Entry, uses_aside: bool) -> bool:
        path = self._directory.path / name
        if entry == REMOVED:
            _remove(path)
        elif entry.is_directory:
            if path.is_symlink() or not path.is_dir():
                self._clear(path)
                path.mkdir(stat.S_IMODE(entry.mode))
        elif not entry.is_file:
            self._clear(path)
            path.symlink_to(entry.content)
        elif uses_aside and self._is_aside(name, entry):
            self._write_back(name, self._aside / name, may_move=True)
        elif self._copies.has(entry.content):
            self._write_back(name, self._copies.directory / entry.content, may_move=False)
            path.chmod(stat.S_IMODE(entry.mode))
        else:
            return False
        # If the script has the file open for reading, it still sees the replaced version.
        return not self._directory.handles.get(name, listings.Handles()).can_read

    def _put_back_log(self, name: str) -> None:
        if not self._is_below_file(name) and (self._aside / name).is_file():
            self._write_back(name, self._aside / name, may_move=True)

    def _write_back(self, name: str, source: pathlib.Path, *, may_move: bool) -> None:
        path = self._directory.path / name
        if descriptors := self._directory.handles.get(name, listings.Handles()).write_only:
            shutil.copy2(source, path)  # in place, so that the script's open descriptors stay valid
            for descriptor in descriptors:
                os.lseek(descriptor, 0, os.SEEK_END)
            return
        self._clear(path)
        if may_move:
            source.rename(path)
        else:
            shutil.copyfile(source, path)

    def _is_aside(self, name: str, entry: Entry) -> bool:
        path = self._aside / name
        with contextlib.suppress(FileNotFoundError, NotADirectoryError):
            if not self._is_below_file(name) and listings.is_alike(listings.describe(path.lstat()), entry):
                return not entry.content or listings.compute_digest(path) == entry.content
        return False

    def _is_below_file(self, name: str) -> bool:
        """Whether a parent of this name is aside as a file or a link, such as `out` for `out/a`."""
        parents = (self._aside / parent for parent in pathlib.PurePath(name).parents)
        return any(parent.is_symlink() or parent.is_file() for parent in parents)

    def _clear(self, path: pathlib.Path) -> None:
        """Remove whatever is at this path, and create its parent directories."""
        _remove(path)
        path.parent.mkdir(parents=True, exist_ok=True)


def _remove(path: pathlib.Path) -> None:
    if path.is_dir() and not path.is_symlink():
        shutil.rmtree(path)
    else:
        with contextlib.suppress(FileNotFoundError, NotADirectoryError):
            path.unlink()
