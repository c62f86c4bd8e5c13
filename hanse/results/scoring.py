"""Predicts the rows of a file part by part, so that a row with a fault costs no other row its answer."""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Iterator, Mapping
from typing import Any, cast

import numpy as np

from federation.analytics.reader import batches, cells, notation, streams, whole_columns
from federation.api import sentences
from federation.serving import predictors, protocol
from hanse.common.session.errors import Refused


@dataclasses.dataclass
class Answers:
    """Holds the results for one part.

    rows: the indices of the rows that `outputs` has, in ascending order. A row with an error may be one.
    warnings: each with the index of its row. errors: by that index.
    """

    rows: cells.Indices
    outputs: Mapping[str, Any]
    warnings: list[tuple[int, str]]
    errors: dict[int, str]


def check_inputs(predictor: predictors.Predictor) -> None:
    """Raise Refused unless each input of the predictor can be a column."""
    if not predictor.inputs:
        raise Refused(
            "the model cannot read a table, because its predictor does not declare `inputs`; add them to the "
            "app, and pass it with --app DIR"
        )
    for tensor in predictor.inputs:
        if tensor.shape not in ((-1,), (-1, 1)):
            raise Refused(
                f'the model cannot read a table, because its input "{tensor.name}" has the shape '
                f"{list(tensor.shape)} instead of one value per row; query it with `hanse serve`"
            )


def check_columns(predictor: predictors.Predictor, stream: streams.Stream) -> None:
    """Raise Refused unless the file has exactly one column for each input."""
    layout, keys = stream.layout, {notation.key(tensor.name) for tensor in predictor.inputs}
    if missing := [
        tensor.name for tensor in predictor.inputs if notation.key(tensor.name) not in stream.places
    ]:
        step = "rename or add them"
        if predictor.optional.issuperset(missing):
            step += " (their cells may be empty)"
        raise Refused(
            f"{layout.title} has no column for the model's inputs {sentences.listed(missing)}, so {step}; "
            f"its columns are {sentences.listed(layout.header, 30)}"
        )
    known = keys | (predictor.table.skipped if predictor.table else frozenset())
    for key, place in stream.places.items():
        # The reader adds its place to a name that came before.
        if key not in known and (first := key.removesuffix(f" ({place + 1})")) in keys:
            raise Refused(f"{layout.title} has two columns {first}; remove or rename one")


def score(predictor: predictors.Predictor, stream: streams.Stream) -> Iterator[tuple[streams.Part, Answers]]:
    """Yield each part with its answers. Raises: table_formats.Unreadable, OSError, Refused."""
    inputs = {notation.key(tensor.name): tensor for tensor in predictor.inputs}
    if (reader := predictor.cell_reader) is None:
        whole = stream.open_whole_columns(())
        gaps = {key: cells.GAPS for key, tensor in inputs.items() if tensor.data_type != protocol.BYTES}
        for part in stream.read(gaps, {}):
            errors = dict(part.problems)
            tensors = {}
            for key, tensor in inputs.items():
                if key in gaps:
                    values = _to_numbers(part.columns[key], tensor, whole, errors)
                else:
                    values = _to_strings(part.texts[stream.places[key]])
                tensors[tensor.name] = values.reshape(tensor.shape)
            answers = _ask(predictor, tensors, np.delete(np.arange(len(part)), list(errors)))
            yield part, dataclasses.replace(answers, errors=answers.errors | errors)
        return
    whole = stream.open_whole_columns(reader.measures)
    read, model = reader.open(whole), cast(Any, predictor.call)
    for part in stream.read(reader.gap_words, reader.foreign_signs):
        rows = read(part.columns)
        numbers = {key: column.numbers for key, column in rows.table.columns.items()}
        warnings = [*rows.warnings, *model.warn_of_table(rows.table), *predictor.warn_of_far_values(numbers)]
        outputs = model.predict_table(rows.table)
        yield part, Answers(np.arange(len(part)), outputs, warnings, rows.errors | part.problems)


def _to_strings(texts: Any) -> protocol.Values:
    different, places = batches.encoded(texts)
    return np.array([text.strip().encode() for text in different], object)[places]


def _to_numbers(
    column: cells.Column, tensor: protocol.Tensor, whole: whole_columns.WholeColumns, errors: dict[int, str]
) -> protocol.Values:
    """Return a column with the type of an input. errors: gets the rows whose cells do not have that type."""
    causes = {}

    def read(text: str) -> cells.Value:
        if text.lower() in protocol.BOOLEANS:
            return float(protocol.BOOLEANS[text.lower()])
        causes[text] = f'{tensor.name} "{text[:40]}" is not a number'
        try:
            if notation.has_two_meanings(text):
                return whole.read_number(notation.key(tensor.name), text)
        except whole_columns.TwoMeanings as error:
            causes[text] = str(error)
        return text

    column = column.with_texts(read)
    for row in np.flatnonzero(column.codes != cells.NO_TEXT).tolist():
        errors.setdefault(row, causes[column.texts[column.codes[row]]])
    with np.errstate(invalid="ignore", over="ignore"):
        values = column.numbers.astype(protocol.DATA_TYPES[tensor.data_type])
    for row in np.flatnonzero(values != column.numbers).tolist() if values.dtype.kind != "f" else ():
        number = column.numbers[row]
        cause = "is missing" if math.isnan(number) else f"{number:g} is not a value of {tensor.data_type}"
        errors.setdefault(row, f"{tensor.name} {cause}")
    return values


def _ask(predictor: predictors.Predictor, tensors: protocol.Tensors, rows: cells.Indices) -> Answers:
    """Predict these rows. If the predictor fails, halve them until the rows that it fails for are alone."""
    if not len(rows):
        return Answers(rows, {}, [], {})
    inputs = {name: values[rows] for name, values in tensors.items()}
    try:
        outputs = {name: np.asarray(values) for name, values in predictor(inputs).items()}
        warnings = [(int(rows[index]), sentence) for index, sentence in predictor.warnings(inputs)]
    except Exception as error:  # the app's code may raise anything
        if len(rows) == 1:
            cause = f"the predictor failed with {type(error).__name__}: {error}"
            is_refusal = isinstance(error, protocol.InvalidRequest)
            return Answers(rows[:0], {}, [], {int(rows[0]): str(error) if is_refusal else cause})
        first, second = (_ask(predictor, tensors, half) for half in np.array_split(rows, 2))
        parts = [answers.outputs for answers in (first, second) if answers.outputs]
        return Answers(
            np.concatenate([first.rows, second.rows]),
            {name: np.concatenate([part[name] for part in parts]) for name in (parts[0] if parts else ())},
            first.warnings + second.warnings,
            first.errors | second.errors,
        )
    for name, values in outputs.items():
        if values.shape[:1] != (len(rows),):
            raise Refused(
                f'the model\'s output "{name}" has no value for each row; query it with `hanse serve`'
            )
    return Answers(rows, outputs, warnings, {})
