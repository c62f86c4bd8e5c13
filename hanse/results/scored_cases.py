"""Asks a predictor for each file in a folder, and writes the results into another folder.

The files that it returns keep the names and subfolders of their cases. `predictions.csv` has a row for each
case, with its other outputs, a `warning` and an `error`. A run that has not ended leaves a `case_journal`,
from which the next one continues.
"""

from __future__ import annotations

import contextlib
import csv
import io
import json
import os
import shutil
import tempfile
from collections.abc import Collection, Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any, Final

import numpy as np

from federation.api import sentences
from federation.api.text import untrusted_text
from federation.serving import file_cases, predictors, protocol
from federation.system import durable, scratch
from hanse.common import row_copies
from hanse.common.display import view
from hanse.common.session.errors import Refused
from hanse.common.session.reporter import Reporter
from hanse.results import case_journal
from hanse.results.case_journal import TABLE, Row
from hanse.results.scored_files import Counts

_MOST_VALUES_IN_A_CELL: Final = 1000
_REPORTED_ERRORS: Final = 5
_CRASH: Final = "the predictor crashed or was killed while it worked on this file"


def write(
    predictor: predictors.Predictor, version: str, source: Path, to: Path, reporter: Reporter
) -> Counts:
    """Predict a file, or all files below a folder. Only results of an unfinished equal run are replaced.

    version: differs between models that may give different answers.

    Raises: Refused, OSError.
    """
    file_input = predictor.file_input
    assert file_input is not None
    further = [tensor.name for tensor in predictor.inputs if tensor != file_input]
    if needed := [name for name in further if name not in predictor.optional]:
        raise Refused(f"the predictor also needs {sentences.listed(needed)}; add that to its `optional`")
    if source.is_dir() and to.resolve().is_relative_to(source.resolve()):
        raise Refused(
            f"--to {to} is within {source}, where results would become cases; choose another folder"
        )
    cases = _list_cases(file_input, source, reporter)
    if to.exists() and not to.is_dir():
        raise Refused(f"--to {to} is a file, and this model's results need a folder; choose another name")
    journal = case_journal.Journal(to, version, source)
    _check_targets(predictor, cases, to, set(journal.list_results()))
    if not to.exists():
        to.mkdir(row_copies.DIRECTORY_MODE)
        (to / ".gitignore").write_text("*\n", encoding="utf-8")
    with journal.opened():
        rows = _predict_all(predictor, cases, to, journal, reporter)
    return Counts(len(rows), *(sum(bool(row[column]) for row in rows) for column in ("warning", "error")))


def _predict_all(
    predictor: predictors.Predictor,
    cases: Mapping[Path, Path],
    to: Path,
    journal: case_journal.Journal,
    reporter: Reporter,
) -> list[Row]:
    """Return the rows of the finished table, which gets each one as soon as it is made."""
    rows = journal.list_finished(cases)
    columns = _write_table(rows.values(), to / TABLE) if rows else []
    if rows:
        reporter.note(f"continuing after {len(rows):,} files that an earlier run has finished")
    progress, errors = view.at_intervals(reporter.progress), 0
    with scratch.directory("cases") as place, scratch.guard(place) as set_last_words:
        for number, (case, path) in enumerate(cases.items()):
            progress(f"{number:,} of {len(cases):,} files")
            if (row := rows.get(name := case.as_posix())) is None:
                set_last_words(
                    untrusted_text.one_line(f"hanse: {name}: {_CRASH}; run the command again to skip it")
                )
                with journal.attempt(name, path, _CRASH), tempfile.TemporaryDirectory(dir=place) as directory:
                    rows[name] = row = _predict(predictor, case, path, Path(directory), to, journal)
                journal.record(name, row=row)
                if row.keys() <= set(columns):
                    with (to / TABLE).open("ab") as table:
                        table.write(_format([[row.get(column, "") for column in columns]]))
                else:
                    columns = _write_table(rows.values(), to / TABLE)
            errors += bool(row["error"])
            if row["error"] and errors <= _REPORTED_ERRORS:
                reporter.note(untrusted_text.one_line(f"{name}: {row['error']}"))
    return list(rows.values())


def _list_cases(file_input: protocol.Tensor, source: Path, reporter: Reporter) -> dict[Path, Path]:
    """Return the files that the predictor takes, by their paths within the source."""
    files = {Path(source.name): source}
    if source.is_dir():
        files = {path.relative_to(source): path for path in sorted(_walk(source, frozenset()))}
    cases = {name: path for name, path in files.items() if file_cases.find_extension(file_input, name.name)}
    extensions = " or ".join(file_input.extensions)
    if not cases:
        raise Refused(f"{source} has no file that ends in {extensions}; the model takes only those")
    if skipped := [str(name) for name in files if name not in cases]:
        reporter.note(f"skipped, because they do not end in {extensions}: {sentences.listed(skipped)}")
    return cases


def _walk(folder: Path, parents: frozenset[Path]) -> Iterator[Path]:
    """Yield all but hidden files. Links are followed, because datasets are often assembled from them."""
    if (resolved := folder.resolve()) in parents:
        return
    for path in folder.iterdir():
        if not path.name.startswith("."):
            yield from _walk(path, parents | {resolved}) if path.is_dir() else [path]


def _locate_result(predictor: predictors.Predictor, case: Path, output: str, extension: str) -> Path:
    """Return a result's path within the results. Several outputs have a subfolder each."""
    assert predictor.file_input is not None
    stem = case.name[: -len(file_cases.find_extension(predictor.file_input, case.name))]
    folder = Path(output) if len(predictor.file_outputs) > 1 else Path()
    return folder / case.with_name(stem + extension)


def _check_targets(
    predictor: predictors.Predictor, cases: Mapping[Path, Path], to: Path, ours: Collection[Path]
) -> None:
    owners = {Path(TABLE): Path(TABLE)}
    for case in cases:
        for output in predictor.file_outputs.values():
            for extension in output.extensions:
                result = _locate_result(predictor, case, output.name, extension)
                if owners.setdefault(result, case) != case:
                    raise Refused(f"{owners[result]} and {case} would both give {result}; rename one of them")
    if taken := next((path for path in owners if path not in ours and os.path.lexists(to / path)), None):
        raise Refused(f"{to / taken} exists, and is not replaced; remove it, or choose another folder")


def _predict(
    predictor: predictors.Predictor,
    case: Path,
    original: Path,
    directory: Path,
    to: Path,
    journal: case_journal.Journal,
) -> Row:
    """Return a case's row. Raises: OSError if its results cannot be stored."""
    assert predictor.file_input is not None
    row: Row = {"file": case.as_posix()}
    try:
        file = file_cases.place_input(predictor.file_input, directory, case.name)
        shutil.copyfile(original, file)
        answer = file_cases.ask(predictor, file, {}, directory)
        for name, values in answer.outputs.items():
            row[_name_column(name)] = "" if name in predictor.file_outputs else _to_cell(name, values)
    except Exception as error:  # a library may raise anything for a damaged file
        if isinstance(error, OSError) and durable.is_full(error):
            raise
        is_explained = isinstance(error, protocol.InvalidRequest | protocol.InvalidAnswer)
        cause = str(error) if is_explained else f"{type(error).__name__}: {error}"
        return {"file": row["file"], "warning": "", "error": cause.replace(f"{directory}/", "")}
    with contextlib.ExitStack() as results:
        for output in predictor.file_outputs.values():
            path = answer.outputs[output.name]
            result = _locate_result(
                predictor, case, output.name, file_cases.find_extension(output, path.name)
            )
            journal.add_result(case.as_posix(), result)
            (to / result).parent.mkdir(parents=True, exist_ok=True)
            partial = results.enter_context(durable.replacing(to / result))
            partial.touch(row_copies.FILE_MODE)
            shutil.copyfile(path, partial)
            row[_name_column(output.name)] = result.as_posix()
    return row | {"warning": "; ".join(sentence for _, sentence in answer.warnings), "error": ""}


def _name_column(output: str) -> str:
    return f"predicted {output}" if output in ("file", "warning", "error") else output


def _to_cell(name: str, values: Any) -> object:
    if values.size > _MOST_VALUES_IN_A_CELL:
        raise protocol.InvalidAnswer(f"output {name} has {values.size:,} values; let it be a file")
    items = [
        item.decode(errors="replace") if isinstance(item, bytes) else item
        for item in np.ravel(values).tolist()
    ]
    return items[0] if len(items) == 1 else json.dumps(items, default=str)


def _write_table(rows: Collection[Row], file: Path) -> list[str]:
    """Replace the table, and return its columns."""
    names = sorted(
        dict.fromkeys(name for row in rows for name in row), key=lambda name: name in ("warning", "error")
    )
    with row_copies.replace_file(file) as stream:
        stream.write(_format([names, *([row.get(name, "") for name in names] for row in rows)]))
    return names


def _format(lines: Iterable[Iterable[object]]) -> bytes:
    text = io.StringIO()
    csv.writer(text, lineterminator="\n").writerows(map(untrusted_text.cell, cells) for cells in lines)
    return text.getvalue().encode(errors="backslashreplace")
