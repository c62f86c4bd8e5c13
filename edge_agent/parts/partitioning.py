"""Divides the directory of a dataset.

Each file must be shared by all parts, belong to one person, or be a table. Any other file is refused,
because Hanse cannot tell whose data it contains. Hidden files are skipped.
"""

from __future__ import annotations

import fnmatch
import functools
import hashlib
import os
import shutil
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path, PurePosixPath

from edge_agent.parts import (
    division_files,
    exact_keys,
    person_lines,
    persons,
    table_parts,
    text_parts,
    trainer_keys,
)
from federation.analytics.reader import table_files
from federation.api import sentences
from federation.api.owner_rules import dataset_privacy
from federation.system import durable, strict_paths

_LITTER = frozenset({"lost+found", "Thumbs.db", "desktop.ini", "__MACOSX", "_SUCCESS"})


def divide(order: division_files.PartitionRequest) -> division_files.Summary:
    """Write the parts. After an error they must not be used. Raises: persons.NotDivisible, OSError."""
    privacy = order.privacy
    part_of: Callable[[str], int]
    part_of = functools.partial(persons.part_of, secret=order.secret.encode(), parts=privacy.parts)
    identify: Callable[[str], str] = persons.canonical
    lines, keys = None, trainer_keys.TrainerKeys(ignores_zeros=order.ignores_zeros)
    if order.is_for_trainer:
        lines = person_lines.Persons(keeps_rows=bool(order.targets))
        part_of, identify = lines.number_of, keys.identify
    exact = exact_keys.ExactKeys()
    if privacy.keys is dataset_privacy.Keys.EXACT:
        identify = exact.identify
    numbered, filled, notes = _NumberedTables(), set[int](), dict[str, list[str]]()
    for target in order.targets.values():
        target.mkdir(parents=True, exist_ok=True)
    for path in _files(order.source, order.source.resolve()):
        name = PurePosixPath(path.relative_to(order.source))
        if any(_begins_with(name, pattern) for pattern in privacy.shared_files):
            _copy(path, _targets(order, name, order.targets))
        elif (person := _person(name, privacy.person_folders, identify)) is not None:
            filled.add(part_of(person))
            _copy(path, _targets(order, name, [part_of(person) if lines is None else 0]))
            if lines is not None:
                lines.add_file(part_of(person), name)
        else:
            table = _divide_table(order, name, part_of, identify, numbered, lines)
            filled.update(part for part in table.row_parts if part is not None)
            for note in table.notes:
                notes.setdefault(note, []).append(table.title)
    if not filled:
        raise persons.NotDivisible(
            "the volume has no records; check spec.volume and spec.privacy.sharedFiles"
        )
    if order.numbered_digest not in (None, numbered.digest()):
        raise persons.NotDivisible(
            "a table without a key has changed during the training, or an upgrade divides it in another way; "
            "the training must start again, unless you can undo the change"
        )
    spellings = exact.check_spellings(order.declared_persons)
    if lines is not None:
        merges = keys.check_merges(order.declared_persons)
        for target in order.targets.values():
            lines.write(target)
        _sync(order)
        count = f"the trainer gets {len(lines):,} persons"
        return division_files.Summary(
            numbered_digest=numbered.digest(), notes=_sentence(notes, count, merges, spellings)
        )
    _sync(order)
    return division_files.Summary(
        numbered_digest=numbered.digest(),
        empty_parts=privacy.parts - len(filled),
        notes=_sentence(notes, spellings),
    )


def _sync(order: division_files.PartitionRequest) -> None:
    """Make the parts durable. On a cluster, the copies continue to read them after a power failure."""
    for target in order.targets.values():
        durable.sync_directory(target)


def _divide_table(
    order: division_files.PartitionRequest,
    name: PurePosixPath,
    part_of: Callable[[str], int],
    identify: Callable[[str], str],
    numbered: _NumberedTables,
    lines: person_lines.Persons | None,
) -> table_parts.AssignedTable:
    _check_is_table(order, name)
    path, has_key = order.source / name, order.privacy.record_key is not None
    version, prefix = _digest(path), "" if has_key else numbered.prefix(name)
    if name.name.lower().endswith(table_files.PARQUET_SUFFIXES):
        from edge_agent.parts import parquet_parts  # it imports pyarrow

        assign = parquet_parts.assign
    else:
        assign = text_parts.assign
    table = assign(path, str(name), order.privacy, lambda key: part_of(prefix + key), identify)
    if lines is None:
        with_rows = {part for part in table.row_parts if part is not None}
        table.write(_targets(order, name, order.targets if str(name) in order.named_files else with_rows))
    else:
        lines.add_table(table)
    if _digest(path) != version:
        raise persons.NotDivisible(f"{name} changed while it was divided; finish writing it first")
    if not has_key:
        numbered.add(table, version)
    return table


class _NumberedTables:
    """Tracks the tables without a key, in which each row counts as a person and is assigned by its number.

    Each table has its own assignment of row numbers to parts. With a shared assignment, a copy would get
    the same row numbers of all tables. Its rows of one table could tell it which numbers those are, and
    therefore how far a person has shifted the rows of another, sorted table.
    """

    def __init__(self) -> None:
        self._hash = hashlib.sha256()
        self._first_of_length: dict[int, table_parts.AssignedTable] = {}
        self._titles: dict[tuple[int, str | bytes], str] = {}
        """The first table with a given number of rows and a given file stem or digest."""

    def prefix(self, name: PurePosixPath) -> str:
        """Return what precedes a row's number in its key. A single table is divided as in release 0.2.0."""
        return f"{os.fsencode(name).hex()}/" if self._titles else ""

    def add(self, table: table_parts.AssignedTable, version: bytes) -> None:
        """Record a table whose rows count as persons by their numbers.

        Raises: persons.NotDivisible if its rows may be the persons of an earlier table, in their order.
        """
        self._hash.update(self.prefix(PurePosixPath(table.title)).encode() + version)
        rows = len(table.row_parts)
        first = self._first_of_length.setdefault(rows, table)
        stem = str(PurePosixPath(table.title).with_name(persons.key_of_file(PurePosixPath(table.title).name)))
        twins = {self._titles.setdefault((rows, mark), table.title) for mark in (stem, version)}
        if set(map(table_parts.folded, first.columns)) != set(map(table_parts.folded, table.columns)):
            twins.add(first.title)
        if rows > 1 and (twin := min(twins - {table.title}, default=None)):
            raise persons.NotDivisible(
                f"{twin} and {table.title} have equally many rows, which may be the same persons; join the "
                "tables, remove one, or give both a column for spec.privacy.recordKey"
            )

    def digest(self) -> str:
        return self._hash.hexdigest()


def _sentence(notes: Mapping[str, Sequence[str]], *first: str) -> str:
    """Join the notes into one string of limited length.

    Args:
        notes: For each note, the tables that it applies to.
        first: Sentences that come before the notes.
    """
    lines = (f"{sentences.listed(titles, 1)}: {note}" for note, titles in notes.items())
    sentence = "; ".join(filter(None, (*first, *lines))).encode(errors="replace").decode()
    return sentence[: division_files.MAXIMUM_TEXT_CHARACTERS]


def _files(directory: Path, root: Path, above: tuple[Path, ...] = ()) -> Iterator[Path]:
    """Yield the visible files. Links within the volume are followed: a ConfigMap's files are such links."""
    above = (*above, directory.resolve())
    for path in sorted(directory.iterdir()):
        if path.name.startswith((".", "~$")) or path.name in _LITTER:
            continue
        if not path.exists() or not path.resolve().is_relative_to(root) or path.resolve() in above:
            raise persons.NotDivisible(f"the link {path} leads to no file of the volume; remove it")
        if strict_paths.is_dir(path):
            yield from _files(path, root, above)
        elif strict_paths.is_file(path):
            yield path


def _begins_with(name: PurePosixPath, pattern: str) -> bool:
    steps = PurePosixPath(pattern).parts
    return len(steps) <= len(name.parts) and all(map(fnmatch.fnmatchcase, name.parts, steps))


def _person(name: PurePosixPath, folders: Iterable[str], identify: Callable[[str], str]) -> str | None:
    """Return the canonical key of the person who owns a file; None if it is in none of the folders."""
    depths = [len(PurePosixPath(folder).parts) for folder in folders if _begins_with(name.parent, folder)]
    if not depths:
        return None
    entry, *below = name.parts[max(depths) :]
    try:
        return identify(entry if below else persons.key_of_file(entry))
    except persons.NotDivisible as error:
        raise persons.NotDivisible(f"{name}: {error}") from None


def _check_is_table(order: division_files.PartitionRequest, name: PurePosixPath) -> None:
    if not name.name.lower().endswith(table_files.TEXT_SUFFIXES + table_files.PARQUET_SUFFIXES):
        raise persons.NotDivisible(
            f"{name} is not a CSV or Parquet file; list its folder in spec.privacy.personFolders, or list "
            "it in spec.privacy.sharedFiles if it is about no person"
        )
    if order.privacy.record_key is None and order.privacy.person_folders:
        raise persons.NotDivisible(
            f"the rows of {name} must go with the persons' files; name their column in spec.privacy.recordKey"
        )


def _targets(
    order: division_files.PartitionRequest, name: PurePosixPath, parts: Iterable[int]
) -> dict[int, Path]:
    targets = {part: order.targets[part] / name for part in parts if part in order.targets}
    for target in targets.values():
        target.parent.mkdir(parents=True, exist_ok=True)
    return targets


def _copy(path: Path, targets: dict[int, Path]) -> None:
    for target in targets.values():
        shutil.copyfile(path, target)


def _digest(path: Path) -> bytes:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").digest()
