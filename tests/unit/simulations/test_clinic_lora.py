"""simulations/clinic-lora without its libraries: the notes of the clinics, and what is packed."""

from __future__ import annotations

import collections
import importlib.util
import types
from pathlib import Path

import pytest

from federation.apps import bundle, config
from hanse.simulation.local import scenario

CLINIC = Path(__file__).resolve().parents[3] / "simulations" / "clinic-lora"


@pytest.fixture(scope="module")
def data() -> types.ModuleType:
    """The module that reads a clinic's file."""
    spec = importlib.util.spec_from_file_location("clinic_data", CLINIC / "app/clinic/data.py")
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def test_each_clinic_has_sentences_of_each_department(data: types.ModuleType) -> None:
    """No two clinics have the same sentence, because the model is evaluated on unknown ones."""
    earlier_texts: set[str] = set()
    plan = scenario.read(CLINIC)
    for edge in plan.edges:
        texts, departments = data.load(CLINIC / "edges" / edge.name / "data/notes.csv")
        assert len(texts) == len(set(texts)) == 40
        assert min(collections.Counter(departments).values()) >= 8
        assert not earlier_texts & set(texts)
        earlier_texts |= set(texts)
    assert len(plan.edges) == plan.training.spec.clusters.minimum == 3


def test_the_packed_app_has_all_its_modules() -> None:
    """The data stay at the clinics, and the base model is not packed."""
    packed = bundle.pack(CLINIC / "app")
    modules = {f"clinic/{name}.py" for name in ("__init__", "client_app", "data", "model", "server_app")}
    assert set(bundle.read(packed.data)) - {bundle.LOCK_FILE} == {"pyproject.toml", *modules}
    assert packed.left_out == ()
    assert config.load(CLINIC / "app").client_app == "clinic.client_app:app"


@pytest.mark.parametrize("separator", [",", ";"])
def test_notes_that_a_spreadsheet_saved(data: types.ModuleType, separator: str, tmp_path: Path) -> None:
    """An unknown department is named with its line."""
    file = tmp_path / "notes.csv"
    rows = [("Note", "Department"), ('"An itch, on both arms"', "Dermatology"), ("A cough", "lungs")]
    file.write_text("\n".join(separator.join(row) for row in [*rows[:2], ("", "")]), "utf-8-sig")
    assert data.load(file) == (["An itch, on both arms"], [1])
    file.write_text("\n".join(separator.join(row) for row in rows))
    with pytest.raises(ValueError, match="line 3: 'lungs' is none of cardiology, dermatology"):
        data.load(file)
