"""The files of a trained model: its arrays and its card.

The arrays are a safetensors file, which all common frameworks can read. The card says where the model came
from. The packed app is stored beside them; federation/models/stored_models.py reads all three.
"""

from __future__ import annotations

import hashlib
import math
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import numpy as np
import numpy.typing as npt
import safetensors
import safetensors.numpy
from flwr.app import Array, ArrayRecord

from federation.flower import arrays as flower_arrays
from federation.models import stored_models
from federation.wire.encoding import npy, payloads

_HASH_BLOCK_BYTES = 1 << 20


def write(arrays: ArrayRecord, path: Path, *, is_torch: bool = False) -> str:
    """Write the arrays as safetensors, and return the file's SHA-256 in hexadecimal.

    Shapes: names, shapes and element types are kept. The order of names does not affect the file. Arrays with
    a type that safetensors does not support (text, dates, opaque bytes) are stored as
    their serialised bytes, and one name is reserved. `describe` lists both cases.
    is_torch: the arrays are a PyTorch model's. Libraries such as transformers load a file only if its
        metadata contains this.

    Raises: ValueError for arrays that safetensors cannot hold; OSError if the disk cannot be written.
    """
    stored = _stored_names(arrays)
    tensors = {stored[name]: _tensor(array) for name, array in sorted(arrays.items())}
    # At most one entry: safetensors writes several in random order, but equal models must give equal files.
    metadata = {"format": "pt"} if is_torch else None
    try:
        safetensors.numpy.save_file(tensors, path, metadata)
    except safetensors.SafetensorError as error:  # its text is the only information about a disk error
        number = _DISK_ERROR.search(str(error))
        if number is None:
            raise ValueError(f"{str(error).rstrip('.')}; safetensors cannot hold that") from error
        raise OSError(int(number[1]), str(error), str(path)) from error
    return sha256_of(path)


_DISK_ERROR = re.compile(r"\(os error (\d+)\)")


_RESERVED_NAME = "__metadata__"
"""The key of safetensors' own metadata."""

_WIDEST_BYTES = {"b": 1, "i": 8, "u": 8, "f": 8, "c": 8}
"""The kinds of numpy types that safetensors supports, each with its largest element size in bytes."""


def _stored_names(arrays: ArrayRecord) -> dict[str, str]:
    """Return the name of each array in the file. It is the array's own name unless safetensors does not
    support that.
    """
    names: dict[str, str] = {}
    used_names = set(arrays)
    for name in sorted(arrays):
        stored = name.encode("utf-8", "backslashreplace").decode()  # an unpaired surrogate is not valid text
        while stored == _RESERVED_NAME or (stored != name and stored in used_names):
            stored += "_"
        used_names.add(stored)
        names[name] = stored
    return names


def read_numbers(array: Array) -> payloads.Numbers | None:
    """Return the layout of an array that `Array.numpy` can read; None for opaque bytes or another label."""
    if array.stype != npy.SERIALIZATION:
        return None
    return payloads.read_numbers(flower_arrays.bytes_of(array))


def _choose_serialization(array: Array) -> str | None:
    """Return the format in which an array is stored as bytes; None if it is stored as a tensor."""
    if array.stype != npy.SERIALIZATION:
        return array.stype  # the app's own reader gets the bytes back, even if they are a .npy file
    numbers = read_numbers(array)
    if numbers is None or not numbers.is_plain:
        return payloads.RAW_SERIALIZATION
    return None if _is_supported(numbers.layout.dtype) else npy.SERIALIZATION


def _tensor(array: Array) -> npt.NDArray[Any]:
    """Return the stored form of an array."""
    is_tensor = _choose_serialization(array) is None
    return _plain(values(array)) if is_tensor else np.frombuffer(array.data, np.uint8)


def _is_supported(dtype: np.dtype[Any]) -> bool:
    return dtype.itemsize <= _WIDEST_BYTES.get(dtype.kind, 0)


def _plain(array: npt.NDArray[Any]) -> npt.NDArray[Any]:
    """Return the same values in C order and native byte order, because safetensors writes the bytes
    unchanged.
    """
    return np.asarray(array, dtype=array.dtype.newbyteorder("="), order="C")


def sha256_of(path: Path) -> str:
    """Return the SHA-256 of a file in hexadecimal, reading it in blocks."""
    digest = hashlib.sha256()
    with path.open("rb") as stream:
        while block := stream.read(_HASH_BLOCK_BYTES):
            digest.update(block)
    return digest.hexdigest()


def values(array: Array) -> npt.NDArray[Any]:
    """Return an array's values, without copying the bytes if the layout allows it.

    `Array.numpy()` copies. The serialised form is a short header followed by the values.

    Raises: ValueError if `read_numbers` finds none.
    """
    numbers = read_numbers(array)
    if numbers is None:
        raise ValueError(
            f"an array serialised as {array.stype} has no values, only numpy.ndarray in a .npy file has"
        )
    data: object = array.data  # typed as bytes, but the app may have set any value
    layout = numbers.layout
    if not isinstance(data, bytes) or layout.fortran_order:
        return array.numpy()
    return np.frombuffer(data, layout.dtype, math.prod(layout.shape), layout.start).reshape(layout.shape)


def not_finite(arrays: ArrayRecord) -> str | None:
    """Return the name of the first floating array that contains NaN or infinity; None if there is none."""
    for name, array in arrays.items():
        source = flower_arrays.bytes_of(array)
        is_known = isinstance(source, flower_arrays.SpoolRegion) and source.is_finite
        if is_known or read_numbers(array) is None:
            continue
        ndarray = values(array)
        if ndarray.dtype.kind in "fc" and not all(
            np.isfinite(block).all()
            for block in np.array_split(ndarray.reshape(-1), ndarray.nbytes // _BLOCK_BYTES + 1)
        ):
            return name
    return None


_BLOCK_BYTES = 4 * 1024 * 1024


def describe(arrays: ArrayRecord) -> dict[str, dict[str, Any]]:
    """Return name, shape and element type of each array for the card, and special forms of storage.

    serialization: the file has the array's bytes in this format, as uint8.
    label: the app's name for that format, if it is another.
    name: its name in the file.
    """
    stored = _stored_names(arrays)
    described: dict[str, dict[str, Any]] = {}
    for name, array in arrays.items():
        described[name] = {"shape": list(array.shape), "dtype": array.dtype}
        if (serialization := _choose_serialization(array)) is not None:
            described[name]["serialization"] = serialization
            if serialization != array.stype:
                described[name]["label"] = array.stype
        if stored[name] != name:
            described[name]["name"] = stored[name]
    return described


def is_empty(arrays: ArrayRecord) -> bool:
    """Whether a record has no arrays, or only the older API's placeholder for an empty list of ndarrays."""
    return all(
        array.stype == npy.SERIALIZATION and not len(flower_arrays.bytes_of(array))
        for array in arrays.values()
    )


def record_of(model: stored_models.StoredModel) -> ArrayRecord:
    """Return a stored model's arrays as the app had them."""
    described: Mapping[str, Mapping[str, Any]] = model.card.get("arrays") or {}
    record = ArrayRecord()
    for name, value in model.arrays.items():
        description = described.get(name) or {}
        form = description.get("serialization", stored_models.NUMPY)
        if form == stored_models.NUMPY:
            record[name] = Array(value)
        else:
            label = description.get("label", form)
            record[name] = Array(description["dtype"], tuple(description["shape"]), label, value.tobytes())
    return record
