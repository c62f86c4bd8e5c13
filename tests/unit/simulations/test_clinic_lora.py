"""simulations/clinic-lora without its libraries: the notes of the clinics, and its use of the template."""

from __future__ import annotations

import collections
import csv
from pathlib import Path

from federation.apps import config
from hanse.projects.scaffolding import templates
from hanse.simulation.local import scenario

CLINIC = Path(__file__).resolve().parents[3] / "simulations" / "clinic-lora"


def test_each_clinic_has_sentences_of_each_department() -> None:
    """No two clinics have the same sentence, because the model is evaluated on unknown ones."""
    earlier_texts: set[str] = set()
    plan = scenario.read(CLINIC)
    for edge in plan.edges:
        rows = list(
            csv.DictReader((CLINIC / "edges" / edge.name / "data/notes.csv").read_text().splitlines())
        )
        texts, departments = (
            {row["note"] for row in rows},
            collections.Counter(row["department"] for row in rows),
        )
        assert len(rows) == len(texts) == 40
        assert min(departments.values()) >= 8
        assert ",".join(sorted(departments)) == plan.training.spec.app.run_config["classes"]
        assert not earlier_texts & texts
        earlier_texts |= texts
    assert len(plan.edges) == plan.training.spec.clusters.minimum == 3


def test_the_app_is_the_template_for_texts() -> None:
    plan = scenario.read(CLINIC)
    assert plan.app_directory is not None
    assert plan.app_directory.resolve() == templates.Template.TEXT.directories[0] / "app"
    assert (
        config.merge(config.load(plan.app_directory).defaults, plan.training.spec.app.run_config)["text"]
        == "note"
    )
