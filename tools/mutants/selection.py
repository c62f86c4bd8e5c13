"""Reads `groups.toml`, and chooses the mutants of a run."""

from __future__ import annotations

import dataclasses
import functools
import re
import subprocess
import tomllib
from collections.abc import Iterator, Sequence
from pathlib import Path

from tools.mutants import mutations

_NEW_PATH = re.compile(r"^\+\+\+ (\S+)$", re.MULTILINE)
_HUNK = re.compile(r"^@@ \S+ \+(\d+)(?:,(\d+))? @@", re.MULTILINE)


class TableError(Exception):
    """The table or the command line names something that does not exist."""


@dataclasses.dataclass(frozen=True)
class Row:
    group: str
    code: tuple[str, ...]
    """Each is `FILE`, `FILE::FUNCTION`, `FILE::CLASS` or `FILE::CLASS.METHOD`."""
    tests: tuple[str, ...]
    """Directories, files, or `FILE::TEST`."""
    arguments: bool = False
    """Its mutants only drop the arguments of calls, or replace them by None."""


def read_rows(table: Path) -> list[Row]:
    groups = tomllib.loads(table.read_text("utf-8"))
    return [
        Row(group, tuple(row["code"]), tuple(row["tests"]), row.get("arguments", False))
        for group in groups
        for row in groups[group]
    ]


def covers(name: str, place: str) -> bool:
    """Return whether a directory, file, class or function is or contains the function `FILE::NAME`."""
    return place == name or place.startswith((f"{name.rstrip('/')}/", f"{name}::", f"{name}."))


def choose(
    root: Path, rows: Sequence[Row], names: Sequence[str], base: str | None
) -> Iterator[tuple[Row, mutations.Mutant]]:
    """Yield the mutants in the named groups or code, or all. With `base`, only those in changed lines."""
    for name in names:
        if not any(_is_named(row, code, name) for row in rows for code in row.code):
            raise TableError(f"{name} is no group and no code in tools/mutants/groups.toml; add a row there")
    for row in rows:
        for code in row.code:
            if names and not any(_is_named(row, code, name) for name in names):
                continue
            path = code.partition("::")[0]
            changed_lines = None if base is None else _read_changed_lines(root, base).get(path, set())
            if changed_lines == set():
                continue
            mutants = [
                mutant
                for mutant in _mutants_in(root, path)
                if covers(code, mutant.place) and _is_tried_by(row, mutant, rows)
            ]
            if not mutants:
                raise TableError(f"{code} does not exist or has no mutant; correct tools/mutants/groups.toml")
            for mutant in mutants:
                is_named = not names or any(name == row.group or covers(name, mutant.place) for name in names)
                if is_named and (changed_lines is None or changed_lines.intersection(mutant.lines)):
                    yield row, mutant


def list_unchosen(root: Path, chosen: Sequence[mutations.Mutant]) -> set[tuple[str, str]]:
    """Return place and change of the other mutants in the same files. Other rows may try them."""
    existing = {mutant for path in {mutant.path for mutant in chosen} for mutant in _mutants_in(root, path)}
    return {(mutant.place, mutant.change) for mutant in existing.difference(chosen)}


def _is_tried_by(row: Row, mutant: mutations.Mutant, rows: Sequence[Row]) -> bool:
    """Each mutant has one verdict. So an ordinary row keeps the dropped arguments of its code."""
    if row.arguments and mutant.kind is mutations.Kind.DROPPED_ARGUMENT:
        return not any(
            covers(code, mutant.place) for peer in rows if not peer.arguments for code in peer.code
        )
    return row.arguments == (mutant.kind is mutations.Kind.REPLACED_ARGUMENT)


def _is_named(row: Row, code: str, name: str) -> bool:
    return name == row.group or covers(name, code) or covers(code, name)


@functools.cache
def _mutants_in(root: Path, path: str) -> list[mutations.Mutant]:
    if not (root / path).is_file():
        return []
    return list(mutations.mutants_of(path, (root / path).read_text("utf-8"), replaces_arguments=True))


@functools.cache
def _read_changed_lines(root: Path, base: str) -> dict[str, set[int]]:
    """Return each file's lines that differ from where the branch left `base`, committed or not.

    One diff covers all files, because git cannot tell from a single path that the file was only moved.
    """
    options = ["--merge-base", "--unified=0", "--no-color", "--no-prefix", "--find-renames", "-l0"]
    diff = subprocess.run(
        ["git", "diff", *options, base, "--", "*.py"], cwd=root, capture_output=True, text=True
    )
    if diff.returncode != 0:
        raise TableError(f"git cannot compare with {base}: {diff.stderr.strip()}")
    paths_and_hunks = _NEW_PATH.split(diff.stdout)[1:]
    return {
        path: {
            line
            for start, count in _HUNK.findall(hunks)
            for line in range(int(start), int(start) + max(int(count or 1), 1))
        }
        for path, hunks in zip(paths_and_hunks[::2], paths_and_hunks[1::2], strict=True)
    }
