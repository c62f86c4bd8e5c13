"""Starting with another model than the app's own."""

import json
from pathlib import Path

import numpy as np
import pytest
from flwr.app import Array, ArrayRecord

from coordinator.aggregator import config
from coordinator.aggregator.serverapp import first_model
from federation.flower import model_files
from federation.models import stored_models


def record(**values: object) -> ArrayRecord:
    return ArrayRecord({name.removeprefix("_"): Array(np.asarray(value)) for name, value in values.items()})


def stored(place: Path, arrays: ArrayRecord) -> config.FirstModel:
    """Store a model as a training does, and return how an aggregator's configuration names it."""
    place.mkdir()
    digest = model_files.write(arrays, place / stored_models.MODEL)
    card = {"training": "lab/base", "round": 4, "sha256": digest, "arrays": model_files.describe(arrays)}
    (place / stored_models.CARD).write_text(json.dumps(card | {"array_names": list(arrays)}))
    return config.FirstModel(url=place.as_uri(), sha256=digest, training="base")


def opened(tmp_path: Path, arrays: ArrayRecord) -> first_model.FirstModel:
    return first_model.FirstModel(first_model.open_copy(stored(tmp_path / "store", arrays), tmp_path))


def test_a_restarted_aggregator_needs_no_store(tmp_path: Path) -> None:
    """The model may have been replaced or deleted, and its training too."""
    source = stored(tmp_path / "store", record(w=[1.0, 2.0]))
    first = first_model.open_copy(source, tmp_path)
    for file in (tmp_path / "store").iterdir():
        file.unlink()
    again = first_model.open_copy(None, tmp_path)
    assert again.model.arrays["w"].tolist() == [1.0, 2.0]
    assert again.origin == first.origin == {"training": "lab/base", "round": 4, "sha256": source.sha256}


@pytest.mark.parametrize("folder", ["My study (2026)", "Zürich", "top%20"])
@pytest.mark.parametrize("is_encoded", [True, False])
def test_a_file_url_may_be_percent_encoded(folder: str, is_encoded: bool, tmp_path: Path) -> None:
    encoded = stored(tmp_path / folder, record(w=[3.0]))
    source = encoded if is_encoded else config.FirstModel(url=f"file://{tmp_path / folder}")

    assert first_model.open_copy(source, tmp_path).model.arrays["w"].tolist() == [3.0]


def test_a_file_that_no_training_made(tmp_path: Path) -> None:
    """It has no card; its URL says where it came from."""
    source = stored(tmp_path / "store", record(w=[1.0]))
    file = tmp_path / "base.safetensors"
    (tmp_path / "store" / stored_models.MODEL).rename(file)
    copy = first_model.open_copy(config.FirstModel(url=file.as_uri()), tmp_path)
    assert copy.origin == {"url": file.as_uri(), "sha256": source.sha256}
    with pytest.raises(first_model.UnusableModelError, match="its SHA-256 is"):
        first_model.open_copy(config.FirstModel(url=file.as_uri(), sha256="0" * 64), tmp_path / "store")


def test_wherever_the_app_starts_with_its_first_model(tmp_path: Path) -> None:
    """A sweep starts several strategies with it. One that continues with a result keeps that result."""
    first = opened(tmp_path, record(w=[7.0]))
    result = record(w=[0.5])
    assert not first.is_used
    begun = [
        first.instead_of(arrays)["w"].numpy()[0] for arrays in (record(w=[0.0]), result, record(w=[0.0]))
    ]
    assert begun == [7.0, 0.5, 7.0]
    assert first.is_used


def test_records_of_an_own_loop_are_changed_in_place(tmp_path: Path) -> None:
    """The app adds the clients' changes to the record that it has sent."""
    first = opened(tmp_path, record(w=[7.0, 8.0]))
    about, model = record(means=[1.0]), record(w=[0.0, 0.0])
    first.fill(about, trains=False)
    first.fill(model, trains=True)
    assert about["means"].numpy().tolist() == [1.0]
    assert model["w"].numpy().tolist() == [7.0, 8.0]


def test_names_order_and_types_are_the_apps(tmp_path: Path) -> None:
    """Numbered arrays match by position, placeholders match any shape, and types are converted."""
    model = record(b=np.ones(2, np.float32), a=np.zeros((2, 2)))
    same = first_model.fitted(model, record(a=np.ones((2, 2)), b=np.zeros(2, np.float16)), "x")
    assert [(name, str(array.numpy().dtype)) for name, array in same.items()] == [
        ("a", "float64"), ("b", "float16"),
    ]  # fmt: skip
    older = first_model.fitted(model, record(_0=np.zeros(2, np.float32), _1=np.ones((2, 2))), "x")
    assert [array.numpy().sum() for array in older.values()] == [2.0, 0.0]
    trees = first_model.fitted(record(_0=np.arange(5, dtype=np.uint8)), record(_0=np.zeros(0, np.uint8)), "x")
    assert trees["0"].numpy().tolist() == [0, 1, 2, 3, 4]
    assert first_model.fitted(model, ArrayRecord(), "x") is model


@pytest.mark.parametrize(
    ("own", "message"),
    [
        ({"w": [0.0], "v": [0.0]}, "it lacks v"),
        ({"u": [0.0]}, "it lacks u and the app's model lacks w"),
        ({"w": [0.0, 0.0]}, r"has the shape \(1,\), and the app's has \(2,\)"),
        ({"w": [0]}, "has the type float64, and the app's has int64"),
    ],
)
def test_a_model_that_does_not_fit(own: dict[str, list[float]], message: str) -> None:
    with pytest.raises(first_model.UnusableModelError, match=message):
        first_model.fitted(record(w=[1.0]), record(**own), "lab/base")
