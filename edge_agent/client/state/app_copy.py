"""Keeps a client's own copy of its app usable after a power failure.

The copy is synced when it is unpacked, but a disk may have ignored that. Until the first message, a damaged
copy is simply unpacked again. From then on, the directory holds the app's state, which cannot be rebuilt.

A mark says which of the two applies. It is among the saved state's files, where older versions delete it, so
that a copy with which they have answered messages never counts as unused.
"""

from __future__ import annotations

import contextlib
import pathlib
from collections.abc import Iterator

from edge_agent.client import config as client_config
from edge_agent.client.state import saved_state
from federation.apps import bundle
from federation.runtime import processes
from federation.system import durable, strict_paths
from federation.telemetry import logs

log = logs.get_logger(__name__)

SCRIPT_DIRECTORY = "script"
"""Next to the copy. It has what `scripts.files` keeps of it."""


class AppCopy:
    """Create it before the app is unpacked. directory: None for an app that is installed in an image."""

    def __init__(self, config: client_config.ClientConfig, directory: pathlib.Path | None) -> None:
        self._config, self._directory = config, directory
        self._kept = config.state_directory / "kept"
        self._unused_mark, self._used_mark = self._kept / saved_state.UNUSED, self._kept / saved_state.USED
        self._is_new = directory is None or not strict_paths.exists(directory)
        self.is_unused = config.state_key_file is not None and (
            not strict_paths.exists(self._kept) or strict_paths.exists(self._unused_mark)
        )
        """Whether it is certain that no message has reached the app."""

    def check(self) -> None:
        """Discard an unused copy with damaged files. Raises: StateLostError, AppError, OSError."""
        if self._is_new:
            return
        for path in self._list_damaged():
            if self.is_unused:
                log.warning("the app is unpacked again, because a file is damaged", path=str(path))
                self.discard()
                return
            if _is_code(path):  # an app may empty its other files
                raise saved_state.StateLostError(
                    f"{path} is damaged, as after a power failure, and so may be the state in the app's "
                    f"other files; check that disk, then {client_config.ACCEPT_LOSS}"
                )

    def discard_after_failed_load(self) -> bool:
        """Discard an unused copy in which an earlier load has left blank files. Return whether it had any."""
        if self._is_new or not self.is_unused or not any(self._list_damaged(includes_unpacked=True)):
            return False
        self.discard()
        return True

    def discard(self) -> None:
        """Remove the copy, and all that was saved about it."""
        for name in ("app", SCRIPT_DIRECTORY, "generators", "kept"):
            processes.remove_tree(self._config.state_directory / name)
        self._is_new = True

    def mark_loaded(self) -> None:
        """Call it once the saved state is open."""
        if self.is_unused and not strict_paths.exists(self._unused_mark):
            with contextlib.suppress(OSError):  # the copy then counts as used
                durable.replace(self._unused_mark, b"", 0o600)

    def mark_used(self) -> None:
        """Call it before each message. The mark keeps its time. Raises: OSError."""
        if self.is_unused:
            with contextlib.suppress(FileNotFoundError):
                self._unused_mark.replace(self._used_mark)
                with contextlib.suppress(OSError):  # the next saved state syncs this directory too
                    durable.sync(self._kept)
            self.is_unused = False

    def read_first_load_ns(self) -> int | None:
        """Return when the app was first loaded, on the clock of its files; None if that is not known."""
        with contextlib.suppress(OSError):
            return self._used_mark.stat().st_mtime_ns
        return None

    def _list_damaged(self, *, includes_unpacked: bool = False) -> Iterator[pathlib.Path]:
        """Yield the blank files that the bundle has with content, and optionally those that it lacks."""
        assert self._directory is not None
        if (source := self._config.app_directory) is not None:
            files = (path for path in source.rglob("*") if path.is_file())
            packed = {path.relative_to(source).as_posix(): _is_blank(path) for path in files}
        else:
            assert self._config.app_bundle is not None
            contents = bundle.read(bundle.read_file(self._config.app_bundle, self._config.app_digest))
            packed = {name: durable.is_blank(content) for name, content in contents.items()}
        paths = (
            self._directory.rglob("*") if includes_unpacked else (self._directory / name for name in packed)
        )
        for path in paths:
            is_blank_in_bundle = packed.get(path.relative_to(self._directory).as_posix(), False)
            is_missing = self.is_unused and _is_code(path) and not path.exists()  # after a partial `discard`
            if is_missing or (not is_blank_in_bundle and _is_blank(path)):
                yield path


def _is_code(path: pathlib.Path) -> bool:
    return path.suffix == ".py" or path.name == bundle.PROJECT_FILE


def _is_blank(path: pathlib.Path) -> bool:
    if path.is_symlink() or not path.is_file():
        return False
    with path.open("rb") as file:
        return all(map(durable.is_blank, iter(lambda: file.read(4096), b"")))
