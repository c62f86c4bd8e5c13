"""Bytes are numbers exactly if numpy reads plain values from them. numpy itself is the oracle."""

import io
import warnings

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from federation.wire.encoding import payloads
from tests.conformance.apps.payloads import kinds

VALUES = np.array([[1.5, np.nan, 3]], np.float32)


def load(data: bytes) -> np.ndarray | None:
    """Return what Flower would decode, unless that is no plain array."""
    if not data.startswith(b"\x93NUMPY"):
        return None
    try:
        with warnings.catch_warnings(action="ignore"):
            array = np.load(io.BytesIO(data), allow_pickle=False)
    except Exception:
        return None
    return None if array.dtype.names is not None else array


def with_header(text: str, version: int = 1) -> bytes:
    length = len(text.encode()).to_bytes(2 if version == 1 else 4, "little")
    return b"\x93NUMPY" + bytes([version, 0]) + length + text.encode() + VALUES.tobytes()


def assert_read_as_by_numpy(data: bytes) -> None:
    layout, expected = payloads.read_numbers(data).layout, load(data)
    assert (layout.dtype, layout.shape) == (expected.dtype, expected.shape)
    assert data[layout.start : layout.total_bytes] == expected.tobytes("A")


@pytest.mark.parametrize("name", kinds.NAMES)
def test_an_apps_payload_is_numbers_if_numpy_reads_it(name: str) -> None:
    data = kinds.make(name, 1).data
    if load(data) is None:
        assert payloads.read_numbers(data) is None
        assert not payloads.may_hide_numbers(data)
    else:
        assert_read_as_by_numpy(data)
        assert payloads.read_numbers(data).is_plain == (name not in ("two-files", "version-3"))


@pytest.mark.parametrize(
    "header",
    [
        '{"shape":(1,3),"descr":"<f4","fortran_order":False}',
        "{ 'fortran_order' : True , 'descr' : '<f4' , 'shape' : ( 3 , ) , }\n",
        "{'descr': '<f4', 'fortran_order': False, 'shape': (3,), }" + " " * 5000 + "\n",
    ],
)
def test_a_header_of_another_writer_is_read_but_not_plain(header: str) -> None:
    assert_read_as_by_numpy(with_header(header))
    assert not payloads.read_numbers(with_header(header)).is_plain


@pytest.mark.parametrize(
    "descr",
    [
        "[('a', '<f4')], 'descr': '<f4'",
        "[('a', '<f4')], 'des' 'cr': '<f4'",
        "[''' ' '''], 'descr': '<f4'",
        "'|O', '\\x64escr': '<f4'",
        "'<' 'f4'",
        "'float32' # \n",
    ],
)
def test_numbers_behind_a_disguised_header_are_suspected(descr: str) -> None:
    data = with_header(f"{{'descr': {descr}, 'fortran_order': False, 'shape': (3,), }}\n")
    assert np.isnan(load(data)).any()
    assert payloads.read_numbers(data) is None
    assert payloads.may_hide_numbers(data)


@pytest.mark.parametrize("data", [b"\x93NUMPY", b"\x93NUMPY\x01\x00\xff\xff{", with_header("no dict")])
def test_bytes_that_only_begin_like_a_file_are_opaque(data: bytes) -> None:
    assert (payloads.read_numbers(data), payloads.may_hide_numbers(data)) == (None, False)


PIECES = st.sampled_from([*"{}()[],:'\" \n\\#3L", "'descr'", "'<f4'", "'|O'", "[('a', '<f4')]", "True", ""])
USUAL = ["{", "'descr'", ": ", "'<f4'", ", ", "'fortran_order'", ": ", "False", ", ", "'shape'", ": "]


@settings(max_examples=400, deadline=None)
@given(st.lists(st.tuples(st.integers(0, 15), PIECES, st.booleans()), max_size=3), st.integers(1, 3))
def test_no_header_gives_numpy_values_that_go_unnoticed(edits, version: int) -> None:
    words = [*USUAL, "(", "3,", ")", ", ", "}", "\n"]
    for position, piece, replaces in edits:
        words[position] = piece if replaces else words[position] + piece
    data = with_header("".join(words), version)
    if load(data) is not None and (payloads.read_numbers(data) or not payloads.may_hide_numbers(data)):
        assert_read_as_by_numpy(data)
