"""Observes how a script treats its files while it loads, to predict what its next start would overwrite.

A first start creates a file in the same way whether or not the script would do so again. The difference is
what comes before: a script that spares an existing file has asked whether it exists, has tried to read it, or
opens it without truncating. Python has no audit event for the first of these, so the functions that ask are
wrapped while the script loads.

The prediction can be wrong, so `script_files` also checks what a later start has really done.
"""

from __future__ import annotations

import contextlib
import functools
import glob
import os
import pathlib
import sys
import types
from collections.abc import Callable, Iterator
from typing import Any, Final

from edge_agent.client import load_questions, script_conditions, stand_ins

_PROBES: Final[tuple[tuple[types.ModuleType | type, str], ...]] = (
    (glob, "glob"),
    (os, "access"),
    (os.path, "exists"),
    (os.path, "lexists"),
    (os.path, "isfile"),
    (os.path, "isdir"),
    (pathlib.Path, "exists"),
    (pathlib.Path, "is_file"),
    (pathlib.Path, "is_dir"),
)
_STATUS_QUERIES: Final[tuple[tuple[types.ModuleType | type, str], ...]] = (
    (os, "stat"),
    (os.path, "getsize"),
    (pathlib.Path, "stat"),
)
"""These count only if they fail, because scripts also print the size of a file that they have overwritten."""
_REMOVING_EVENTS: Final = ("os.remove", "shutil.rmtree")
_EVENTS: Final = frozenset(
    (
        *("open", "os.mkdir", "os.rename", "shutil.copyfile", "sqlite3.connect", *_REMOVING_EVENTS),
        *("os.listdir", "os.scandir", "glob.glob", "pathlib.Path.glob", "pathlib.Path.rglob"),
    )
)
_INNER_MODULES: Final = (
    __name__,
    load_questions.__name__,
    glob.__name__,
    pathlib.Path.glob.__module__,
    "genericpath",
)
"""Their questions are Hanse's own, or parts of one that is already observed."""
_IGNORED_ERRORS: Final = (OSError, ValueError, RecursionError)
"""The script's own call reports a bad path, and an expression may be too deep to analyze."""
_ARCHIVERS: Final = ("tarfile", "zipfile")
"""To append, these modules look for an archive, read it, and then overwrite its end."""

_active: list[LoadWatch] = []


class LoadWatch:
    """What one load has done below the app's directory. All names are relative to that directory."""

    def __init__(self, directory: pathlib.Path) -> None:
        self._directory = os.path.realpath(directory)
        self._guarded: set[str] = set()
        self._listings: dict[str, frozenset[str]] = {}
        """For each pattern that the script has searched for, the files that it had overwritten before."""
        self._is_of_app = functools.cache(self._check_source)
        self._read: set[str] = set()
        self._copied: set[str] = set()
        """The files that the script has copied before it overwrote them."""
        self._backups: set[str] = set()
        """The names to which it has moved a guarded or read file, as `shelve` does at each commit."""
        self._opened_intact: set[str] = set()
        self._questions = load_questions.Questions(self._directory, self._is_of_app)
        self._truncated: dict[str, set[frozenset[load_questions.Question]]] = {}
        """For each write of a file, the questions that have led to it."""
        self._removed: set[str] = set()

    def would_remove(self, name: str) -> bool:
        """Whether a start deletes this file, or a directory that contains it."""
        path = pathlib.PurePosixPath(name)
        is_removed = any(str(place) in self._removed for place in (path, *path.parents))
        return is_removed and name not in self._backups

    def would_spare(self, name: str) -> bool:
        """Whether a start keeps the content of a file that this load has written."""
        path = pathlib.PurePosixPath("/", name)
        is_listed = any(
            path.match(pattern) and name not in overwritten for pattern, overwritten in self._listings.items()
        )
        is_guarded = name in self._guarded and name not in self._copied
        is_intact = name in self._opened_intact and name not in self._truncated
        is_skipped = name in self._truncated and all(map(self._would_skip, self._truncated[name]))
        return is_listed or is_guarded or is_intact or is_skipped or name in self._backups

    def has_resumed_from(self, name: str) -> bool:
        """Whether this load has read an existing file before writing it, other than for a backup copy."""
        return name in self._read - self._copied

    @contextlib.contextmanager
    def observing(self) -> Iterator[None]:
        _install_audit_hook()
        with contextlib.ExitStack() as stack:
            for owner, name in _PROBES:
                stack.enter_context(stand_ins.wrapping(owner, name, _observe_probe))
            for owner, name in _STATUS_QUERIES:
                stack.enter_context(stand_ins.wrapping(owner, name, _observe_status_query))
            _active.append(self)
            stack.callback(_active.remove, self)
            yield

    def on_probe(self, path: object, caller: types.FrameType) -> None:
        """A library's question rarely guards a file, because `shutil.copy` also asks before it overwrites."""
        if caller.f_globals.get("__name__") in _INNER_MODULES or (name := self._locate(path)) is None:
            return
        self._questions.on_probe(name, caller)
        source = caller.f_code.co_filename
        is_of_app = self._is_of_app(source)
        if is_of_app and script_conditions.find(source).get(caller.f_lineno):
            self._removed.add(name)
        elif (is_of_app or _is_archiver(caller)) and name not in self._truncated:
            self._guarded.add(name)

    def on_listing(self, path: object, pattern: str, caller: types.FrameType) -> None:
        """Count a listing in a condition as a question about each match. One in a loop is often a cleanup."""
        source = caller.f_code.co_filename
        if not self._is_of_app(source) or (name := self._locate(path or ".")) is None:
            return
        pattern = f"{glob.escape(name)}/{pattern}"
        self._questions.on_search(pattern, caller)
        if caller.f_lineno in script_conditions.find(source):
            self._listings.setdefault(f"/{pattern}", frozenset(self._truncated))

    def on_audit_event(self, event: str, arguments: tuple[Any, ...], caller: types.FrameType) -> None:
        path = arguments[1] if event == "os.rename" else arguments[0]
        if (name := self._locate(path)) is None:
            return
        if event in _REMOVING_EVENTS:
            if arguments[1] in (None, -1):  # otherwise the name is relative to another directory
                self._removed.add(name)
        elif event == "shutil.copyfile":
            if name not in self._truncated:
                self._copied.add(name)
        elif event == "os.mkdir":
            self._questions.on_mkdir(name, caller)
        elif event == "sqlite3.connect":
            self._opened_intact.add(name)
        elif event == "os.rename":
            self._on_rename(self._locate(arguments[0]), name, caller)
        else:
            self._on_open(name, path, arguments[2], caller)

    def _on_rename(self, old_name: str | None, name: str, caller: types.FrameType) -> None:
        if old_name in self._read and old_name not in self._truncated:  # a newer backup replaces the older
            self._read.add(name)
            self._backups.add(name)
        elif old_name in self._guarded:
            self._backups.add(name)
        else:
            self._on_truncation(name, caller)

    def _on_open(self, name: str, path: str, flags: int, caller: types.FrameType) -> None:
        if flags & os.O_TRUNC:
            self._on_truncation(name, caller)
        elif not flags & os.O_CREAT and not os.path.lexists(path):  # the script may create it after the error
            self._guarded.add(name)
            self._questions.on_probe(name, caller)
        elif flags & (os.O_WRONLY | os.O_RDWR) and not _is_archiver(caller):
            self._opened_intact.add(name)
        else:
            self._questions.on_read(name, caller)
            if name not in self._truncated:
                self._read.add(name)

    def _on_truncation(self, name: str, caller: types.FrameType) -> None:
        self._truncated.setdefault(name, set()).add(self._questions.find_causes(caller))
        self._questions.on_creation(name, caller)

    def _would_skip(self, causes: frozenset[load_questions.Question]) -> bool:
        """Whether the next start gets another answer to a question that has led to a write."""
        return any(
            not self.would_remove(name) for cause in causes for name in self._questions.list_changes(cause)
        )

    def _check_source(self, source: str) -> bool:
        return not source.startswith("<") and self._locate(source) is not None

    def _locate(self, path: object) -> str | None:
        if not isinstance(path, str | bytes | os.PathLike):
            return None
        resolved = os.path.realpath(os.fsdecode(path))
        if resolved == self._directory:
            return "."
        return resolved[len(self._directory) + 1 :] if resolved.startswith(self._directory + os.sep) else None


def _is_archiver(caller: types.FrameType) -> bool:
    return caller.f_globals.get("__name__") in _ARCHIVERS


def _observe_probe(probe: Callable[..., object], /, *arguments: Any, **options: Any) -> object:
    if _active and arguments:
        with contextlib.suppress(*_IGNORED_ERRORS):
            _active[-1].on_probe(arguments[0], sys._getframe(2))  # frame 1 belongs to the stand-in
    return probe(*arguments, **options)


def _observe_status_query(query: Callable[..., object], /, *arguments: Any, **options: Any) -> object:
    try:
        return query(*arguments, **options)
    except FileNotFoundError as error:
        with contextlib.suppress(*_IGNORED_ERRORS, IndexError):  # another thread may have ended the load
            _active[-1].on_probe(error.filename, sys._getframe(2))
        raise


@functools.cache
def _install_audit_hook() -> None:
    def observe(event: str, arguments: tuple[Any, ...]) -> None:
        if _active and event in _EVENTS:
            with contextlib.suppress(*_IGNORED_ERRORS):
                _pass_on(event, arguments, sys._getframe(1))

    sys.addaudithook(observe)


def _pass_on(event: str, arguments: tuple[Any, ...], caller: types.FrameType) -> None:
    watch = _active[-1]
    if event in ("os.listdir", "os.scandir"):
        is_iterdir = caller.f_code is pathlib.Path.iterdir.__code__
        watch.on_listing(arguments[0], "*", (is_iterdir and caller.f_back) or caller)
    elif event == "glob.glob":
        directory, pattern = os.path.split(os.fsdecode(arguments[0]))
        while glob.escape(directory) != directory:
            directory, folder = os.path.split(directory)
            pattern = f"{folder}/{pattern}"
        watch.on_listing(directory, pattern, _find_caller_of_glob())
    elif event == "pathlib.Path.glob":
        watch.on_listing(arguments[0], str(arguments[1]), _find_caller_of_glob())
    elif event == "pathlib.Path.rglob":
        watch.on_listing(arguments[0], f"**/{arguments[1]}", _find_caller_of_glob())
    else:
        watch.on_audit_event(event, arguments, caller)


def _find_caller_of_glob() -> types.FrameType:
    """Return the first frame outside this observation and the standard library's search."""
    frame = sys._getframe()
    inner_modules = (__name__, stand_ins.__name__, glob.__name__, pathlib.Path.glob.__module__)
    while frame.f_back is not None and frame.f_globals.get("__name__") in inner_modules:
        frame = frame.f_back
    return frame
