"""Observes how a script treats its files while it loads, to predict what its next start would overwrite.

A first start creates a file in the same way whether or not the script would do so again. The difference is
what comes before: a script that spares an existing file has asked whether it exists, has tried to read it, or
opens it without truncating. Python has no audit event for the first of these, so the functions that ask are
wrapped while the script loads.

The prediction can be wrong, so `script_files` also checks what a later start has really done.
"""

from __future__ import annotations

import ast
import contextlib
import functools
import glob
import os
import pathlib
import sys
import types
from collections.abc import Callable, Iterator
from typing import Any, Final

from edge_agent.client import stand_ins

_PROBES: Final[tuple[tuple[types.ModuleType | type, str], ...]] = (
    (glob, "glob"),
    (os, "access"),
    (os.path, "exists"),
    (os.path, "isfile"),
    (os.path, "isdir"),
    (pathlib.Path, "exists"),
    (pathlib.Path, "is_file"),
    (pathlib.Path, "is_dir"),
)
_REMOVING_EVENTS: Final = ("os.remove", "shutil.rmtree")
_REMOVING_CALLS: Final = ("remove", "unlink", "rmtree", "rename", "move")

_active: list[LoadWatch] = []


class LoadWatch:
    """What one load has done below the app's directory. All names are relative to that directory."""

    def __init__(self, directory: pathlib.Path) -> None:
        self._directory = os.path.realpath(directory)
        self._guarded: set[str] = set()
        self._listed: set[str] = set()
        self._read: set[str] = set()
        self._copied: set[str] = set()
        self._opened_intact: set[str] = set()
        self._truncated: set[str] = set()
        self._removed: set[str] = set()

    def would_remove(self, name: str) -> bool:
        """Whether a start deletes this file, or a directory that contains it."""
        path = pathlib.PurePosixPath(name)
        return any(str(place) in self._removed for place in (path, *path.parents))

    def would_spare(self, name: str) -> bool:
        """Whether a start keeps the content of a file that this load has written."""
        is_listed = str(pathlib.PurePosixPath(name).parent) in self._listed
        is_guarded = name in self._guarded - self._copied
        return is_listed or is_guarded or name in self._opened_intact - self._truncated

    def has_resumed_from(self, name: str) -> bool:
        """Whether this load has read an existing file before writing it, other than for a backup copy."""
        return name in self._read - self._copied

    @contextlib.contextmanager
    def observing(self) -> Iterator[None]:
        _install_audit_hook()
        with contextlib.ExitStack() as stack:
            for owner, name in _PROBES:
                stack.enter_context(stand_ins.wrapping(owner, name, _observe_probe))
            _active.append(self)
            stack.callback(_active.remove, self)
            yield

    def on_probe(self, path: object, caller: types.FrameType) -> None:
        """Count only the app's own questions, because `shutil.copy` also asks before it overwrites."""
        name, source = self._locate(path), caller.f_code.co_filename
        if name is None or source.startswith("<") or self._locate(source) is None:
            return
        if _find_conditions(source).get(caller.f_lineno):
            self._removed.add(name)
        elif name not in self._truncated:
            self._guarded.add(name)

    def on_listing(self, path: object, caller: types.FrameType) -> None:
        """Count a listing in a condition as a question about each file. One in a loop is often a cleanup."""
        name, source = self._locate(path or "."), caller.f_code.co_filename
        is_of_app = not source.startswith("<") and self._locate(source) is not None
        if name is not None and is_of_app and caller.f_lineno in _find_conditions(source):
            self._listed.add(name)

    def on_audit_event(self, event: str, arguments: tuple[Any, ...]) -> None:
        if (name := self._locate(arguments[0])) is None:
            return
        if event in _REMOVING_EVENTS:
            if arguments[1] in (None, -1):  # otherwise the name is relative to another directory
                self._removed.add(name)
        elif event == "shutil.copyfile":
            self._copied.add(name)
        elif event == "sqlite3.connect":
            self._opened_intact.add(name)
        elif arguments[2] & os.O_TRUNC:
            self._truncated.add(name)
        elif arguments[2] & (os.O_WRONLY | os.O_RDWR):
            self._opened_intact.add(name)
        elif not os.path.lexists(arguments[0]):  # the script may create it after the error
            self._guarded.add(name)
        elif name not in self._truncated:
            self._read.add(name)

    def _locate(self, path: object) -> str | None:
        if not isinstance(path, str | bytes | os.PathLike):
            return None
        resolved = os.path.realpath(os.fsdecode(path))
        if resolved == self._directory:
            return "."
        return resolved[len(self._directory) + 1 :] if resolved.startswith(self._directory + os.sep) else None


def _observe_probe(probe: Callable[..., object], /, *arguments: Any, **options: Any) -> object:
    if _active and arguments:
        with contextlib.suppress(OSError, ValueError):
            _active[-1].on_probe(arguments[0], sys._getframe(2))  # frame 1 belongs to the stand-in
    return probe(*arguments, **options)


@functools.cache
def _install_audit_hook() -> None:
    def observe(event: str, arguments: tuple[Any, ...]) -> None:
        if _active and event in (
            "open",
            "os.listdir",
            "shutil.copyfile",
            "sqlite3.connect",
            *_REMOVING_EVENTS,
        ):
            with contextlib.suppress(OSError, ValueError):  # the script's own call reports a bad path
                if event == "os.listdir":
                    _active[-1].on_listing(arguments[0], sys._getframe(1))
                else:
                    _active[-1].on_audit_event(event, arguments)

    sys.addaudithook(observe)


@functools.cache
def _find_conditions(source: str) -> dict[int, bool]:
    """Return the lines of a file's conditions, each with whether it reads `if exists(path): remove(path)`."""
    try:
        tree = ast.parse(pathlib.Path(source).read_bytes())
    except SyntaxError:
        return {}
    conditions: dict[int, bool] = {}
    for node in ast.walk(tree):
        if isinstance(node, ast.If):
            mentioned = {ast.unparse(part) for part in ast.walk(node.test) if isinstance(part, ast.expr)}
            removes = any(_find_removed_path(part) in mentioned for part in ast.walk(node))
            lines = range(node.test.lineno, (node.test.end_lineno or node.test.lineno) + 1)
            conditions |= dict.fromkeys(lines, removes)
    return conditions


def _find_removed_path(node: ast.AST) -> str | None:
    """Return the expression that a call such as `os.remove(path)` or `path.unlink()` removes."""
    if not isinstance(node, ast.Call):
        return None
    owner, _, function = ast.unparse(node.func).rpartition(".")
    if function not in _REMOVING_CALLS:
        return None
    if owner in ("", "os", "shutil"):
        return ast.unparse(node.args[0]) if node.args else None
    return owner
