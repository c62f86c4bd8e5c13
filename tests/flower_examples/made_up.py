"""Small datasets of random values, with the names and columns of public ones."""

from __future__ import annotations

import io
import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
from PIL import Image

from tests.flower_examples import examples

ROWS = 300
_Columns = dict[str, list[Any]]


def files(name: str) -> dict[str, bytes]:
    """Return the files of a dataset's repository. Raises: KeyError."""
    columns, splits = _DATASETS[name]
    return {
        f"data/{split}-00000-of-00001.parquet": _parquet(columns(np.random.default_rng(seed)))
        for seed, split in enumerate(splits)
    }


def write_pictures(directory: Path) -> None:
    """Write grey pictures into a directory for each of six classes."""
    random = np.random.default_rng(0)
    for number in range(48):
        (folder := directory / f"class-{number % 6}").mkdir(parents=True, exist_ok=True)
        Image.fromarray(random.integers(0, 256, (64, 64), dtype=np.uint8)).save(folder / f"{number}.jpeg")


def _parquet(columns: _Columns) -> bytes:
    features: dict[str, Any] = {name: {"_type": "Image"} for name in ("img", "image") if name in columns}
    for name in ("label", "species"):
        if name in columns and isinstance(columns[name][0], int):
            features[name] = {"_type": "ClassLabel", "names": list(map(str, sorted(set(columns[name]))))}
    table = pa.table(columns, metadata={"huggingface": json.dumps({"info": {"features": features}})})
    buffer = io.BytesIO()
    pq.write_table(table, buffer)
    return buffer.getvalue()


def _pictures(column: str, *shape: int) -> Callable[[np.random.Generator], _Columns]:
    def make(random: np.random.Generator) -> _Columns:
        pictures = []
        for _ in range(ROWS):
            buffer = io.BytesIO()
            Image.fromarray(random.integers(0, 256, shape, dtype=np.uint8)).save(buffer, "png")
            pictures.append({"bytes": buffer.getvalue(), "path": ""})
        return {column: pictures, "label": [row % 10 for row in range(ROWS)]}

    return make


def _table(**kinds: Any) -> Callable[[np.random.Generator], _Columns]:
    """kinds: for each column `float`, or the values among which it chooses."""
    return lambda random: {
        name: (random.uniform(2, 8, ROWS) if kind is float else random.choice(list(kind), ROWS)).tolist()
        for name, kind in kinds.items()
    }


def _higgs(random: np.random.Generator) -> _Columns:
    rows = 500_000 + ROWS  # an example moves half a million rows from the training rows to the test rows
    values = random.integers(0, 2, rows * 28).astype(np.float32)
    return {
        "inputs": pa.ListArray.from_arrays(np.arange(rows + 1, dtype=np.int32) * 28, values),
        "label": [row % 2 * 1.0 for row in range(rows)],
    }


_WORDS = ("workclass", "education", "marital.status", "occupation", "relationship", "race", "sex")
_NUMBERS = ("age", "fnlwgt", "education.num", "capital.gain", "capital.loss", "hours.per.week")
_BOTH, _TRAIN = ("train", "test"), ("train",)
_DATASETS = {
    examples.CIFAR: (_pictures("img", 32, 32, 3), _BOTH),
    examples.MNIST: (_pictures("image", 28, 28), _BOTH),
    examples.FASHION: (_pictures("image", 28, 28), _BOTH),
    examples.HIGGS: (_higgs, _BOTH),
    examples.ADULT: (
        _table(
            **dict.fromkeys((*_WORDS, "native.country"), "abc"),
            **dict.fromkeys(_NUMBERS, range(1, 80)),
            income=("<=50K", ">50K"),
        ),
        _TRAIN,
    ),
    "scikit-learn/iris": (
        _table(
            Id=range(150),
            **dict.fromkeys(("SepalLengthCm", "SepalWidthCm", "PetalLengthCm", "PetalWidthCm"), float),
            Species="abc",
        ),
        _TRAIN,
    ),
    "hitorilabs/iris": (
        _table(
            petal_length=float, petal_width=float, sepal_length=float, sepal_width=float, species=range(3)
        ),
        _TRAIN,
    ),
    "julien-c/titanic-survival": (
        _table(
            Survived=range(2),
            Pclass=range(1, 4),
            Name=("Mr. A", "Mrs. Bb", "Miss. Ccc"),
            Sex=("male", "female"),
            Age=float,
            Fare=float,
            **dict.fromkeys(("Siblings/Spouses Aboard", "Parents/Children Aboard"), range(3)),
        ),
        _TRAIN,
    ),
    "stanfordnlp/imdb": (_table(text=("a good film", "a dull film"), label=range(2)), _BOTH),
}
