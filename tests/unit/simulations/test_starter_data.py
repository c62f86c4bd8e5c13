"""The data reader of `hanse new`: files as spreadsheets save them, and errors that say where."""

from __future__ import annotations

import importlib.util
import types
from pathlib import Path

import numpy as np
import pytest

STARTER = Path(__file__).resolve().parents[3] / "simulations" / "starter"
ROWS = "area,rooms,age,price\n81,4,25,249.5\n108,3,37,270\n"


@pytest.fixture(scope="module")
def model() -> types.ModuleType:
    """The module of the example's app that reads a site's file."""
    spec = importlib.util.spec_from_file_location("starter_model", STARTER / "app/starter/model.py")
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(STARTER / "app")
        spec.loader.exec_module(module)
    return module


@pytest.mark.parametrize(
    "saved",
    [
        ROWS.encode("utf-8-sig"),
        ROWS.replace(",", ";").replace(".", ",").encode(),
        ROWS.replace(",", "\t").encode(),
        f"Sales of 2025\n\n{ROWS.replace('area', ' Area ')},,,\n".encode(),
    ],
)
def test_a_file_means_the_same_however_it_was_saved(
    model: types.ModuleType, saved: bytes, tmp_path: Path
) -> None:
    """Separators, decimal commas, byte order marks, titles, and empty rows."""
    (tmp_path / "plain.csv").write_text(ROWS)
    (tmp_path / "saved.csv").write_bytes(saved)
    want, actual = (model.load(tmp_path / name) for name in ("plain.csv", "saved.csv"))
    assert want[1].tolist() == [249.5, 270]
    assert all(np.array_equal(left, right) for left, right in zip(want, actual, strict=True))


@pytest.mark.parametrize("value", ["n/a", "", "1.23.4", "12%", "2 49"])
def test_a_wrong_value_is_named_with_its_place(model: types.ModuleType, value: str, tmp_path: Path) -> None:
    (tmp_path / "sales.csv").write_text(ROWS.replace("249.5", value))
    with pytest.raises(
        ValueError, match=r"sales.csv, line 2, column price: the value is not a number such as"
    ):
        model.load(tmp_path / "sales.csv")


@pytest.mark.parametrize("header", ["Größe;Preis", "GRÖSSE;PREIS", "Gro\u0308ße;preis"])
def test_a_german_table_with_own_columns(
    model: types.ModuleType, header: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(model, "COLUMNS", {"Größe": (0.0, 1.0)})
    monkeypatch.setattr(model, "TARGET", "Preis")
    (tmp_path / "kiel.csv").write_text(f"{header}\n0,125;1.250\n2,500;980 €\n", "utf-8")
    features, targets = model.load(tmp_path / "kiel.csv")
    assert (features.tolist(), targets.tolist()) == ([[0.125], [2.5]], [1250, 980])


def test_the_log_names_what_is_not_used(
    model: types.ModuleType, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "a.csv").write_text("town,area,rooms,age,price\nKiel,8,4,2,9\nUlm,1,3,3,2\nTotal,9,7,5,11\n")
    model.load(tmp_path / "a.csv")
    assert capsys.readouterr().out.splitlines() == [
        "a.csv: columns that are not used: town",
        "a.csv: totals at the end are not used",
    ]


def test_a_fifth_of_the_rows_is_held_out_together_with_its_copies(model: types.ModuleType) -> None:
    rows = np.tile(np.random.default_rng(0).normal(size=(1000, 4)), (2, 1))
    (_, trained), (_, held_out) = model.split(rows[:, :3], rows[:, 3])
    assert not set(trained) & set(held_out)
    assert (len(trained) + len(held_out), len(held_out)) == (2000, pytest.approx(400, abs=100))
