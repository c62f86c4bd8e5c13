"""Lets the copy of a user's app ignore what its original ignores, in git and in the app's bundle."""

from __future__ import annotations

import itertools
import shutil
from pathlib import Path

from federation.apps import bundle
from hanse.common import row_copies


def copy(app: Path, copied_app: Path) -> None:
    """Copy the app's .gitignore files, and add what those above it in its repository exclude.

    The ignored files themselves stay in the copy, because they are often the data of a simulation.

    Raises: OSError.
    """
    copied_paths = sorted(copied_app.rglob("*"))
    for directory in (copied_app, *filter(Path.is_dir, copied_paths)):
        original = app / directory.relative_to(copied_app) / row_copies.IGNORE_FILE
        if original.is_file():
            shutil.copyfile(original, directory / row_copies.IGNORE_FILE)
    names = [path.relative_to(copied_app).as_posix() for path in copied_paths if path.is_file()]
    app, patterns = app.resolve(), []
    for parent in _list_parents_in_repository(app):
        is_ignored, prefix = bundle.read_gitignore(parent), app.relative_to(parent).as_posix()
        if not is_ignored(f"{prefix}/"):  # otherwise the app is not a part of that repository
            patterns += [bundle.to_pattern(name) for name in names if is_ignored(f"{prefix}/{name}")]
    row_copies.add_patterns(copied_app / row_copies.IGNORE_FILE, list(dict.fromkeys(patterns)))


def _list_parents_in_repository(app: Path) -> list[Path]:
    for depth, directory in enumerate(itertools.chain([app], app.parents)):
        if (directory / ".git").exists():
            return list(app.parents[:depth])
    return []
