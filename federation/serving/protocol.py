"""Converts requests and answers of the Open Inference Protocol V2 to named numpy arrays and back. Pure.

A body is JSON, or JSON followed by the bytes of tensors (the extension for binary tensor data, which the
clients of Triton and KServe use by default). The header JSON_LENGTH then has the length of the JSON. If that
is 0, the body has only the bytes of the model's single input, and all outputs are binary.

Three additions: `null` in a floating-point tensor is NaN, because JSON has no NaN, in requests and answers.
Whole numbers are accepted for floating-point inputs, and the shape [N, 1] for [N]. A model that describes its
inputs also takes plain values by name: {"age": 78}, or {"age": [78, 41]} for two rows. A list of such rows
gets a list of rows back. Their names may have any case and spacing, as the headers of tables do. For a model
of a table, each value is a cell as its training's file could have it; see `TableCells`.

An answer with doubts has them as one text: in `parameters.warning`, or in `warning` of each such row.

Source: https://github.com/kserve/open-inference-protocol (specification/protocol/inference_rest.md), and
https://github.com/triton-inference-server/server (docs/protocol/extension_binary_data.md).
"""

from __future__ import annotations

import collections
import dataclasses
import itertools
import json
import math
import re
import struct
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

import numpy as np
import numpy.typing as npt

from federation.analytics.reader import notation

JSON_LENGTH = "Inference-Header-Content-Length"

EXAMPLE = '{"inputs": [{"name": "NAME", "shape": [1], "datatype": "FP64", "data": [1.5]}]}'

MAXIMUM_ERROR_CHARACTERS = 4000
"""An error may quote a request, which can have names of any length."""
MAXIMUM_DIMENSIONS = 32  # the limit of numpy 1
MAXIMUM_VALUES = 2**24
"""A tensor may have this many values, or one for each byte of its request. Sizes of 0 count as 1."""
MAXIMUM_ROW_CELLS = 2**20
"""Rows times inputs in a request. It may leave out inputs, so the body's size is no limit."""
MAXIMUM_WARNINGS = 20
"""In an answer that is no list of rows."""
WARNING = "warning"

_LIST = re.compile(rb"(\xef\xbb\xbf)?\s*\[")
_UNNAMED_COLUMN = "column 1"
"""What a training calls the row numbers that R and pandas write without a name."""

BOOLEANS: Mapping[str, int] = {"true": 1, "false": 0}
"""The words that count as numbers in a file and in the form, in lower case."""

BYTES = "BYTES"
DATA_TYPES: Mapping[str, np.dtype[Any]] = {
    "BOOL": np.dtype(np.bool_),
    "UINT8": np.dtype(np.uint8),
    "UINT16": np.dtype(np.uint16),
    "UINT32": np.dtype(np.uint32),
    "UINT64": np.dtype(np.uint64),
    "INT8": np.dtype(np.int8),
    "INT16": np.dtype(np.int16),
    "INT32": np.dtype(np.int32),
    "INT64": np.dtype(np.int64),
    "FP16": np.dtype(np.float16),
    "FP32": np.dtype(np.float32),
    "FP64": np.dtype(np.float64),
    BYTES: np.dtype(object),
}
"""The protocol's data types. An element of BYTES is a `bytes` object."""
_NAMES = {dtype: name for name, dtype in DATA_TYPES.items()}

Values = npt.NDArray[Any]
Tensors = dict[str, Values]


class RequestRefused(Exception):
    """A request gets an error. The text is for the client.

    closes: the connection ends with the answer.
    """

    def __init__(self, status: int, message: str, *, closes: bool = False) -> None:
        super().__init__(message[:MAXIMUM_ERROR_CHARACTERS])
        self.status = status
        self.closes = closes


class InvalidRequest(ValueError):
    """The request is wrong. The text says which part, and what is wanted.

    for_people: what the form of `hanse serve` shows (default: the text). It is empty if Hanse has no words
        for someone who does not program.
    """

    def __init__(self, message: str, for_people: str | None = None) -> None:
        super().__init__(message)
        self.for_people = message if for_people is None else for_people


class WrongForm(InvalidRequest):
    """The body is not a request of the protocol. The text ends with one that is accepted.

    example: a request as JSON.
    """

    def __init__(self, reason: str, example: str = EXAMPLE, for_people: str | None = None) -> None:
        super().__init__(f"{reason}; a request looks like {example}", for_people or reason)
        self.reason = reason


class InvalidAnswer(ValueError):
    """The predictor's result cannot be sent. The text has the reason."""


@dataclasses.dataclass(frozen=True)
class Tensor:
    """What a model's input or output looks like. A dimension of -1 may have any size.

    extensions: of a file, with the default first. Clients send and receive a file as one element of BYTES.
    """

    name: str
    data_type: str
    shape: tuple[int, ...] = (-1,)
    extensions: tuple[str, ...] = ()

    def metadata(self) -> dict[str, Any]:
        return {"name": self.name, "datatype": self.data_type, "shape": list(self.shape)}


@dataclasses.dataclass(frozen=True)
class Request:
    """A request for a prediction.

    outputs: the wanted outputs, each with whether its data shall be binary; empty for all outputs.
    is_binary: whether outputs are binary if `outputs` does not name them.
    rows: the length of a request that is a list of rows; otherwise 0.
    warnings: about cells that were read as missing values, each with the index of its row.
    """

    inputs: Tensors
    identifier: str = ""
    outputs: Mapping[str, bool] = dataclasses.field(default_factory=dict)
    is_binary: bool = False
    rows: int = 0
    warnings: Sequence[tuple[int, str]] = ()


@dataclasses.dataclass(frozen=True)
class TableCells:
    """How a model of a table reads its inputs, in place of a conversion to their data types.

    skipped: the folded names of the columns that its training did not use.
    read: takes the cells by input, and returns tensors and warnings. It raises ValueError.
    """

    skipped: frozenset[str]
    read: Callable[[Mapping[str, Any]], tuple[Tensors, list[tuple[int, str]]]]


@dataclasses.dataclass(frozen=True)
class Body:
    """The body of a request or an answer. json_length: None if it has JSON only."""

    data: bytes
    json_length: int | None = None


# ---- requests --------------------------------------------------------------------------------------------


def read(
    body: bytes,
    json_length: int | None = None,
    inputs: Sequence[Tensor] = (),
    optional: frozenset[str] = frozenset(),
    table: TableCells | None = None,
) -> Request:
    """Return the request in a body. `json_length` is the value of the header, if there is one.

    inputs, optional: as for `fit`. Plain values get their data types from them.

    Raises: InvalidRequest.
    """
    if json_length is not None and not 0 <= json_length <= len(body):
        raise InvalidRequest(f"{JSON_LENGTH} is {json_length}, and the body has {len(body)} bytes")
    if json_length == 0:
        return _read_raw(body, inputs, table)
    end = len(body) if json_length is None else json_length
    skipped = frozenset[str]() if table is None else table.skipped
    if inputs and _LIST.match(body):
        rows = _parsed(body)
        columns = _columns(rows, inputs, optional, skipped)
        return dataclasses.replace(_read_plain(columns, inputs, optional, table), rows=len(rows))
    content = head_of(body, json_length)
    if inputs and content and "inputs" not in content:
        by_name = respell(content, list_spellings(inputs), skipped)
        _check_rows((len(values) for values in by_name.values() if isinstance(values, list)), inputs)
        return _read_plain(by_name, inputs, optional, table)
    tensors: Tensors = {}
    input_entries = _objects(content, "inputs")
    if not input_entries:
        raise WrongForm("the request has no inputs")
    for entry in input_entries:
        name = _name(entry, "inputs")
        if name in tensors:
            raise InvalidRequest(f"input {name} is given twice")
        tensors[name], end = _tensor(name, entry, body, end)
    if end != len(body):
        raise InvalidRequest(f"{len(body) - end} bytes after the last tensor belong to no input")
    is_binary = _parameters(content, "the request").get("binary_data_output") is True
    identifier = content.get("id", "")
    if not isinstance(identifier, str):
        raise InvalidRequest("id must be a string")
    request = Request(tensors)
    if table is not None:  # any other model gets only the values that the body has
        _check_rows((rows for values in tensors.values() for rows in values.shape[:1]), inputs)
        request = read_cells(respell(tensors, list_spellings(inputs), skipped), inputs, optional, table)
    outputs = _wanted(content, is_binary)
    return dataclasses.replace(request, identifier=identifier, outputs=outputs, is_binary=is_binary)


def _read_raw(body: bytes, inputs: Sequence[Tensor], table: TableCells | None) -> Request:
    """Return Triton's raw binary request. Of several open dimensions, the first is a batch of one."""
    if len(inputs) != 1 or table is not None:
        raise WrongForm(f"{JSON_LENGTH} may be 0 only for a model with one input that is not a table")
    (want,) = inputs
    shape = (1, *want.shape[1:]) if want.shape[:1] == (-1,) and -1 in want.shape[1:] else want.shape
    is_text = want.data_type == BYTES
    values = _objects_array([body]) if is_text else _from_bytes(want.name, want.data_type, body)
    try:
        return Request({want.name: values.reshape(shape)}, is_binary=True)
    except ValueError:
        raise InvalidRequest(f"{values.size} values do not fit input {want.name}, {list(shape)}") from None


def _check_rows(lengths: Iterable[int], inputs: Sequence[Tensor]) -> None:
    if inputs and max(lengths, default=0) > (limit := MAXIMUM_ROW_CELLS // len(inputs)):
        raise InvalidRequest(f"this model takes at most {limit} rows in a request; send fewer at once")


def _read_plain(
    content: Mapping[str, Any], inputs: Sequence[Tensor], optional: frozenset[str], table: TableCells | None
) -> Request:
    if table is None:
        return Request(_from_plain(content, inputs, optional))
    try:
        _check_names(content, inputs, optional)
    except InvalidRequest as error:
        raise WrongForm(str(error)) from error
    return read_cells(content, inputs, optional, table)


def read_cells(
    content: Mapping[str, Any], inputs: Sequence[Tensor], optional: frozenset[str], table: TableCells
) -> Request:
    """Return the request for a cell, or a list or array of cells, by input. Raises: InvalidRequest."""
    _check_names(content, inputs, optional)
    if not content:
        raise InvalidRequest(f"no input is given; the model has {', '.join(want.name for want in inputs)}")
    columns: dict[str, Values | list[Any]] = {}
    for name, values in content.items():
        if isinstance(values, np.ndarray):
            if values.shape[1:] not in ((), (1,)) or not values.ndim:
                raise InvalidRequest(f"input {name} has the shape {list(values.shape)}, want [-1]")
            columns[name] = values.reshape(-1)
            continue
        columns[name] = values if isinstance(values, list) else [values]
        if any(issubclass(kind, list | dict | set | np.ndarray) for kind in {*map(type, columns[name])}):
            raise InvalidRequest(f"input {name} needs one number or string for each row")
    try:
        tensors, warnings = table.read(columns)
    except OverflowError as error:
        raise InvalidRequest("a value is too large for the model") from error
    except ValueError as error:
        raise InvalidRequest(str(error)) from error
    return Request(tensors, warnings=warnings)


def list_spellings(inputs: Sequence[Tensor]) -> dict[str, str]:
    """Return the inputs' names by their folded form, except those that differ only in case."""
    counts = collections.Counter(_folded(tensor.name) for tensor in inputs)
    return {_folded(tensor.name): tensor.name for tensor in inputs if counts[_folded(tensor.name)] == 1}


def _folded(name: str) -> str:
    return notation.key(name.removeprefix("\ufeff"))


def respell(
    row: Mapping[str, Any], spellings: Mapping[str, str], skipped: frozenset[str] = frozenset()
) -> dict[str, Any]:
    """Return values under the names of the model's inputs, without skipped ones. Raises: InvalidRequest."""
    values = {}
    for key, value in row.items():
        folded = _folded(key)
        if (folded or _UNNAMED_COLUMN) in skipped:
            continue
        name = spellings.get(folded, key)
        if name in values:
            raise InvalidRequest(f"input {name} is given twice")
        values[name] = value
    return values


def _columns(
    rows: Sequence[Any], inputs: Sequence[Tensor], optional: frozenset[str], skipped: frozenset[str]
) -> dict[str, list[Any]]:
    """Return rows as lists by name, with null for an optional value that a row lacks."""
    if {*map(type, rows)} != {dict} or not all(rows):
        raise WrongForm("the body must be a JSON object, or a list with one for each row")
    _check_rows([len(rows)], inputs)
    spellings = list_spellings(inputs)
    # Most rows have the same keys, so the names are read and checked once for each different list of keys.
    places: dict[tuple[str, ...], int] = {}
    row_places = [places.setdefault(keys, len(places)) for keys in map(tuple, rows)]
    keys_by_name = [respell({key: key for key in keys}, spellings, skipped) for keys in places]
    for place, keys in enumerate(keys_by_name):
        try:
            _check_names(keys, inputs, optional)
        except InvalidRequest as error:
            raise InvalidRequest(f"row {row_places.index(place) + 1}: {error}") from error
    columns = {}
    for name in dict.fromkeys(itertools.chain.from_iterable(keys_by_name)):
        spelled = [keys.get(name) for keys in keys_by_name]
        columns[name] = list(map(dict.get, rows, map(spelled.__getitem__, row_places)))
    return columns


def _from_plain(content: Mapping[str, Any], inputs: Sequence[Tensor], optional: frozenset[str]) -> Tensors:
    """Return the tensors of plain values by name. Raises: WrongForm."""
    try:
        _check_names(content, inputs, optional)
        tensors = {
            want.name: _plain_tensor(want, content[want.name], is_optional=want.name in optional)
            for want in inputs
            if want.name in content
        }
        return fit(tensors, inputs, optional)
    except InvalidRequest as error:
        raise WrongForm(str(error), for_people=error.for_people) from error


def _plain_tensor(want: Tensor, data: Any, *, is_optional: bool) -> Values:
    """Return a value or nested lists as a tensor. A single row gets the dimensions that it lacks."""
    flat = _flat([data])
    if is_optional and want.data_type == BYTES:
        flat = ["" if item is None else item for item in flat]
    elif is_optional:  # an empty cell of a CSV file
        flat = [None if item == "" else item for item in flat]
    if want.data_type != BYTES:
        flat = [_read_typed(want, item) if isinstance(item, str) else item for item in flat]
    values = _from_json(want.name, want.data_type, flat)
    shape: list[int] = []
    level = [data]
    while any(isinstance(item, list) for item in level):
        if not all(isinstance(item, list) and len(item) == len(level[0]) for item in level):
            raise InvalidRequest(f"the rows of input {want.name} differ in length")
        shape.append(len(level[0]))
        level = [item for row in level for item in row]
    return values.reshape([1] * (len(want.shape) - len(shape)) + shape)


def _read_typed(want: Tensor, text: str) -> float:
    """Return the number that a person has typed, such as 6,5. Raises: InvalidRequest."""
    number = notation.number(text.strip())
    if "," in text and notation.has_two_meanings(text.strip()):
        raise InvalidRequest(f"input {want.name}: {text[:40]!r} has two meanings; write it without the comma")
    if number is None or any(sign in text for sign in notation.SIGNS):
        try:
            number = float(text)  # nan and inf
        except ValueError:
            raise InvalidRequest(f"input {want.name}: {text[:40]!r} is not a number such as 1234.5") from None
    if DATA_TYPES[want.data_type].kind == "f" or not number.is_integer():
        return number
    return int(text) if notation.is_long_code(text) else int(number)


def _objects(content: Mapping[str, Any], key: str) -> Sequence[Mapping[str, Any]]:
    entries = content.get(key) or []
    if not isinstance(entries, list) or not all(isinstance(entry, dict) for entry in entries):
        raise WrongForm(f"{key} must be a list of objects")
    return entries


def _name(entry: Mapping[str, Any], key: str) -> str:
    name = entry.get("name")
    if not isinstance(name, str) or not name:
        raise WrongForm(f"each object in {key} needs a name")
    return name


def _parameters(entry: Mapping[str, Any], where: str) -> Mapping[str, Any]:
    parameters = entry.get("parameters") or {}
    if not isinstance(parameters, dict):
        raise InvalidRequest(f"the parameters of {where} must be an object")
    if unsupported := next((key for key in parameters if key in _UNSUPPORTED), None):
        raise InvalidRequest(f"{where} has the parameter {unsupported}, which this server does not support")
    return parameters


_UNSUPPORTED = frozenset({"shared_memory_region", "classification"})
"""Parameters of Triton's extensions that change the meaning of a request."""


def _wanted(content: Mapping[str, Any], is_binary: bool) -> dict[str, bool]:
    outputs = {}
    for entry in _objects(content, "outputs"):
        name = _name(entry, "outputs")
        outputs[name] = _parameters(entry, f"output {name}").get("binary_data", is_binary) is True
    return outputs


def _tensor(name: str, entry: Mapping[str, Any], body: bytes, start: int) -> tuple[Values, int]:
    """Return the values of an input, and where the binary data of the next one begins."""
    data_type, shape = entry.get("datatype"), entry.get("shape")
    if not isinstance(data_type, str) or data_type not in DATA_TYPES:
        raise InvalidRequest(f"input {name} has the datatype {data_type!r}; want {', '.join(DATA_TYPES)}")
    if not isinstance(shape, list) or not all(type(size) is int and size >= 0 for size in shape):
        raise InvalidRequest(f"input {name} needs a shape: a list of sizes, such as [1]")
    most_values = max(MAXIMUM_VALUES, len(body))
    if len(shape) > MAXIMUM_DIMENSIONS or math.prod(size or 1 for size in shape) > most_values:
        raise InvalidRequest(
            f"the shape of input {name} is too large; want at most {MAXIMUM_DIMENSIONS} dimensions and "
            f"{most_values} values"
        )
    size = _parameters(entry, f"input {name}").get("binary_data_size")
    if size is None:
        if "data" not in entry:
            raise InvalidRequest(f"input {name} has no data")
        values = _from_json(name, data_type, entry["data"])
    else:
        if type(size) is not int or not 0 <= size <= len(body) - start:
            raise InvalidRequest(
                f"input {name} has the binary_data_size {size!r}, and {len(body) - start} bytes are left"
            )
        values = _from_bytes(name, data_type, body[start : start + size])
        start += size
    if values.size != math.prod(shape):
        raise InvalidRequest(
            f"input {name} has {values.size} values, and its shape {shape} means {math.prod(shape)}"
        )
    return values.reshape(shape), start


def _from_json(name: str, data_type: str, data: Any) -> Values:
    """Return the values of a list, which may be nested, as a flat array."""
    dtype, wrong = DATA_TYPES[data_type], f"the data of input {name} is not a list of {data_type} values"
    if not isinstance(data, list):
        raise InvalidRequest(wrong)
    flat = _flat(data)
    if data_type == BYTES:
        if not all(isinstance(item, str) for item in flat):
            raise InvalidRequest(wrong, f"input {name} needs each value in quotes")
        return _objects_array([item.encode("utf-8", "surrogatepass") for item in flat])
    if dtype.kind != "f":
        lowest, highest = (0, 1) if dtype.kind == "b" else (np.iinfo(dtype).min, np.iinfo(dtype).max)
        if not all(isinstance(item, int) and lowest <= item <= highest for item in flat):
            limits = f"from {lowest:,} to {highest:,}" if highest < 10**6 else "such as 12"
            raise InvalidRequest(wrong, f"input {name} needs a whole number {limits}")
        return np.array(flat, dtype)
    try:
        with np.errstate(over="ignore"):
            return np.array(flat, np.float64).astype(dtype)  # null becomes NaN
    except (TypeError, ValueError, OverflowError) as error:
        raise InvalidRequest(f"{wrong}: {error}", f"input {name} needs numbers such as 1234.5") from error


def _flat(data: list[Any], depth: int = 1) -> list[Any]:
    """Return the elements of nested lists. Raises: InvalidRequest."""
    if depth > MAXIMUM_DIMENSIONS:
        raise InvalidRequest(f"the data of an input has more than {MAXIMUM_DIMENSIONS} levels of lists")
    if not any(isinstance(item, list) for item in data):
        return data
    flat: list[Any] = []
    for item in data:
        flat += _flat(item, depth + 1) if isinstance(item, list) else [item]
    return flat


def _objects_array(elements: Sequence[Any]) -> Values:
    """Return a flat array of objects. np.array would make further dimensions of sequences."""
    values = np.empty(len(elements), object)
    values[:] = elements
    return values


def _from_bytes(name: str, data_type: str, data: bytes) -> Values:
    if data_type == BYTES:
        return _objects_array(_split(name, data))
    dtype = DATA_TYPES[data_type].newbyteorder("<")
    if len(data) % dtype.itemsize:
        raise InvalidRequest(
            f"input {name} has {len(data)} bytes, which are not a whole number of {data_type} values"
        )
    return np.frombuffer(data, dtype).copy()  # predictors may write into their inputs


def _split(name: str, data: bytes) -> list[bytes]:
    """Return the elements of a BYTES tensor. Each has its length before it, 4 bytes, little-endian."""
    elements, start = [], 0
    while start < len(data):
        end = start + 4
        if end <= len(data):
            end += struct.unpack_from("<I", data, start)[0]
        if end > len(data):
            raise InvalidRequest(f"input {name} ends within an element")
        elements.append(data[start + 4 : end])
        start = end
    return elements


# ---- checks against a model's metadata ---------------------------------------------------------------------


def fit(tensors: Tensors, inputs: Sequence[Tensor], optional: frozenset[str] = frozenset()) -> Tensors:
    """Return the tensors with the data types of the model's inputs, in their order.

    Raises: InvalidRequest for an unknown name, a missing input, another number of dimensions or size, and
    values that the input's type cannot hold.
    """
    _check_names(tensors, inputs, optional)
    return {tensor.name: _fitted(tensor, tensors[tensor.name]) for tensor in inputs if tensor.name in tensors}


def _check_names(tensors: Mapping[str, Any], inputs: Sequence[Tensor], optional: frozenset[str]) -> None:
    names = dict.fromkeys(tensor.name for tensor in inputs)
    if unknown := [name for name in tensors if name not in names]:
        raise InvalidRequest(f"the model has no input {unknown[0]}; it has {', '.join(names)}")
    if missing := [name for name in names if name not in tensors and name not in optional]:
        raise InvalidRequest(f"the model needs the input{'s' if missing[1:] else ''} {', '.join(missing)}")


def _fitted(want: Tensor, values: Values) -> Values:
    if len(want.shape) == 1 and values.shape[1:] == (
        1,
    ):  # as the clients of MLServer and Triton send columns
        values = values.reshape(-1)
    if len(want.shape) != values.ndim or any(
        size not in (-1, actual) for size, actual in zip(want.shape, values.shape, strict=True)
    ):
        sizes = [" × ".join(map(str, shape)).replace("-1", "any") for shape in (values.shape, want.shape)]
        raise InvalidRequest(
            f"input {want.name} has the shape {list(values.shape)}, want {list(want.shape)}",
            f"input {want.name} has {sizes[0]} values, but the model needs {sizes[1]}",
        )
    dtype = DATA_TYPES[want.data_type]
    if values.dtype == dtype:
        return values
    to_real = values.dtype.kind in "biuf" and dtype.kind == "f"
    if want.data_type == BYTES or not (to_real or np.can_cast(values.dtype, dtype)):
        raise InvalidRequest(
            f"input {want.name} has the datatype {_NAMES[values.dtype]}, want {want.data_type}"
        )
    return values.astype(dtype)


def passed_on(body: Body, client: Mapping[str, Any] | None = None) -> Body:
    """Return a request for the next server, with the tensors of a request or of an answer.

    client: the client's request, whose id, outputs and parameters the last server gets; None for another one.

    Raises: InvalidRequest.
    """
    content = head_of(body.data, body.json_length)
    client_fields = (
        {key: client[key] for key in ("id", "outputs", "parameters") if key in client} if client else {}
    )
    tensors = content.get("inputs") or content.get("outputs")
    if not tensors:
        raise WrongForm("the request has no inputs")
    return _with_head(body, {"inputs": tensors, **client_fields})


def renamed(body: Body, model: str, version: str, earlier: Body | None = None) -> Body:
    """Return an answer in the name of another model, with the warning of that model's earlier answer.

    Raises: InvalidRequest.
    """
    content = dict(head_of(body.data, body.json_length))
    if earlier and (
        warning := _parameters(head_of(earlier.data, earlier.json_length), "the answer").get(WARNING)
    ):
        parameters = _parameters(content, "the step's answer")
        content["parameters"] = {
            **parameters,
            WARNING: f"{warning}; {parameters[WARNING]}" if WARNING in parameters else warning,
        }
    return _with_head(body, {**content, "model_name": model, "model_version": version})


def _with_head(body: Body, content: Mapping[str, Any]) -> Body:
    try:
        head = json.dumps(content).encode()
    except RecursionError as error:
        raise InvalidRequest("the body has too many levels of lists or objects") from error
    if body.json_length is None:
        return Body(head)
    return Body(head + body.data[body.json_length :], len(head))


def _parsed(text: bytes) -> Any:
    try:
        return json.loads(text)
    except (ValueError, RecursionError) as error:
        raise WrongForm(f"the body is not JSON: {error}") from error


def head_of(body: bytes, json_length: int | None) -> Mapping[str, Any]:
    """Return the JSON of a request or an answer. Raises: InvalidRequest."""
    content = _parsed(body if json_length is None else body[:json_length])
    if not isinstance(content, dict):
        raise WrongForm("the body must be a JSON object")
    return content


# ---- answers ---------------------------------------------------------------------------------------------


def write(
    model: str,
    version: str,
    request: Request,
    outputs: Mapping[str, Any],
    warnings: Iterable[tuple[int, str]] = (),
) -> Body:
    """Return the body that answers a request.

    outputs: numpy arrays, or what numpy makes an array of. Text is sent as BYTES.
    warnings: each with the index of its row.

    Raises: InvalidRequest if an output is wanted that the model does not have; InvalidAnswer.
    """
    if unknown := next((name for name in request.outputs if name not in outputs), None):
        raise InvalidRequest(f"the model has no output {unknown}; it has {', '.join(outputs)}")
    if request.rows:
        return _as_rows(request.rows, outputs, warnings)
    described, binary = [], []
    for name in request.outputs or outputs:
        values = _array(name, outputs[name])
        entry: dict[str, Any] = {"name": name, "datatype": _NAMES[values.dtype], "shape": list(values.shape)}
        if request.outputs.get(name, request.is_binary):
            data = _to_bytes(values)
            entry["parameters"] = {"binary_data_size": len(data)}
            binary.append(data)
        else:
            entry["data"] = _to_json(name, values)
        described.append(entry)
    content: dict[str, Any] = {"model_name": model, "model_version": version, "outputs": described}
    if request.identifier:
        content["id"] = request.identifier
    if warning := warning_text(warnings):
        content["parameters"] = {WARNING: warning}
    head = json.dumps(content, allow_nan=False).encode()
    return Body(b"".join([head, *binary]), len(head) if binary else None)


def warning_text(warnings: Iterable[tuple[int, str]]) -> str:
    """Return the first MAXIMUM_WARNINGS as one text, in which rows count from 1."""
    first = list(itertools.islice(warnings, MAXIMUM_WARNINGS + 1))
    texts = [f"row {row + 1}: {sentence}" for row, sentence in sorted(first[:MAXIMUM_WARNINGS])]
    if len(first) > MAXIMUM_WARNINGS:
        texts.append("and more")
    return "; ".join(texts)


def _as_rows(count: int, outputs: Mapping[str, Any], warnings: Iterable[tuple[int, str]]) -> Body:
    columns = {}
    for name, output in outputs.items():
        values = _array(name, output)
        if values.shape[:1] != (count,):
            raise InvalidRequest(
                f"output {name} does not have a value for each row; send an object, not a list"
            )
        columns[name] = _objects_array(_to_json(name, values)).reshape(values.shape).tolist()
    rows = [dict(zip(columns, row, strict=True)) for row in zip(*columns.values(), strict=True)]
    key = WARNING
    while key in outputs:  # a model may predict a column of that name
        key += "_"
    for index, sentence in warnings:
        rows[index][key] = f"{rows[index][key]}; {sentence}" if key in rows[index] else sentence
    return Body(json.dumps(rows, allow_nan=False).encode())


def _array(name: str, output: Any) -> Values:
    values = np.asarray(output)
    if values.dtype.kind in "US":
        values = values.astype(object)
    if values.dtype.kind == "O":
        flat = values.reshape(-1).tolist()
        if not all(issubclass(kind, str | bytes) for kind in {*map(type, flat)}):
            raise InvalidAnswer(f"output {name} is neither numbers nor text")
        return _objects_array([item.encode() if isinstance(item, str) else item for item in flat]).reshape(
            values.shape
        )
    values = values.astype(values.dtype.newbyteorder("="), copy=False)
    if values.dtype not in _NAMES:
        raise InvalidAnswer(f"output {name} has the type {values.dtype}, which the protocol does not have")
    return values


def _to_bytes(values: Values) -> bytes:
    if values.dtype.kind == "O":
        return b"".join(struct.pack("<I", len(item)) + item for item in values.reshape(-1))
    return values.astype(values.dtype.newbyteorder("<"), copy=False).tobytes()


def _to_json(name: str, values: Values) -> list[Any]:
    flat: list[Any] = values.reshape(-1).tolist()
    if values.dtype.kind == "f" and not np.isfinite(values).all():
        return [number if math.isfinite(number) else None for number in flat]
    if values.dtype.kind != "O":
        return flat
    try:
        return [number.decode() for number in flat]
    except UnicodeDecodeError as error:
        raise InvalidRequest(f"output {name} is not text; ask for binary data") from error
