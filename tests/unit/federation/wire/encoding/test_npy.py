"""Tests for headers and type names of .npy files: those that numpy writes, and invalid ones."""

from __future__ import annotations

import io

import numpy as np
import pytest

from federation.wire.encoding import npy


def saved(array: np.ndarray) -> bytes:
    stream = io.BytesIO()
    np.save(stream, array, allow_pickle=True)
    return stream.getvalue()


@pytest.mark.parametrize(
    "array",
    [
        np.zeros((3, 2), np.float32),
        np.float64(3),
        np.zeros((0, 2)),
        np.asfortranarray(np.ones((3, 2))),
        np.zeros((1,) * npy.MAXIMUM_DIMENSIONS, bool),
        np.zeros(3, ">i4"),
        np.zeros(3, np.longdouble),
        np.array(["a", "bb"]),
        np.array([b"abc"]),
        np.zeros(3, "V8"),
        np.zeros(3, "M8[25s]"),
        np.zeros(3, "m8"),
    ],
)
def test_what_numpy_writes_is_read(array):
    """Type, shape, order and length; the type also by either of its names."""
    header = npy.read_header(saved(array)[: npy.MAXIMUM_HEADER_BYTES])
    assert (header.dtype, header.shape) == (array.dtype, array.shape)
    assert header.fortran_order == (array.flags.f_contiguous and not array.flags.c_contiguous)
    assert header.total_bytes == len(saved(array))
    assert npy.dtype_of(str(array.dtype)) == npy.dtype_of(array.dtype.str) == array.dtype


@pytest.mark.parametrize(
    "name", ["M8[s/0]", "object", "|O", "f4,f4", "(2,)f4", "U0", "M8[0s]", "float32 ", "f" * 9999, ""]
)
def test_other_names_of_types_never_reach_numpy(name):
    """It divides by zero at the first of them, which ends the process."""
    assert npy.dtype_of(name) is None


@pytest.mark.parametrize(
    "array", [np.array([{}], object), np.zeros(2, [("a", "f4"), ("b", "i4")]), np.array([None])]
)
def test_arrays_of_objects_and_records_are_not_read(array):
    """Nothing is ever unpickled."""
    with pytest.raises(ValueError, match=r"its (type|header) is"):
        npy.read_header(saved(array)[: npy.MAXIMUM_HEADER_BYTES])


@pytest.mark.parametrize(
    "header", ["{" + " " * 4000 + "$", "(" * 3000, "{'descr': " + "1, " * 1000, "", "{}"]
)
def test_headers_that_numpy_would_evaluate_are_refused(header):
    """The first one took numpy 24 seconds."""
    data = b"\x93NUMPY\x01\x00" + len(header).to_bytes(2, "little") + header.encode()
    with pytest.raises(ValueError, match="its header is not one"):
        npy.read_header(data)


@pytest.mark.parametrize(
    "shape", ["(3)", "(,)", "(-1,)", "(03,)", "(3L,)", "(1 000,)", f"({2**63},)", "(0, 9" + "0" * 18 + ")"]
)
def test_shapes_that_numpy_cannot_make_are_refused(shape):
    """Also where another dimension is 0."""
    header = f"{{'descr': '<f4', 'fortran_order': False, 'shape': {shape}, }}".encode()
    with pytest.raises(ValueError, match=r"header|count"):
        npy.read_header(b"\x93NUMPY\x01\x00" + len(header).to_bytes(2, "little") + header)
