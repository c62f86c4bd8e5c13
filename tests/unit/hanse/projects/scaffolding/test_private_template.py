"""The project of `hanse new --template torch --private`, and what its owners' rules decide."""

import json

import pytest

import hanse
from federation.apps import bundle
from hanse.common.session.session import Session
from hanse.edge.reviews import policy_trials
from hanse.simulation.local import private, reviewed_apps, scenario


def test_the_rules_trust_no_app_until_an_owner_names_it(tmp_path):
    study = hanse.new(tmp_path / "study", template="torch", private=True)
    site, digest = study / "edges/north/site.yaml", bundle.pack(study / "app").digest

    def trial():
        return policy_trials.run(Session(), study / "training.yaml", policy_paths=[site])

    assert trial()["reason"] == "AppNotAllowed"
    simulated = reviewed_apps.filled_in(scenario.read(study))
    assert simulated.edges[0].resources[-1].spec.rules[0].apps.digests == (digest,)
    site.write_text(site.read_text().replace(reviewed_apps.PLACEHOLDER, digest))
    assert trial()["reviewedTrainer"]
    assert "divided by the 150 that the dataset declares" in trial()["leaves"][0]


def test_the_columns_of_a_table_are_described_with_a_warning(tmp_path, capsys):
    rows = "".join(f"name{row},{row % 9},{'Day' if row % 2 else 'night'},{row * 1.5}\n" for row in range(246))
    (tmp_path / "t.csv").write_text(f"Who,Hours,Shift,Cost\n{rows}")
    study = hanse.new(
        tmp_path / "study", template="torch", private=True, partition=tmp_path / "t.csv", edges=2
    )
    assert json.loads((study / "app/columns.json").read_text()) == {
        "label": "cost",
        "target": [180, 110],
        "numbers": {"hours": [4, 2]},
        "texts": {"shift": ["day", "night"]},
    }
    notes = "".join(capsys.readouterr())
    assert "without protection" in notes
    assert "no plain numbers or categories: who" in notes
    plan = scenario.read(study)
    assert [edge.datasets[0].spec.declare.examples for edge in plan.edges] == [120, 120]
    assert {data.privacy.metrics[0].name for _, data in private.protections(plan)} == {"loss"}


@pytest.mark.parametrize("template", [None, "sklearn"])
def test_only_the_template_torch_has_a_trainer(tmp_path, template):
    with pytest.raises(hanse.Refused, match="needs --template torch"):
        hanse.new(tmp_path / "study", template=template, private=True)
    assert not (tmp_path / "study").exists()
