"""Reads a file of any length part by part, with the parser by which a training reads it whole."""

from __future__ import annotations

import dataclasses
import itertools
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path

import numpy as np
from arro3 import compute, core

from federation.analytics.reader import (
    batches,
    cells,
    files,
    notation,
    row_reader,
    table_formats,
    whole_columns,
)


@dataclasses.dataclass(frozen=True)
class Part:
    """Holds some rows that have a value.

    texts: the cells as the file has them, for each column of its header.
    columns: the parsed cells of the wanted columns. A number with two meanings is still a text.
    problems: by the index of a row, why its cells do not fit the header.
    """

    texts: batches.Batch
    columns: dict[str, cells.Column]
    problems: dict[int, str]

    def __len__(self) -> int:
        return len(self.texts[0])


class Stream:
    """One file. Columns are named by their `notation.key`.

    Args:
        expected: Names that help to find the header.

    Raises:
        table_formats.Unreadable, OSError: Also from the methods.
    """

    def __init__(self, path: Path, expected: Collection[str]) -> None:
        self._path = path
        layout = table_formats.layout(path, str(path), list(expected))
        self.layout = dataclasses.replace(layout, keeps_misshapen_rows=True)
        self.places = {notation.key(name): place for place, name in enumerate(layout.header)}
        self._totals: list[list[str]] = []

    @property
    def left_out(self) -> list[str]:
        """A sentence for each part of the file that is not data. It is complete after the last part."""
        return row_reader.left_out(self.layout, self._totals)

    def open_whole_columns(self, measures: Collection[str]) -> whole_columns.WholeColumns:
        peers = [name for name, place in self.places.items() if place not in self.layout.typed]
        return whole_columns.WholeColumns(self.layout.separator, self._scan, peers, measures)

    def read(self, gaps: Mapping[str, Collection[str]], foreign_signs: Mapping[str, str]) -> Iterator[Part]:
        """Yield all rows.

        Args:
            gaps: For each wanted column, the words that mean a missing value.
            foreign_signs: By column, the signs such as % with which a number stays a text.
        """
        parsers = {
            name: files.PartParser(self.places[name] in self.layout.typed, words, foreign_signs.get(name, ""))
            for name, words in gaps.items()
        }
        done = 0
        try:
            for texts in self._split_by_library():
                columns = {name: parser.parse(texts[self.places[name]]) for name, parser in parsers.items()}
                yield Part(texts, columns, {})
                done += len(texts[0])
        except batches.Irregular:
            for texts, problems in self._split_by_rows(done, self._totals):
                columns = {name: parser.parse(texts[self.places[name]]) for name, parser in parsers.items()}
                yield Part(texts, columns, problems)

    def _scan(self, names: Collection[str]) -> Iterator[dict[str, list[str]]]:
        def list_texts(texts: batches.Batch) -> dict[str, list[str]]:
            return {
                name: list(map(str.strip, batches.encoded(texts[self.places[name]])[0])) for name in names
            }

        done = 0
        try:
            for texts in self._split_by_library():
                yield list_texts(texts)
                done += len(texts[0])
        except batches.Irregular:
            yield from (list_texts(texts) for texts, _ in self._split_by_rows(done, []))

    def _split_by_library(self) -> Iterator[batches.Batch]:
        """Hold each batch back until the next arrives, because the last one may end with totals."""
        held: batches.Batch | None = None
        for texts in batches.by_library(self._path, self.layout):
            if held is not None:
                yield held
            held = texts if self.layout.kind == table_formats.PARQUET else _without_empty_rows(texts)
            held = held if len(held[0]) else None
        if held is not None:
            yield held

    def _split_by_rows(
        self, skipped: int, totals: list[list[str]]
    ) -> Iterator[tuple[batches.Batch, dict[int, str]]]:
        all_rows = itertools.chain.from_iterable(row_reader.chunks(self._path, self.layout, totals.append))
        rows = itertools.islice(all_rows, skipped, None)
        while chunk := list(itertools.islice(rows, batches.count_batch_rows(self.layout))):
            problems = {
                index: row.problem for index, row in enumerate(chunk) if isinstance(row, row_reader.Misshapen)
            }
            yield batches.to_batch(chunk), problems


def _begins_with_number(texts: core.Array) -> bool:
    return not texts.slice(0, min(len(texts), 1)).cast(core.DataType.float64()).null_count


def _without_empty_rows(texts: batches.Batch) -> batches.Batch:
    """Remove the rows that the reader of rows skips, so that it can continue where the library has ended."""
    rows = np.arange(len(texts[0]))
    for column in sorted(texts, key=lambda column: not _begins_with_number(column)):
        candidates = column if len(rows) == len(column) else column.take(core.Array.from_numpy(rows))
        is_open = ~batches.flags(compute.is_not_null(candidates.cast(core.DataType.float64())))
        if not (rows := rows[is_open]).size:
            return texts
    for column in texts:
        different, places = batches.encoded(column.take(core.Array.from_numpy(rows)))
        if not (rows := rows[np.array([not text.strip() for text in different])[places]]).size:
            return texts
    kept_rows = core.Array.from_numpy(np.delete(np.arange(len(texts[0])), rows))
    return [column.take(kept_rows) for column in texts]
