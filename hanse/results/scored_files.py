"""Writes the rows of a table with their predictions as CSV, in which no cell is a spreadsheet's formula."""

from __future__ import annotations

import dataclasses
import io
from collections.abc import Collection, Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any, BinaryIO, Final

import numpy as np
from arro3 import compute, core
from arro3.io import write_csv

from federation.analytics.reader import batches, notation, streams, table_formats
from federation.api.text import untrusted_text
from federation.serving import predictors
from hanse.common.display import view
from hanse.common.session.errors import Refused
from hanse.common.session.reporter import Reporter
from hanse.results import scoring

_REPORTED_ERRORS: Final = 5


@dataclasses.dataclass
class Counts:
    """How many rows were written, and how many of them have a warning, or an error and no prediction."""

    rows: int = 0
    warnings: int = 0
    errors: int = 0


def write(predictor: predictors.Predictor, table: Path, to: BinaryIO, reporter: Reporter) -> Counts:
    """Write each row of a table with the outputs, a `warning` and an `error`. Raises: Refused, OSError."""
    scoring.check_inputs(predictor)
    counts, progress = Counts(), view.at_intervals(reporter.progress)
    output_names: list[str] = []
    try:
        stream = streams.Stream(table, [tensor.name for tensor in predictor.inputs])
        scoring.check_columns(predictor, stream)
        for part, answers in scoring.score(predictor, stream):
            outputs = dict(_to_columns(answers, len(part)))
            output_names = output_names or list(outputs) or _list_declared_outputs(predictor, answers)
            warnings = _join(warning for warning in answers.warnings if warning[0] not in answers.errors)
            columns = [
                *map(_escape, part.texts),
                *(outputs.get(name, _to_sparse({}, len(part))) for name in output_names),
                *(_to_sparse(texts, len(part)) for texts in (warnings, answers.errors)),
            ]
            _write_part(columns, _name_columns(stream.layout, output_names), to, has_header=not counts.rows)
            for row in sorted(answers.errors)[: max(_REPORTED_ERRORS - counts.errors, 0)]:
                reporter.note(f"row {counts.rows + row + 1}: {untrusted_text.one_line(answers.errors[row])}")
            counts.rows += len(part)
            counts.warnings += len(warnings)
            counts.errors += len(answers.errors)
            progress(f"{counts.rows:,} rows")
    except table_formats.Unreadable as error:
        raise Refused(str(error)) from error
    if not counts.rows:
        raise Refused(f"{table} has a header and no row")
    for sentence in stream.left_out:
        reporter.note(f"{table}: {sentence}")
    return counts


def _list_declared_outputs(predictor: predictors.Predictor, answers: scoring.Answers) -> list[str]:
    """Return the outputs for the header if no row of the first part has an answer. Raises: Refused."""
    if not predictor.outputs or any(tensor.shape != (-1,) for tensor in predictor.outputs):
        cause = untrusted_text.one_line(answers.errors[0])
        raise Refused(f"none of the first {len(answers.errors):,} rows can be predicted; row 1: {cause}")
    return [tensor.name for tensor in predictor.outputs]


def _name_columns(layout: table_formats.Layout, output_names: Collection[str]) -> list[str]:
    """The file often has the label too, and may be the result of an earlier prediction."""
    names, keys = list(layout.titles), set(map(notation.key, layout.header))
    for new_name in (*output_names, "warning", "error"):
        name = new_name
        while name.casefold() in keys:
            name = f"predicted {name}" if new_name in output_names else f"{name}_"
        names.append(name)
        keys.add(name.casefold())
    return [str(untrusted_text.cell(name)) for name in names]


def _to_columns(answers: scoring.Answers, count: int) -> Iterator[tuple[str, core.Array]]:
    """Yield a column for each value that an output has for a row. A row with an error gets empty cells."""
    places = np.full(count, -1)
    places[answers.rows] = np.arange(len(answers.rows))
    places[list(answers.errors)] = -1
    for name, output in answers.outputs.items():
        for index in np.ndindex(output.shape[1:]):
            column = _to_arrow(output[(slice(None), *index)])
            yield f"{name}{list(index) or ''}", _take(column, places) if answers.errors else column


def _to_arrow(values: Any) -> core.Array:
    if values.dtype.kind == "b":
        return core.Array(values.tolist(), core.DataType.bool())
    if values.dtype.kind in "iuf":
        return core.Array.from_numpy(np.ascontiguousarray(values))
    texts = values.tolist()
    if values.dtype.kind != "U":
        texts = [text.decode(errors="replace") if isinstance(text, bytes) else str(text) for text in texts]
    return _escape(core.Array(texts, batches.TEXT))


def _take(column: core.Array, places: Any) -> core.Array:
    """Return the cells at these places, with an empty one for -1."""
    indices = core.Array.from_numpy(places).cast(core.DataType.uint64())  # a negative number becomes null
    return column.take(indices)


def _join(warnings: Iterable[tuple[int, str]]) -> dict[int, str]:
    joined: dict[int, str] = {}
    for row, sentence in warnings:
        joined[row] = f"{joined[row]}; {sentence}" if row in joined else sentence
    return joined


def _to_sparse(texts: Mapping[int, str], count: int) -> core.Array:
    places = np.full(count, -1)
    places[list(texts)] = np.arange(len(texts))
    return _take(_escape(core.Array(list(texts.values()), batches.TEXT)), places)


def _escape(texts: core.Array) -> core.Array:
    """Mark each cell that a spreadsheet would take for a formula. A negative number stays a number."""
    if texts.null_count == len(texts):
        return texts
    # Most columns are settled by the range of their first characters, without a look at each cell.
    lowest, highest = (str(find(texts).as_py())[:1] for find in (compute.min, compute.max))
    if not any(lowest <= start <= highest for start in untrusted_text.FORMULA_STARTS):
        return texts
    if texts.cast(core.DataType.float64()).null_count == texts.null_count:
        return texts
    return batches.converted(texts, _escape_cell)


def _escape_cell(text: str) -> str:
    escaped = str(untrusted_text.cell(text))
    return text if escaped == text or notation.number(text) is not None else escaped


def _write_part(columns: list[core.Array], names: list[str], to: BinaryIO, *, has_header: bool) -> None:
    """Arrow writes into memory, because it would hide the cause of an OSError."""
    buffer = io.BytesIO()
    write_csv(core.Table.from_arrays(columns, names=names), buffer, header=has_header)
    unwritten = buffer.getbuffer()
    while unwritten:  # an unbuffered stream may take only a part, and reports a full disk at the next call
        unwritten = unwritten[to.write(unwritten) :]
