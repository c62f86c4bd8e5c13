"""Lets `mlflow.pyfunc.load_model` answer with the predictor of a model's app.

A logged model contains a copy of this module and of those that it imports, which
`coordinator/tracker/model_loader.py` makes. So they may import only the packages that it lists. Like any
pyfunc model, one of Hanse runs the code that is stored with it.
"""

from __future__ import annotations

import dataclasses
import hashlib
import logging
import math
import shutil
import sys
import tempfile
import tomllib
import weakref
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import numpy as np

from federation.apps import bundle
from federation.apps.errors import AppError
from federation.models import personal_state, stored_models
from federation.serving import file_cases, predictors, protocol, table_imports

_PREFIX = "hanse-predictor-"

_log = logging.getLogger(__name__)


class NotLoadable(Exception):
    """A folder has no model that can answer. The text is one sentence with the next step."""


@dataclasses.dataclass(frozen=True)
class NamedFile:
    """A file that Hanse's SDK passes by its path. No request to MLflow can create one."""

    path: Path


class Model:
    """Answers MLflow's calls with the app's predictor.

    state: an edge's own; None for the shared model.

    Raises: NotLoadable, OSError.
    """

    def __init__(self, directory: Path, state: personal_state.Records | None = None) -> None:
        app = Path(tempfile.mkdtemp(prefix=_PREFIX))
        weakref.finalize(self, shutil.rmtree, app, ignore_errors=True)
        try:
            stored = stored_models.open_model(directory)
            if stored.app is None:
                raise NotLoadable(f"{directory}: there is no {stored_models.APP}; fetch the model again")
            bundle.unpack(stored.app, app)
            table_imports.redirect(app, __name__.partition(".")[0])
            _link_declared_files(directory / stored_models.DECLARED_FILES, app)
            _forget_modules(app)
            self._predictor = predictors.load(app, stored, state=state)
        except (AppError, predictors.NoPredictor, stored_models.ModelUnreadable) as error:
            raise NotLoadable(str(error)) from error

    def predict(self, model_input: Any, params: Mapping[str, Any] | None = None) -> Any:
        """Return a data frame for a data frame, and otherwise arrays by name.

        model_input: a pandas.DataFrame, values by column, a list of rows, or the array of the only input.

        Raises: ValueError if the model cannot use the input.
        """
        is_frame = hasattr(model_input, "iloc")
        if self._predictor.has_files:
            return self._predict_cases(model_input, is_frame=is_frame)
        try:
            request = self._read(self._columns(model_input), is_frame=is_frame)
            outputs = self._predictor(request.inputs)
        except protocol.InvalidRequest as error:
            raise ValueError(str(error)) from None
        if is_frame and (
            missing := [tensor.name for tensor in self._predictor.inputs if tensor.name not in request.inputs]
        ):
            _log.warning("the data frame has no column for these inputs: %s", ", ".join(missing))
        if rows := {row + 1 for row, _ in (*request.warnings, *self._predictor.warnings(request.inputs))}:
            _log.warning(  # the sentences quote values, which no log may have
                "rows with values unlike the model's data: %d, the first is row %d; "
                "`hanse serve` names the values",
                len(rows),
                min(rows),
            )
        arrays = {name: np.asarray(values) for name, values in outputs.items()}
        if not is_frame or any(values.shape[:1] != (len(model_input),) for values in arrays.values()):
            return arrays
        return type(model_input)(
            {name: _to_series(values) for name, values in arrays.items()}, index=model_input.index
        )

    def _predict_cases(self, model_input: Any, *, is_frame: bool) -> Any:
        """Ask a predictor with files once for each row. A file is its bytes, in both directions."""
        names = {tensor.name for tensor in self._predictor.inputs}
        columns = {
            name: [values]
            if isinstance(values, bytearray | NamedFile) or np.isscalar(values)
            else list(values)
            for name, values in self._columns(model_input).items()
            if name in names or not is_frame
        }
        answers = [
            self._predict_case(dict(zip(columns, row, strict=True)))
            for row in zip(*columns.values(), strict=True)
        ]
        if not answers:
            raise ValueError(f"there is no case; pass {', '.join(sorted(names))}")
        outputs = {name: [answer[name] for answer in answers] for name in answers[0]}
        if is_frame:
            return type(model_input)(outputs, index=model_input.index)
        files = self._predictor.file_outputs
        return {name: np.array(values, object if name in files else None) for name, values in outputs.items()}

    def _predict_case(self, row: dict[str, Any]) -> dict[str, Any]:
        file_input, file = self._predictor.file_input, None
        with tempfile.TemporaryDirectory(prefix="hanse-case-") as place:
            if file_input is not None:
                content, name = row.pop(file_input.name, None), ""
                if isinstance(content, NamedFile):
                    name, content = content.path.name, content.path.read_bytes()
                if not isinstance(content, bytes | bytearray):
                    raise ValueError(f"input {file_input.name} must be the bytes of a file")
                file = file_cases.place_input(file_input, Path(place), name)
                file.write_bytes(content)
            request = self._read({name: [value] for name, value in row.items()}, is_frame=False)
            answer = file_cases.ask(self._predictor, file, request.inputs, Path(place))
            if answer.warnings:
                _log.warning("the predictor doubts a case; `hanse predict` shows why")
            return {
                name: value.read_bytes()
                if isinstance(value, Path)
                else value[0]
                if len(value) == 1
                else value
                for name, value in answer.outputs.items()
            }

    @property
    def file_input(self) -> str:
        """The name of the input that is a file; empty if there is none."""
        return self._predictor.file_input.name if self._predictor.file_input else ""

    def _read(self, values_by_name: Mapping[Any, Any], *, is_frame: bool) -> protocol.Request:
        """Return the tensors that a request with these values would have. Raises: ValueError."""
        predictor, table = self._predictor, self._predictor.table
        inputs = {tensor.name: tensor for tensor in predictor.inputs}
        columns = protocol.respell(
            {str(name): values for name, values in values_by_name.items()},
            protocol.list_spellings(predictor.inputs),
            frozenset() if table is None else table.skipped,
        )
        if is_frame and columns.keys() & inputs.keys():  # as in MLflow, it may have labels and ids too
            columns = {name: values for name, values in columns.items() if name in inputs}
            reader = predictor.cell_reader
            missing = [name for name in inputs if name not in columns]
            if missing and reader and not reader.keeps_old_answers:
                raise ValueError(f"the data frame has no column {', '.join(missing)}; rename or add it")
        if table is None:
            return protocol.Request(
                {name: _tensor(values, inputs.get(name)) for name, values in columns.items()}
            )
        cells = {name: _to_cells(values) for name, values in columns.items()}
        return protocol.read_cells(cells, predictor.inputs, predictor.optional, table)

    def _columns(self, model_input: Any) -> Mapping[Any, Any]:
        if hasattr(model_input, "iloc"):
            inputs = {tensor.name for tensor in self._predictor.inputs}
            if doubled := inputs.intersection(model_input.columns[model_input.columns.duplicated()]):
                raise ValueError(f"the data frame has two columns {min(doubled)}; remove one")
            return {name: _to_values(series) for name, series in model_input.items()}
        if isinstance(model_input, Mapping):
            return model_input
        if isinstance(model_input, list) and all(isinstance(row, Mapping) for row in model_input):
            names = dict.fromkeys(name for row in model_input for name in row)
            return {name: [row.get(name) for row in model_input] for name in names}
        if self.file_input:
            return {self.file_input: model_input}
        if len(self._predictor.inputs) != 1:
            raise ValueError("the model takes its inputs by name; pass a data frame or a dictionary")
        return {self._predictor.inputs[0].name: model_input}


def _to_values(series: Any) -> Any:
    """Return a column of a data frame as an array of numbers, or as a list with None for a missing value."""
    if isinstance(series.dtype, np.dtype) and series.dtype.kind in "iuf":
        return series.to_numpy()
    values = series.to_numpy(object, copy=True)
    values[series.isna().to_numpy()] = None  # pandas has several marks for a missing value
    return values.tolist()


def _to_cells(values: Any) -> Any:
    """Return a column as a list or an array. A masked cell is missing, whatever value lies under its mask."""
    if isinstance(values, list):
        return values
    array = np.atleast_1d(values)
    if not hasattr(array, "mask"):
        return array
    if array.dtype.kind == "f":
        return np.ma.filled(array, np.nan)
    return [None if cell is np.ma.masked else cell for cell in array]


def _to_series(values: protocol.Values) -> Any:
    """Return an output as pandas takes it for a column. For a matrix, each cell is one of its rows."""
    return values if values.ndim == 1 and values.dtype.kind in "biufU" else list(values)


def _tensor(values: Any, declared: protocol.Tensor | None) -> protocol.Values:
    """Return values with the type that a request would give them. Raises: ValueError."""
    array = np.atleast_1d(values)
    if declared.data_type == protocol.BYTES if declared else array.dtype.kind in "US":
        return np.array([_encoded(value) for value in np.array(values, object).flat], object).reshape(
            array.shape
        )
    if declared is None:
        return array
    try:
        with np.errstate(invalid="ignore"):
            converted = array.astype(protocol.DATA_TYPES[declared.data_type])
    except (OverflowError, TypeError, ValueError) as error:
        raise ValueError(f"input {declared.name}: {error}") from None
    if converted.dtype.kind != "f" and not np.array_equal(converted, array):
        raise ValueError(f"input {declared.name} has values that are not {declared.data_type}")
    return converted


def _encoded(value: object) -> bytes:
    if value is None or (isinstance(value, float) and math.isnan(value)):
        return b""
    return value if isinstance(value, bytes) else str(value).encode()


def _link_declared_files(source: Path, app: Path) -> None:
    """Give the app the files of its lock. The lock's own reader needs packages that MLflow may lack."""
    lock = app / bundle.LOCK_FILE
    if not lock.is_file() or not bundle.is_lock(lock.read_bytes()):
        return
    for row in tomllib.loads(lock.read_text("utf-8-sig"))["tool"]["hanse"].get("files", ()):
        file, link = source / row["path"], app / row["path"]
        if bundle.why_unsafe(row["path"]) or not file.is_file() or _sha256(file) != row["hashes"]["sha256"]:
            raise NotLoadable(
                f"the model lacks the app's file {bundle.shown(row['path'])} as it was locked; copy it from "
                f"the app's directory to the same path below {source}"
            )
        link.parent.mkdir(parents=True, exist_ok=True)
        if not link.exists():
            link.symlink_to(file.resolve())


def _sha256(file: Path) -> str:
    with file.open("rb") as stream:
        return hashlib.file_digest(stream, "sha256").hexdigest()


def _forget_modules(app: Path) -> None:
    """Let the app's modules be imported again. A model that was loaded before may have other versions."""
    package = predictors.reference(app).partition(":")[0].partition(".")[0]
    own_names = {path.stem for path in app.iterdir()}
    for name, module in list(sys.modules.items()):
        top = name.partition(".")[0]
        if top in own_names and (top == package or _PREFIX in str(getattr(module, "__file__", ""))):
            del sys.modules[name]


def _load_pyfunc(path: str) -> Model:
    """MLflow calls this with the model's folder."""
    return Model(Path(path))
