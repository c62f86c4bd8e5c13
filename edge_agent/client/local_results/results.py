"""Saves an app's results at the edge, in the directory that the dataset's owner names.

The client's working directory is removed with the training. So before each reply is sent, files that the app
wrote there and arrays in `context.state` are copied to the owner's directory, and synced:

    files/...              files that are new or changed
    state/RECORD.npz       the arrays of a record, such as an edge's personal layers; numpy.load reads them

A copy that fails is logged, and the training continues. If the owner names no directory, the log says
that they are removed. A simulation then copies only the files, into a directory of the run.
"""

from __future__ import annotations

import contextlib
import errno
import os
import pathlib
import shutil
import stat
import urllib.parse
import zipfile
from collections.abc import Iterator
from typing import NamedTuple

from flwr.app import ArrayRecord, RecordDict

from federation.flower import messages as flower_messages
from federation.system import durable
from federation.telemetry import logs
from federation.telemetry.log_reasons import LogReason

log = logs.get_logger(__name__)

FILES, STATE = "files", "state"

SIMULATED_FILE_BYTES = 100_000_000
"""A simulation leaves out larger files, such as a downloaded dataset. Each run would have copies."""


class Version(NamedTuple):
    """Differs after each write to a file."""

    size_bytes: int
    modified_ns: int


def list_files(directory: pathlib.Path) -> Iterator[tuple[str, Version]]:
    """Yield the regular files below an app's directory, by their relative names."""
    # This runs after each message, and os.walk with Path takes ten times as long.
    waiting = [(str(directory), "")]
    while waiting:
        folder, prefix = waiting.pop()
        with contextlib.suppress(FileNotFoundError), os.scandir(folder) as entries:
            for entry in entries:
                status = entry.stat(follow_symlinks=False)  # a link may lead to the data
                if stat.S_ISREG(status.st_mode):
                    yield prefix + entry.name, Version(status.st_size, status.st_mtime_ns)
                elif stat.S_ISDIR(status.st_mode) and entry.name != "__pycache__":
                    waiting.append((entry.path, f"{prefix}{entry.name}/"))


class Results:
    """One client's results. Call `save` between two messages, on the thread that runs the app."""

    def __init__(
        self,
        place: pathlib.Path | None,
        app_directory: pathlib.Path | None,
        *,
        files_place: pathlib.Path | None = None,
        written_after_ns: int | None = None,
    ) -> None:
        """Store both directories. Files that exist now belong to the app and are not copied.

        place: None if the owner names no directory. Then nothing is copied.
        app_directory: None for an app that is installed in an image and has no directory.
        files_place: gets the files if there is no `place`.
        written_after_ns: newer files are copied too, because an earlier process may have ended before that.
        """
        self._place, self._app_directory = place, app_directory
        self._files_place = files_place if place is None else place / FILES
        self._files = {
            name: version
            for name, version in self._listed()
            if written_after_ns is None or version.modified_ns <= written_after_ns
        }
        self._state: dict[str, tuple[bytes, ...]] = {}
        self._has_warned = self._has_logged_arrays = False
        self._is_disposable = place is None

    def save(self, state: RecordDict) -> None:
        """Copy files and arrays that have changed since the last call."""
        try:
            if self._files_place is not None:
                self._copy_files(self._files_place)
            for name, record in state.items():
                if self._place is not None and isinstance(record, ArrayRecord):
                    self._save_arrays(self._place / STATE, name, record)
        except OSError as error:
            if error.errno in (errno.EINVAL, errno.ENOTSUP) and not self._is_disposable:
                log.warning("results are copied without a sync", path=str(self._place), error=str(error))
                self._is_disposable = True
                self.save(state)
                return
            log.warning("results not kept", path=str(self._place or self._files_place), error=str(error))
        if self._place is None and not self._has_warned:
            self._warn(state)
        if not self._has_logged_arrays:
            self._log_arrays(state)

    def _log_arrays(self, state: RecordDict) -> None:
        """Log once that the app keeps arrays, for a simulation. Fitted values are floats, unlike indices."""
        if types := {array.dtype for record in state.array_records.values() for array in record.values()}:
            self._has_logged_arrays = True
            has_floats = any("float" in name for name in types)
            log.info("the app keeps arrays", reason=LogReason.STATE_HAS_ARRAYS, has_floats=has_floats)

    def _warn(self, state: RecordDict) -> None:
        """Log that the app leaves results, which are removed."""
        results = [name for name, version in self._listed() if self._files.get(name) != version]
        results += [
            f"context.state[{name!r}]" for name, record in state.items() if isinstance(record, ArrayRecord)
        ]
        if results:
            self._has_warned = True
            log.warning(
                "results are removed with the training",
                reason=LogReason.RESULTS_REMOVED,
                count=len(results),
                name=results[0],
                detail="spec.results of its EdgeDataset keeps them",
            )

    def _listed(self) -> Iterator[tuple[str, Version]]:
        return iter(()) if self._app_directory is None else list_files(self._app_directory)

    def _copy_files(self, place: pathlib.Path) -> None:
        for name, version in self._listed():
            is_too_large = self._place is None and version.size_bytes > SIMULATED_FILE_BYTES
            if self._files.get(name) != version and not is_too_large:
                assert self._app_directory is not None, "files come from it"
                with _replacing(place / name, disposable=self._is_disposable) as path:
                    shutil.copyfile(self._app_directory / name, path)
                self._files[name] = version

    def _save_arrays(self, place: pathlib.Path, name: str, record: ArrayRecord) -> None:
        version = tuple(flower_messages.digest_of(array) for array in record.values())
        if self._state.get(name) == version:
            return
        file_name = f"{urllib.parse.quote(name, safe='')}.npz"  # a zip file of arrays in numpy's format
        with (
            _replacing(place / file_name, disposable=self._is_disposable) as path,
            zipfile.ZipFile(path, "w") as file,
        ):
            for key, array in record.items():
                file.writestr(f"{key}.npy", array.data)
        self._state[name] = version


def _replacing(target: pathlib.Path, *, disposable: bool) -> contextlib.AbstractContextManager[pathlib.Path]:
    if not target.parent.is_dir():
        durable.make_directory(target.parent)
    return durable.replacing(target, disposable=disposable)
