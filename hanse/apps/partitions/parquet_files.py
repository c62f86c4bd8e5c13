"""Writes the parts of a Parquet table. It imports pyarrow, so import it only for such a table."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from pathlib import Path

import pyarrow as pa

from edge_agent.parts import parquet_rows
from hanse.apps.partitions import schemes
from hanse.common.session.errors import SimulationError


class Source:
    """A Parquet file in memory. Its parts keep its types, its metadata and its ordered categories.

    Raises: SimulationError, OSError.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        with self._explained():
            parquet_rows.check_columns(path)
            self._schema = parquet_rows.read_schema(path)
            decoded = parquet_rows.decode_schema(self._schema)
            self._rows = pa.Table.from_batches(parquet_rows.read(path), decoded).combine_chunks()
            self._categories = self._read_ordered_categories()

    def write_part(self, places: schemes.Indices, target: Path) -> None:
        """Write the rows with these numbers, in this order. Raises: SimulationError, OSError."""
        with self._explained():
            parquet_rows.write(self._rows.take(places), self._schema, self._categories, target)

    def _read_ordered_categories(self) -> dict[str, list[str]]:
        """Return the categories of each ordered column. Those that a later row group adds come last."""
        ordered: dict[str, dict[str, None]] = {
            field.name: {}
            for field in self._schema
            if pa.types.is_dictionary(field.type) and field.type.ordered
        }
        for name, categories in ordered.items():
            for column in parquet_rows.read_encoded(self._path, name):
                categories.update(dict.fromkeys(column.dictionary.to_pylist()))
        return {name: list(categories) for name, categories in ordered.items()}

    @contextlib.contextmanager
    def _explained(self) -> Iterator[None]:
        try:
            yield
        except parquet_rows.UnsupportedColumn as error:
            raise SimulationError(f"--partition {self._path}: {error}") from error
        except parquet_rows.ERRORS as error:
            raise SimulationError(
                f"--partition {self._path}: pyarrow cannot divide the file ({error}); export it again"
            ) from error
