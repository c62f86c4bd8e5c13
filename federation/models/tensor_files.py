"""Reads the arrays of a safetensors file as numpy's arrays."""

from __future__ import annotations

import io
import pathlib
from collections.abc import Mapping
from typing import Any

import numpy as np
import numpy.typing as npt
import safetensors
import safetensors.numpy


def load(file: pathlib.Path) -> dict[str, npt.NDArray[Any]]:
    """Return the arrays in a file. numpy has no bfloat16, which becomes float32 with the same values.

    Raises: safetensors.SafetensorError, TypeError, ValueError, OSError.
    """
    with safetensors.safe_open(file, "np") as opened:
        if "BF16" not in {opened.get_slice(name).get_dtype() for name in opened.keys()}:  # noqa: SIM118
            return {name: opened.get_tensor(name) for name in opened.keys()}  # noqa: SIM118
    parts = safetensors.deserialize(file.read_bytes())  # type: ignore[no-untyped-call]
    return {name: _widened(part) for name, part in parts}


def _widened(part: Mapping[str, Any]) -> npt.NDArray[Any]:
    """Return an array from its bytes and the name of its type, such as F32 or BF16."""
    dtype, data, shape = part["dtype"], part["data"], part["shape"]
    if dtype == "BF16":
        upper_half = np.frombuffer(data, "<u2").astype(np.uint32)
        return (upper_half << 16).view(np.float32).reshape(shape)
    name = "?" if dtype == "BOOL" else f"<{dtype[0].lower()}{int(dtype[1:]) // 8}"
    return np.frombuffer(data, name).reshape(shape)


def from_npy(stored: npt.NDArray[Any]) -> npt.NDArray[Any]:
    """Return an array whose type safetensors lacks. It is stored as the bytes of an .npy file."""
    value: npt.NDArray[Any] = np.load(io.BytesIO(stored.tobytes()), allow_pickle=False)
    return value
