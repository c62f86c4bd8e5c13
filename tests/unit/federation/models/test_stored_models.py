"""Opening a model that a training has stored."""

import json
import struct
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from flwr.app import Array, ArrayRecord

from federation.apps import bundle
from federation.flower import model_files
from federation.models import cards, stored_models

APP = {"pyproject.toml": "[project]\nname = 'heart'\n", "heart/serve.py": "def load(arrays): ...\n"}


def store(directory: Path, values: dict[str, np.ndarray], **changes: Any) -> bytes:
    """Store a model as an aggregator does, and return its packed app."""
    for name, text in APP.items():
        (directory / "source" / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / "source" / name).write_text(text)
    packed = bundle.pack(directory / "source")
    arrays = ArrayRecord({name: Array(value) for name, value in values.items()})
    digest = model_files.write(arrays, directory / stored_models.MODEL)
    card = cards.Card(
        training="cardiology/hospitals", round=3, app_digest=packed.digest, dataset="heart", examples={},
        metrics=[], sha256=digest, arrays=model_files.describe(arrays), array_names=list(arrays),
    )  # fmt: skip
    (directory / stored_models.CARD).write_text(json.dumps({**card, **changes}))
    (directory / stored_models.APP).write_bytes(packed.data)
    return packed.data


@pytest.mark.promise("A stored model can be opened with its card and with the app that made it")
def test_arrays_card_and_app_come_back(tmp_path: Path) -> None:
    """Arrays keep their order, names and types, also types that safetensors does not support."""
    values = {
        "z": np.ones(2, np.float32),
        "a": np.array([["zürich"]]),
        "__metadata__": np.array(7),
    }
    packed = store(tmp_path, values)
    opened = stored_models.open_model(tmp_path)
    assert list(opened.arrays) == list(values)
    for name, want in values.items():
        assert opened.arrays[name].dtype == want.dtype
        assert np.array_equal(opened.arrays[name], want)
    assert opened.card["training"] == "cardiology/hospitals"
    assert opened.app == packed
    assert bundle.read(packed)["heart/serve.py"] == APP["heart/serve.py"].encode()


def test_models_of_older_releases_open(tmp_path: Path) -> None:
    """Their cards have no order, and there is no app beside them. Numbered arrays are a list."""
    store(tmp_path, {str(number): np.array(number) for number in range(12)}, array_names=None)
    (tmp_path / stored_models.APP).unlink()
    opened = stored_models.open_model(tmp_path)
    assert [int(value) for value in opened.arrays.values()] == list(range(12))
    assert opened.app is None


def test_bfloat16_becomes_float32(tmp_path: Path) -> None:
    """Many language models are stored so, and numpy has no such type."""
    header = {
        "b": {"dtype": "BF16", "shape": [2, 1], "data_offsets": [0, 4]},
        "f": {"dtype": "F32", "shape": [1], "data_offsets": [4, 8]},
    }
    text = json.dumps(header).encode()
    upper = (np.array([1.5, -2.0], "<f4").view("<u4") >> 16).astype("<u2").tobytes()
    data = struct.pack("<Q", len(text)) + text + upper + np.array([0.1], "<f4").tobytes()
    (tmp_path / "model").write_bytes(data)
    read = stored_models.read_arrays(tmp_path / "model")
    assert {name: value.tolist() for name, value in read.items()} == {
        "b": [[1.5], [-2.0]], "f": [float(np.float32(0.1))],
    }  # fmt: skip
    assert read["b"].dtype == np.float32
    (tmp_path / "model").write_bytes(data[:-2])
    with pytest.raises(stored_models.ModelUnreadable, match="cannot be read as safetensors"):
        stored_models.read_arrays(tmp_path / "model")


@pytest.mark.parametrize(
    ("file", "content", "message"),
    [
        (stored_models.MODEL, b"another", "fetch both files again"),
        (stored_models.MODEL, None, "no model.safetensors beside card.json"),
        (stored_models.CARD, b"no card", "is not JSON"),
        (stored_models.CARD, b"[]", "is not a model card"),
        (stored_models.CARD, None, "pass the directory of a stored model"),
        (stored_models.APP, b"another", "has the digest"),
    ],
)
def test_a_wrong_file_is_named(tmp_path: Path, file: str, content: bytes | None, message: str) -> None:
    store(tmp_path, {"w": np.ones(2)})
    (tmp_path / file).unlink()
    if content is not None:
        (tmp_path / file).write_bytes(content)
    with pytest.raises(stored_models.ModelUnreadable, match=message):
        stored_models.open_model(tmp_path)
