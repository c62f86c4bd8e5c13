"""Requests and answers of the Open Inference Protocol as arrays."""

from __future__ import annotations

import contextlib
import json
import re

import hypothesis
import numpy as np
import pytest
from hypothesis import strategies as st
from hypothesis.extra import numpy as arrays

from federation.serving import protocol

AGE = protocol.Tensor("age", "FP64")

# What tritonclient 2.75.0 and kserve 0.21.0 send: the length of the JSON, if they send it, and the body.
TRITON = (
    145,
    b'{"id":"17","inputs":[{"name":"age","shape":[2],"datatype":"FP64","parameters":{"binary_data_size":16}}],'
    b'"parameters":{"binary_data_output":true}}'
    b"\x00\x00\x00\x00\x00\x80O@\x00\x00\x00\x00\x00\x80D@",
)
KSERVE = (
    None,
    b'{"id":"17","model_name":"hospitals","inputs":[{"name":"age","shape":[2],"datatype":"FP64","data":[63.0,41.0]}],'
    b'"outputs":[{"name":"risk","parameters":{"binary_data":false}}]}',
)


@pytest.mark.parametrize(("sent", "is_binary"), [(TRITON, True), (KSERVE, False)])
def test_what_the_clients_send(sent: tuple[int | None, bytes], is_binary: bool) -> None:
    """Both clients' requests are read, and answered in the form that they ask for."""
    length, body = sent
    request = protocol.read(body, length)
    assert request.identifier == "17"
    assert request.inputs["age"].tolist() == [63.0, 41.0]

    answer = protocol.write("hospitals", "20", request, {"risk": np.array([0.5, 0.25])})
    head = json.loads(answer.data[: answer.json_length])
    assert head["id"] == "17"
    (risk,) = head["outputs"]
    if is_binary:
        assert answer.json_length is not None
        assert risk["parameters"] == {"binary_data_size": 16}
        assert np.frombuffer(answer.data[answer.json_length :], "<f8").tolist() == [0.5, 0.25]
    else:
        assert risk["data"] == [0.5, 0.25]


NUMBERS = [np.dtype(name) for name in "?BHIQbhilefd"]


@hypothesis.given(
    st.sampled_from(NUMBERS).flatmap(lambda kind: arrays.arrays(kind, arrays.array_shapes())), st.booleans()
)
def test_numbers_return_as_they_were_sent(values: np.ndarray, is_binary: bool) -> None:
    """An output that is sent back as an input has the same type, shape and values, in both forms."""
    request = protocol.Request({}, outputs={"x": is_binary})
    _assert_same(_returned(protocol.write("m", "1", request, {"x": values})), values)


@hypothesis.given(st.lists(st.text(st.characters(codec="utf-8"))), st.booleans())
def test_texts_return_as_they_were_sent(texts: list[str], is_binary: bool) -> None:
    """Text has the data type BYTES."""
    request = protocol.Request({}, outputs={"x": is_binary})
    returned = _returned(protocol.write("m", "1", request, {"x": np.array(texts, object)}))
    assert [item.decode() for item in returned] == texts


def _returned(answer: protocol.Body) -> np.ndarray:
    """Send an answer's output as a request."""
    end = len(answer.data) if answer.json_length is None else answer.json_length
    head = json.loads(answer.data[:end])
    body = json.dumps({"inputs": head["outputs"]}).encode()
    length = None if answer.json_length is None else len(body)
    return protocol.read(body + answer.data[end:], length).inputs["x"]


def _assert_same(actual: np.ndarray, want: np.ndarray) -> None:
    assert (actual.dtype, actual.shape) == (want.dtype, want.shape)
    finite = np.where(np.isfinite(want), want, np.nan) if want.dtype.kind == "f" else want
    np.testing.assert_array_equal(
        actual, want if np.array_equal(actual, want, equal_nan=want.dtype.kind == "f") else finite
    )


def _input(**changes: object) -> bytes:
    entry = {"name": "age", "shape": [1], "datatype": "FP64", "data": [63]} | changes
    return json.dumps(
        {"inputs": [{key: value for key, value in entry.items() if value is not None}]}
    ).encode()


@pytest.mark.parametrize(
    ("body", "length", "why"),
    [
        (b"{", None, "the body is not JSON"),
        (b"[" * 100_000, None, "the body is not JSON"),
        (b"[]", None, "must be a JSON object"),
        (b"{}", None, "the request has no inputs"),
        (b'{"inputs": [1]}', None, "inputs must be a list of objects"),
        (_input(name=None), None, "needs a name"),
        (_input(datatype="FP63"), None, "want BOOL, UINT8"),
        (_input(shape=[-1]), None, "needs a shape"),
        (_input(shape=[3]), None, "input age has 1 values, and its shape [3] means 3"),
        (_input(data=None), None, "input age has no data"),
        (_input(data=["old"]), None, "not a list of FP64 values"),
        (_input(data=[63.5], datatype="INT64"), None, "not a list of INT64 values"),
        (_input(data=[300], datatype="UINT8"), None, "not a list of UINT8 values"),
        (_input(data=[10**30], datatype="INT64"), None, "not a list of INT64 values"),
        (_input(data=[1], datatype="BYTES"), None, "not a list of BYTES values"),
        (_input(data=None, parameters={"binary_data_size": 8}), None, "0 bytes are left"),
        (_input(parameters={"shared_memory_region": "x"}), None, "does not support"),
        (_input() + b"12345678", len(_input()), "8 bytes after the last tensor"),
        (b"{}", 3, "is 3, and the body has 2 bytes"),
    ],
)  # fmt: skip
def test_a_wrong_request_says_what_is_wrong(body: bytes, length: int | None, why: str) -> None:
    """The text names the input at fault."""
    with pytest.raises(protocol.InvalidRequest, match=re.escape(why)):
        protocol.read(body, length)


def test_inputs_take_the_types_of_the_model() -> None:
    """Whole numbers fit floating-point inputs, null means not measured, and names are checked."""
    request = protocol.read(_input(data=[63, None], shape=[2]))
    fitted = protocol.fit(request.inputs | {"sex": np.array([1, 0])}, [AGE, protocol.Tensor("sex", "FP32")])
    np.testing.assert_array_equal(fitted["age"], [63.0, np.nan])
    assert fitted["sex"].dtype == np.float32

    for tensors, why in (
        ({"ages": np.zeros(1)}, "the model has no input ages; it has age"),
        ({}, "the model needs the input age"),
        ({"age": np.zeros((1, 2))}, "input age has the shape [1, 2], want [-1]"),
        ({"age": np.array([b"old"], object)}, "input age has the datatype BYTES, want FP64"),
    ):
        with pytest.raises(protocol.InvalidRequest, match=re.escape(why)):
            protocol.fit(tensors, [AGE])


JSON_VALUES = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=2) | st.just({}),
    lambda values: st.lists(values, max_size=3),
    max_leaves=8,
)


@hypothesis.given(
    JSON_VALUES, st.lists(st.integers(0), max_size=3), st.sampled_from(list(protocol.DATA_TYPES))
)
@hypothesis.example([], [0, 2**70], "FP64")
def test_any_data_is_read_or_refused(data: object, shape: list[int], data_type: str) -> None:
    inputs = [protocol.Tensor("age", data_type, (-1, -1))]
    for body in (_input(data=data, shape=shape, datatype=data_type), json.dumps({"age": data}).encode()):
        with contextlib.suppress(protocol.InvalidRequest):
            assert protocol.read(body, None, inputs).inputs["age"].dtype == protocol.DATA_TYPES[data_type]


def test_plain_values_are_one_row_or_several() -> None:
    inputs = [protocol.Tensor("point", "FP32", (-1, 2))]
    assert protocol.read(b'{"point": [1, 2]}', None, inputs).inputs["point"].tolist() == [[1, 2]]
    assert protocol.read(b'{"point": [[1, 2], [3, 4]]}', None, inputs).inputs["point"].shape == (2, 2)
    with pytest.raises(protocol.InvalidRequest, match="differ in length"):
        protocol.read(b'{"point": [[1, 2], [3], [4, 5, 6]]}', None, inputs)


def test_plain_values_are_named_in_any_case_unless_that_is_ambiguous() -> None:
    inputs, optional = (
        [protocol.Tensor(name, "FP64") for name in ("age", "pH", "PH")],
        frozenset({"pH", "PH"}),
    )
    assert set(protocol.read(b'{"Age ": 63, "PH": 7}', None, inputs, optional).inputs) == {"age", "PH"}
    rows = protocol.read(b'[{"AGE": 63}, {"age": 41}]', None, inputs, optional)
    assert rows.inputs["age"].tolist() == [63, 41]
    for body, cause in ((b'{"age": 1, "Age": 2}', "age is given twice"), (b'{"ph": 7}', "no input ph")):
        with pytest.raises(protocol.InvalidRequest, match=cause):
            protocol.read(body, None, inputs, optional)


def test_an_empty_cell_is_a_missing_number_only_if_the_input_is_optional() -> None:
    body, inputs = b'[{"age": "63"}, {"age": ""}]', [protocol.Tensor("age", "FP64")]
    np.testing.assert_equal(protocol.read(body, None, inputs, frozenset({"age"})).inputs["age"], [63, np.nan])
    with pytest.raises(protocol.InvalidRequest, match="input age"):
        protocol.read(body, None, inputs)


def test_a_column_may_have_the_shape_n_by_1() -> None:
    assert protocol.fit({"age": np.array([[63], [41]])}, [AGE])["age"].tolist() == [63, 41]


@pytest.mark.parametrize(
    ("typed", "data_type", "want"),
    [
        ("6,5", "FP64", 6.5),
        (" 1.250 ", "FP64", 1.25),
        ("63", "INT32", 63),
        (f"{2**60 + 1}", "INT64", 2**60 + 1),
    ],
)
def test_a_typed_number_is_read(typed: str, data_type: str, want: float) -> None:
    request = protocol.read(json.dumps({"age": typed}).encode(), None, [protocol.Tensor("age", data_type)])
    assert request.inputs["age"].tolist() == [want]


@pytest.mark.parametrize("typed", ["1,250", "5%", "6;5"])
def test_a_typed_text_without_one_meaning_is_refused(typed: str) -> None:
    with pytest.raises(protocol.InvalidRequest, match=f"input age: '{typed}'"):
        protocol.read(json.dumps({"age": typed}).encode(), None, [AGE])


@pytest.mark.parametrize("form", ["rows", "values", "tensors"])
def test_each_form_of_request_has_a_limit_of_rows_times_inputs(form: str) -> None:
    inputs = [protocol.Tensor(f"x{number}", "FP64") for number in range(1024)]
    # Only a model of a table fills in the tensors that a request omits.
    table = protocol.TableCells(frozenset(), lambda cells: (dict(cells), [])) if form == "tensors" else None

    def read(rows: int) -> protocol.Request:
        tensor = {"name": "x0", "datatype": "FP64", "shape": [rows], "data": [1] * rows}
        body = {"rows": [{"x0": 1}] * rows, "values": {"x0": [1] * rows}, "tensors": {"inputs": [tensor]}}
        optional = frozenset(x.name for x in inputs)
        return protocol.read(json.dumps(body[form]).encode(), None, inputs, optional, table)

    assert len(read(1024).inputs["x0"]) == 1024
    with pytest.raises(protocol.InvalidRequest, match="at most 1024 rows in a request"):
        read(1025)
