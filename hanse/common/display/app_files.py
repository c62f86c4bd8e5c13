"""Previews of the files that a ServerApp has saved. They are untrusted: HTML is text, and SVG is an image."""

from __future__ import annotations

import contextlib
import csv
import dataclasses
import io
import itertools
import os
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from federation.apps import written_files

MAXIMUM_PREVIEWS: Final = 24
MAXIMUM_IMAGE_BYTES: Final = 4 * 2**20
PREVIEW_BYTES: Final = 16 * 1024
PREVIEW_ROWS: Final = 50

_IMAGE_TYPES: Final = {
    ".png": "image/png",
    ".jpg": "image/jpeg",
    ".jpeg": "image/jpeg",
    ".gif": "image/gif",
    ".webp": "image/webp",
    ".svg": "image/svg+xml",
}
_TABLES: Final = (".csv", ".tsv")
_TEXTS: Final = (".txt", ".md", ".json", ".jsonl", ".yaml", ".yml", ".log", ".html")


@dataclasses.dataclass(frozen=True)
class Preview:
    """At most one of `image` (a media type), `rows` and `text` is set. partial: the file has more."""

    name: str
    bytes: int
    image: str = ""
    rows: Sequence[Sequence[str]] = ()
    text: str = ""
    partial: bool = False


def paths(results: Path) -> dict[str, Path]:
    """Return the saved files beside a model by name, without links."""
    directory = results / written_files.DIRECTORY
    files = () if directory.is_symlink() else written_files.find(directory, {})
    return {
        os.fsencode(path.relative_to(directory)).decode(errors="backslashreplace"): path
        for path in itertools.islice(files, written_files.MAXIMUM_FILES)
    }


def image_type(path: Path) -> str:
    """Return the media type; empty if the file is no picture."""
    return _IMAGE_TYPES.get(path.suffix.lower(), "")


def previews(results: Path) -> list[Preview]:
    """Return all files, pictures first. Raises: OSError."""

    def rank(entry: tuple[str, Path]) -> tuple[bool, bool]:
        return not image_type(entry[1]), entry[1].suffix.lower() not in _TABLES + _TEXTS

    return [
        _preview(name, path) if place < MAXIMUM_PREVIEWS else Preview(name, path.stat().st_size)
        for place, (name, path) in enumerate(sorted(paths(results).items(), key=rank))
    ]


def rows_of(path: Path, most: int) -> list[list[str]]:
    """Return the first rows of a CSV file that are not empty; none for another file. Raises: OSError."""
    if path.suffix.lower() != ".csv":
        return []
    with (
        path.open(encoding="utf-8-sig", errors="replace", newline="") as stream,
        contextlib.suppress(csv.Error),
    ):
        return list(itertools.islice(filter(None, csv.reader(stream)), most))
    return []


def _preview(name: str, path: Path) -> Preview:
    size, suffix = path.stat().st_size, path.suffix.lower()
    if suffix not in _TABLES + _TEXTS:
        return Preview(name, size, image=image_type(path) if size <= MAXIMUM_IMAGE_BYTES else "")
    with path.open("rb") as stream:
        text, is_cut = stream.read(PREVIEW_BYTES).decode("utf-8-sig", "replace"), size > PREVIEW_BYTES
    if suffix in _TABLES:
        separator = max(",;\t", key=text.partition("\n")[0].count)
        with contextlib.suppress(csv.Error):
            rows = list(csv.reader(io.StringIO(text, newline=""), delimiter=separator))
            whole_rows = rows[:-1] if is_cut else rows
            return Preview(
                name, size, rows=whole_rows[:PREVIEW_ROWS], partial=is_cut or len(rows) > PREVIEW_ROWS
            )
    return Preview(name, size, text=text, partial=is_cut)
