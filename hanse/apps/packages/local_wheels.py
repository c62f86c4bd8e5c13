"""Keeps the wheels that an app names by a relative path within the reach of a copy of the app."""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator
from pathlib import Path

from federation.apps import config


def follow(app: Path, copy: Path) -> Iterator[str]:
    """Copy them to the same relative place, which keeps the app's digest. Yield a sentence for each.

    If that place is outside the copy's parent, change the path in the copy. Raises: AppError, OSError.
    """
    file = copy / config.PROJECT_FILE
    tool = config.read_project(file).get("tool", {})
    for path in dict.fromkeys(_paths(tool.get("uv") if isinstance(tool, dict) else None)):
        source, target = (Path(os.path.normpath(place.resolve() / path)) for place in (app, copy))
        if target.exists() or not source.exists():
            continue
        is_of_wheels = source.is_file() or not any(child.is_dir() for child in source.iterdir())
        if is_of_wheels and target.is_relative_to(copy.parent.resolve()):
            target.parent.mkdir(parents=True, exist_ok=True)
            (shutil.copyfile if source.is_file() else shutil.copytree)(source, target)
            yield f"the app names {path} for its wheels, so {os.path.relpath(target)} is a copy of that"
            continue
        moved, text = os.path.relpath(source, copy.resolve()), file.read_bytes()
        for quote in "\"'":
            text = text.replace(f"{quote}{path}{quote}".encode(), f"{quote}{moved}{quote}".encode())
        file.write_bytes(text)
        yield f"{file} names {moved} for its wheels, instead of {path}; that changes the app's digest"


def _paths(setting: object, key: str = "") -> Iterator[str]:
    if isinstance(setting, dict):
        for name, value in setting.items():
            yield from _paths(value, name)
    elif isinstance(setting, list):
        for value in setting:
            yield from _paths(value, key)
    elif isinstance(setting, str) and key in ("path", "find-links", "url") and "://" not in setting:
        yield setting
