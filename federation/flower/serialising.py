"""Serialises numpy arrays as Flower does, with one copy of the values instead of three.

`Array(ndarray)` lets numpy write into a growing buffer, and then copies that. For a large tensor this takes
several times as long as copying it once, and needs up to twice its memory. The bytes are the same here.
"""

from __future__ import annotations

import functools
import io
from collections.abc import Callable
from typing import Any, Final

import numpy as np
import numpy.typing as npt
from flwr.app import Array, ArrayRecord

from federation.system import large_bytes
from federation.wire.encoding import npy

_NUMBERS: Final = "biufc"


@functools.lru_cache(maxsize=1024)
def header_of(dtype: np.dtype[Any], shape: tuple[int, ...], *, fortran_order: bool = False) -> bytes:
    """Return the header that `numpy.save` writes for an array of numbers."""
    buffer = io.BytesIO()
    described = {
        "descr": np.lib.format.dtype_to_descr(dtype),
        "fortran_order": fortran_order,
        "shape": shape,
    }
    np.lib.format.write_array_header_1_0(buffer, described)
    return buffer.getvalue()


def is_simple(dtype: np.dtype[Any]) -> bool:
    """Whether arrays of this type are stored as their bytes in memory, after a header."""
    return dtype.kind in _NUMBERS and dtype.isnative and dtype.metadata is None


def serialised(values: npt.NDArray[Any]) -> bytes | None:
    """Return what `numpy.save` writes; None for arrays for which numpy itself has to do it."""
    if type(values) is not np.ndarray or not is_simple(values.dtype):
        return None
    if values.flags.c_contiguous:
        flat, fortran_order = values.reshape(-1), False
    elif values.flags.f_contiguous:
        flat, fortran_order = values.T.reshape(-1), True
    else:
        return None
    header = header_of(values.dtype, values.shape, fortran_order=fortran_order)
    content = large_bytes.Builder(len(header) + flat.nbytes)
    content.append(header)
    content.append(flat.view(np.uint8).data)
    return content.finish()


def install() -> None:
    """Let `Array(ndarray)`, and everything in Flower that uses it, serialise arrays with this module."""
    flowers: Callable[..., Array] = Array.__dict__["from_numpy_ndarray"].__func__
    if getattr(flowers, "__wrapped__", None) is not None:
        return

    @functools.wraps(flowers)
    def from_numpy_ndarray(cls: type[Array], ndarray: npt.NDArray[Any]) -> Array:
        data = serialised(ndarray)
        if data is None:
            return flowers(cls, ndarray)
        return Array(str(ndarray.dtype), ndarray.shape, npy.SERIALIZATION, data)

    Array.from_numpy_ndarray = classmethod(from_numpy_ndarray)  # type: ignore[method-assign,assignment]
    _explain_bfloat16()


def _explain_bfloat16() -> None:
    """Flower refuses such a tensor with "unsupported ScalarType", which names no array and no remedy."""
    flowers: Callable[..., ArrayRecord] = ArrayRecord.__dict__["from_torch_state_dict"].__func__

    @functools.wraps(flowers)
    def from_torch_state_dict(
        cls: type[ArrayRecord], state_dict: dict[str, Any], **options: Any
    ) -> ArrayRecord:
        for name, tensor in state_dict.items():
            if str(getattr(tensor, "dtype", "")) == "torch.bfloat16":
                raise TypeError(
                    f"the array {name} is bfloat16, which an ArrayRecord cannot hold; use "
                    "federation.pretrained.to_arrays(model), or load the model with dtype=torch.float32"
                )
        return flowers(cls, state_dict, **options)

    ArrayRecord.from_torch_state_dict = classmethod(from_torch_state_dict)  # type: ignore[method-assign,assignment,arg-type]
