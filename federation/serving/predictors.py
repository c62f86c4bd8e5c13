"""Loads the predictor of an app: the object that answers requests with a trained model.

The app's `pyproject.toml` names a function, as `module:function`:

    [tool.hanse]
    predictor = "heart.serve:load"

It gets the model's arrays by name, once, and returns a callable that takes numpy arrays by input name and
returns arrays by output name. The function also gets each of these that it has as a parameter:

    run_config: the run config with which the model was trained.
    files: the directory with the files that the ServerApp wrote.
    state: for an app with `personal-state`, the arrays of each record that this edge's evaluation has left in
        `context.state`. It is empty where no edge's state is served, as on the hub.

The callable may have these attributes:

    inputs, outputs: names with a data type of the protocol, or with (data type, shape). The default shape is
        [-1]. Without `inputs`, requests are not checked. For ("FILE", extensions), see `file_cases`.
    maximum_request_bytes: the largest request that a server accepts.
    optional: the inputs that a request may leave out.
    usual: the mean and the standard deviation of inputs, by name. Metrics measure a drift from them, and
        an answer warns of a value that is more than FAR_DEVIATIONS away.
    warnings: a function that takes the inputs, and yields a row's index and a sentence for each other doubt.
    description, units: what the model predicts, and the units of inputs by name, for people.
    choices: the values of inputs, by name, that the form of `hanse serve` offers.
    example: a value, or a list of values, for each input of an example request.

A ValueError that the callable raises is the caller's mistake, and its text is the answer.

A predictor of `federation.tables.serving` also gets the settings of its training from this loader, and then
reads cells as that training did. Its module is not imported here, because other apps may lack its packages.
"""

from __future__ import annotations

import atexit
import contextlib
import dis
import functools
import importlib
import inspect
import json
import pathlib
import re
import shutil
import sys
import tempfile
import tomllib
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any

import numpy as np
import numpy.typing as npt

from federation.apps import bundle, config, errors
from federation.models import data_use, personal_state, stored_models
from federation.serving import protocol

if TYPE_CHECKING:
    from federation.analytics.training import served_cells

KEY = "predictor"
FILE = "FILE"
FAR_DEVIATIONS = 4
_LONGEST_EXAMPLE_CHARACTERS = 2000
_EXTENSION = re.compile(r"(\.[A-Za-z0-9_-]+)+")
_TABLE = "[tool.hanse]"


class NoPredictor(Exception):
    """The app cannot answer requests. The text is one sentence with the next step."""


class Predictor:
    """A predictor of an app, with the description of its inputs and outputs."""

    def __init__(
        self,
        call: Callable[..., Any],
        name: str,
        cell_reader: served_cells.CellReader | None = None,
    ) -> None:
        """Read the attributes of what the app's function `name` has returned. Raises: NoPredictor.

        cell_reader: for a model of a table.
        """
        if not callable(call):
            raise NoPredictor(
                f"{name} returned a {type(call).__name__}; let it return a function or a callable object"
            )
        self.call, self.cell_reader = call, cell_reader
        self.table = None
        if cell_reader is not None:
            self.table = protocol.TableCells(cell_reader.skipped, cell_reader.read_request)
        self.inputs = _tensors(name, "inputs", getattr(call, "inputs", None))
        self.outputs = _tensors(name, "outputs", getattr(call, "outputs", None))
        self.file_input = _find_file_input(name, self.inputs)
        self.file_outputs = {tensor.name: tensor for tensor in self.outputs if tensor.extensions}
        self.maximum_request_bytes = _read_maximum(name, getattr(call, "maximum_request_bytes", None))
        self._takes_directory = self.has_files and "directory" in _list_further_parameters(call)
        if self.file_outputs and not self._takes_directory:
            raise NoPredictor(
                f"the predictor from {name} returns a file; give it the parameter `directory` after its "
                "inputs, and write the file there"
            )
        self.optional = frozenset(map(str, getattr(call, "optional", None) or ()))
        self.usual = _pairs(name, getattr(call, "usual", None) or {})
        self.choices = _choices(getattr(call, "choices", None))
        # An older app may use the following attributes for something else.
        description, units = getattr(call, "description", ""), getattr(call, "units", None)
        self.description = description if isinstance(description, str) else ""
        self.units = (
            {str(key): str(unit) for key, unit in units.items()} if isinstance(units, Mapping) else {}
        )
        self._warnings = getattr(call, "warnings", None)
        self._example = dict(getattr(call, "example", None) or {})

    @property
    def has_files(self) -> bool:
        """Whether it takes or returns a file. It is then asked through `file_cases`."""
        return bool(self.file_input or self.file_outputs)

    def read(self, body: protocol.Body) -> protocol.Request:
        """Return the named arrays of a request.

        Raises: protocol.InvalidRequest, with an example if the body has another form than a request.
        """
        try:
            return protocol.read(body.data, body.json_length, self.inputs, self.optional, self.table)
        except protocol.WrongForm as error:
            raise protocol.WrongForm(error.reason, self._short_example, error.for_people) from error

    @functools.cached_property
    def _short_example(self) -> str:
        examples = {tensor.name: self.example_of(tensor) for tensor in self.inputs}
        columns = {name: values.tolist() for name, values in examples.items() if values is not None}
        text = json.dumps(columns, default=str)
        return text if columns and len(text) <= _LONGEST_EXAMPLE_CHARACTERS else protocol.EXAMPLE

    def __call__(self, tensors: protocol.Tensors, directory: pathlib.Path | None = None) -> Mapping[str, Any]:
        """Return the outputs for the inputs of a request.

        Args:
            tensors: That of a file holds its path.
            directory: Where a predictor with files may write.

        Raises: protocol.InvalidRequest, InvalidAnswer, and any exception of the app.
        """
        inputs = self._fit(tensors)
        try:
            outputs = self.call(inputs, directory=directory) if self._takes_directory else self.call(inputs)
        except ValueError as error:
            text = str(error) or "the model cannot use these values"
            raise protocol.InvalidRequest(text, text if _is_worded_by_app(error) else "") from error
        except SystemExit as error:  # as a wrapped command does for a bad file
            raise RuntimeError(f"the predictor called exit({error.code})") from error
        except OverflowError as error:
            raise protocol.InvalidRequest("a value is too large for the model") from error
        except Exception as error:
            if empty := next((name for name, values in tensors.items() if not values.size), None):
                raise protocol.InvalidRequest(f"input {empty} has no values; send at least one") from error
            raise
        if not isinstance(outputs, Mapping) or not outputs:
            raise protocol.InvalidAnswer(
                f"the predictor returned a {type(outputs).__name__}, want arrays by name"
            )
        return outputs

    def warnings(self, tensors: protocol.Tensors) -> Iterator[tuple[int, str]]:
        """Yield a row's index and a sentence for each reason to doubt the answer to these valid inputs."""
        inputs = self._fit(tensors)
        if callable(self._warnings):
            yield from ((int(row), str(sentence)) for row, sentence in self._warnings(inputs))
        yield from self.warn_of_far_values(inputs)

    def _fit(self, tensors: protocol.Tensors) -> dict[str, Any]:
        inputs: dict[str, Any] = protocol.fit(tensors, self.inputs, self.optional) if self.inputs else tensors
        if self.file_input is not None:
            inputs[self.file_input.name] = inputs[self.file_input.name].item()
        return inputs

    def warn_of_far_values(self, inputs: protocol.Tensors) -> Iterator[tuple[int, str]]:
        for name, (mean, deviation) in self.usual.items():
            values = inputs.get(name)
            if (
                not isinstance(values, np.ndarray)
                or values.dtype.kind not in "iuf"
                or values.ndim != 1
                or not deviation > 0
            ):
                continue
            usual = f"{mean:.4g} ± {deviation:.4g} {self.units.get(name, '')}".rstrip()
            for row in np.flatnonzero(np.abs(values.astype(np.float64) - mean) > FAR_DEVIATIONS * deviation):
                yield int(row), f"{name} {values[row]:.6g} is far from the usual values, {usual}"

    def example(self) -> dict[str, Any]:
        """Return a request, as JSON, that the model can answer."""
        return {
            "inputs": [
                {
                    "name": tensor.name,
                    "shape": list(values.shape),
                    "datatype": tensor.data_type,
                    "data": _plain(values),
                }
                for tensor in self.inputs
                if (values := self.example_of(tensor)) is not None
            ]
        }

    def example_of(self, tensor: protocol.Tensor) -> npt.NDArray[Any] | None:
        if tensor.name in self._example:
            values = np.asarray(self._example[tensor.name])
            return values if values.ndim else values.reshape([1] * len(tensor.shape))
        if tensor.name in self.optional:
            return None
        fill: Any = "" if tensor.data_type == protocol.BYTES else 0
        return np.full([max(size, 1) for size in tensor.shape], fill)


def _is_worded_by_app(error: Exception) -> bool:
    """Whether a `raise` in the app or in its template has chosen the text. Libraries address programmers."""
    innermost = error.__traceback__
    assert innermost is not None
    while innermost.tb_next is not None:
        innermost = innermost.tb_next
    code = innermost.tb_frame.f_code
    package = innermost.tb_frame.f_globals.get("__name__", "").partition(".")[0]
    is_installed = bool({"site-packages", "dist-packages"} & {*pathlib.Path(code.co_filename).parts})
    is_library = package in sys.stdlib_module_names or (is_installed and package != "federation")
    return not is_library and code.co_code[innermost.tb_lasti :][:1] == bytes([dis.opmap["RAISE_VARARGS"]])


def _pairs(name: str, declared: Any) -> dict[str, tuple[float, float]]:
    """Return the means and deviations that a predictor declares. Raises: NoPredictor."""
    try:
        return {str(key): (float(mean), float(deviation)) for key, (mean, deviation) in declared.items()}
    except (AttributeError, TypeError, ValueError) as error:
        raise NoPredictor(
            f"`usual` of the predictor from {name} must be a dictionary such as {{'age': (54.4, 9.0)}}"
        ) from error


def _choices(declared: Any) -> dict[str, list[str]]:
    """Ignore any other form, because an older app may use this attribute for something else."""
    entries = declared.items() if isinstance(declared, Mapping) else ()
    return {str(name): list(map(str, values)) for name, values in entries if isinstance(values, list | tuple)}


def _plain(values: npt.NDArray[Any]) -> list[Any]:
    flat: list[Any] = values.reshape(-1).tolist()
    return flat


def _tensors(name: str, key: str, declared: Any) -> tuple[protocol.Tensor, ...]:
    if declared is None:
        return ()
    wrong = NoPredictor(
        f"the {key} of the predictor from {name} must be a dictionary such as {{'age': 'FP64'}} or "
        f"{{'image': ('FP32', [-1, 28, 28])}}, with the types {', '.join(protocol.DATA_TYPES)}"
    )
    if not isinstance(declared, Mapping) or not declared:
        raise wrong
    tensors = []
    for tensor, about in declared.items():
        if about == FILE or (isinstance(about, list | tuple) and about[:1] in ([FILE], (FILE,))):
            tensors.append(protocol.Tensor(str(tensor), protocol.BYTES, (1,), _read_extensions(name, about)))
            continue
        data_type, shape = (about, [-1]) if isinstance(about, str) else _pair(about, wrong)
        if data_type not in protocol.DATA_TYPES:
            raise wrong
        tensors.append(protocol.Tensor(str(tensor), data_type, tuple(int(size) for size in shape)))
    return tuple(tensors)


def _read_extensions(name: str, about: Any) -> tuple[str, ...]:
    match about:
        case [_, [*extensions]] if extensions and all(_EXTENSION.fullmatch(str(text)) for text in extensions):
            return tuple(text.lower() for text in extensions)
    raise NoPredictor(
        f"a file of the predictor from {name} needs its extensions, as in ('FILE', ['.nii.gz', '.nii'])"
    )


def _find_file_input(name: str, inputs: Sequence[protocol.Tensor]) -> protocol.Tensor | None:
    files = [tensor for tensor in inputs if tensor.extensions]
    if len(files) > 1:
        raise NoPredictor(
            f"the predictor from {name} takes {len(files)} files; let it take one archive instead"
        )
    return files[0] if files else None


def _read_maximum(name: str, declared: Any) -> int | None:
    if declared is not None and (type(declared) is not int or declared < 1):
        raise NoPredictor(f"maximum_request_bytes of the predictor from {name} must be a positive integer")
    return declared


def _pair(about: Any, wrong: NoPredictor) -> tuple[str, Sequence[int]]:
    if isinstance(about, Sequence) and len(about) == 2 and isinstance(about[1], Sequence):
        return str(about[0]), about[1]
    raise wrong


# ---- loading ---------------------------------------------------------------------------------------------


def reference(directory: pathlib.Path) -> str:
    """Return the name of an app's function, `module:function`.

    Raises: NoPredictor, federation.apps.errors.AppError.
    """
    file = directory / config.PROJECT_FILE
    config.load(directory)  # a directory without a Flower app gets its sentence
    tool = config.read_project(file).get("tool")
    table = tool.get("hanse") if isinstance(tool, dict) else None
    declared = table.get(KEY) if isinstance(table, dict) else None
    if declared is None:
        raise NoPredictor(
            f'{file} names no predictor; add {_TABLE} with {KEY} = "module:function", a function of the app '
            "that gets the model's arrays and returns one that answers requests"
        )
    module, _, function = declared.partition(":") if isinstance(declared, str) else ("", "", "")
    if not module or not function:
        raise NoPredictor(f'{KEY} in {_TABLE} of {file} is {declared!r}; write it as "module:function"')
    if (package := module.partition(".")[0]) in config.HANSE_PACKAGES:
        raise NoPredictor(
            f"{KEY} in {file} is {declared!r}, and Hanse has a package {package} too; rename the app's"
        )
    return str(declared)


def is_named_in(packed: bytes) -> bool:
    try:
        project = tomllib.loads(bundle.read(packed)[config.PROJECT_FILE].decode())
        return bool(project["tool"]["hanse"][KEY])
    except (errors.AppError, ValueError, KeyError, TypeError):
        return False


def load(
    directory: pathlib.Path | None,
    stored: stored_models.StoredModel,
    name: str = "",
    state: personal_state.Records | None = None,
) -> Predictor:
    """Import an app's function and build the predictor.

    directory: the app's. It stays on this process's path, because the app may import more of its modules when
        it answers. None if the app is installed.
    name: the function, `module:function` (default: what the app names).
    state: an edge's own; None to serve the shared model.

    Raises: NoPredictor, stored_models.ModelUnreadable, federation.apps.errors.AppError, OSError.
    """
    if directory is not None:
        name = name or reference(directory)
        sys.path.insert(0, str(config.source_root(directory.resolve(), name)))
        importlib.invalidate_caches()
    elif not name:
        raise NoPredictor("the app is not stored with the model; name its function, module:function")
    module, _, function = name.partition(":")
    with _explained(f"the predictor {name} cannot be loaded"):
        build: Any = importlib.import_module(module)
        for attribute in function.split("."):
            build = getattr(build, attribute)
    parameter_names, arguments = _list_further_parameters(build), dict[str, Any]()
    if "run_config" in parameter_names:
        # The app of --app may have gained a setting since the training.
        defaults = {} if directory is None else config.load(directory).defaults
        arguments["run_config"] = {**defaults, **stored.run_config}
    # An older app may have a parameter of this name for something else.
    if state is not None or (directory is not None and config.load(directory).has_personal_state):
        if "state" not in parameter_names:
            raise NoPredictor(
                f"the app sets {config.PERSONAL_STATE_KEY}, but {name} would not get an edge's state; add "
                "the parameter `state` to it"
            )
        arguments["state"] = personal_state.select_for_predictor(state or {})
    if "files" in parameter_names:
        place = tempfile.mkdtemp(prefix="hanse-files-")
        atexit.register(shutil.rmtree, place, ignore_errors=True)  # a predictor may read them later
        arguments["files"] = stored.open_files(pathlib.Path(place))
    with _explained(f"{name} cannot build a predictor from this model"):
        built = build(dict(stored.arrays), **arguments)
        cell_reader = _open_cell_reader(built, stored)
    return Predictor(built, name, cell_reader)


def _open_cell_reader(built: Any, stored: stored_models.StoredModel) -> served_cells.CellReader | None:
    """A subclass of an app may take other inputs than the table's columns, so it is left as it is."""
    if not type(built).__module__.endswith(".analytics.training.serving"):  # in MLflow, of a copy of Hanse
        return None
    columns = [name for group in data_use.of_card(stored.card).columns for name in group.names]
    reader: served_cells.CellReader = built.apply_training_settings(
        stored.run_config, [*columns, *stored.card.get("table_columns", ())]
    )
    return reader


def _list_further_parameters(function: Callable[..., Any]) -> list[str]:
    """Return the parameters after the first."""
    try:
        return list(inspect.signature(function).parameters)[1:]
    except (TypeError, ValueError):  # calling it reports what is wrong with it
        return []


@contextlib.contextmanager
def _explained(problem: str) -> Iterator[None]:
    """Convert any error of the app's code to one sentence."""
    try:
        yield
    except ModuleNotFoundError as error:
        raise NoPredictor(
            f"{problem}: {error}; install the app's dependencies where the model is served"
        ) from error
    except Exception as error:
        error_text = " ".join(str(error).split())[:300]
        raise NoPredictor(
            f"{problem}: {type(error).__name__}{f': {error_text}' if error_text else ''}"
        ) from error
