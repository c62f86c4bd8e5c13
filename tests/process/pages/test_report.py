"""Reports about simulations that have really run."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

import hanse
from tests.process import federations
from tests.process.pages.reported_app import CLIENT_APP, words

pytestmark = [pytest.mark.process, pytest.mark.slow, pytest.mark.full]


def test_each_cluster_trains_alone_with_an_app_that_waits_for_two(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Together the model is 4. Alone it is the cluster's own mean."""
    monkeypatch.chdir(tmp_path)
    edges = {"bonn": {"mean": 2, "truth": 5, "rows": 10}, "kiel": {"mean": 6, "truth": 6, "rows": 10}}
    study = federations.SimulationFiles(edges, client_app=CLIENT_APP).write(tmp_path / "study")
    run = hanse.simulate(study, settings={"wait-for": 2}, quiet=True)
    shutil.rmtree(study / "app")  # the stored app counts
    manifest = next(path for path in (study / "edges/kiel").glob("*.yaml") if "rows: 10" in path.read_text())
    original = manifest.read_text()

    manifest.write_text(original.replace("rows: 10", "rows: 11"))
    assert "No model “kiel alone”. It has another number of examples" in words(run.report())

    manifest.write_text(original)
    comparison = "federated 1.500 1.000 2.000 bonn alone 3.500 3.000 4.000 kiel alone 0.500 1.000 0.000"
    assert comparison in words(run.report())

    shutil.rmtree(study)
    assert comparison in words(run.report("again.html"))
    assert len(hanse.runs()) == 1


def test_an_owners_release_holds_for_its_own_model_and_its_evaluations(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """No array leaves ulm, so its own model is the first one, 0. Its metric does not leave either."""
    monkeypatch.chdir(tmp_path)
    edges = {name: {"mean": 3, "truth": 5, "rows": 10} for name in ("bonn", "kiel", "ulm")}
    release = {"arrays": [], "metricNames": ["loss"], "replyIntervalSeconds": 0}
    policies = {"ulm": [federations.allow_all() | {"release": release}]}
    files = federations.SimulationFiles(edges, client_app=CLIENT_APP, policies=policies)
    run = hanse.simulate(files.write(tmp_path / "study"), settings={"wait-for": 3}, quiet=True)

    page = words(run.report())

    assert "kiel alone 2.000 2.000 2.000 – ulm alone 5.000 5.000 5.000 –" in page
    assert "ulm has no figure for the models “federated”, “bonn alone”, “kiel alone”, “ulm alone”" in page


def test_masks_do_not_prevent_the_comparison_in_a_simulation(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    edges = {name: {"mean": mean, "truth": 0, "rows": 10} for name, mean in (("a", 1), ("b", 2), ("c", 6))}
    spec = {"clusters": {"minimum": 3}, "privacy": {"secureAggregation": "Required"}}
    files = federations.SimulationFiles(edges, spec, client_app=CLIENT_APP)
    run = hanse.simulate(files.write(tmp_path / "study"), quiet=True)

    assert "c alone 6.000 6.000 6.000 6.000" in words(run.report())


def test_an_edge_without_a_class_gains_on_the_rows_of_all(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    kinds = {"coast": ("gull", "tern"), "lake": ("gull", "tern", "swan")}
    shapes = {"gull": (0, 9), "tern": (9, 0), "swan": (9, 9)}
    rows = "".join(
        f"{site},{shapes[kind][0] + row / 100},{shapes[kind][1] + row / 100},{kind}\n"
        for site in kinds
        for kind in kinds[site]
        for row in range(100)
    )
    (tmp_path / "birds.csv").write_text(f"site,wing,beak,kind\n{rows}")
    study = hanse.new(tmp_path / "study", partition=tmp_path / "birds.csv", by="site")

    page = words(hanse.simulate(study, quiet=True).report())

    assert "predicts kind (one of 3 classes) from beak and wing, with accuracy 1.000" in page
    assert "it is better than the own model of coast." in page and "0 of 2 clusters gain, 0 lose" in page
    assert "coast has no evaluation row of the class swan" in page
    assert "The local-only baseline of coast never predicts the class swan" in page
    assert "pooled data 1.000" in page


def test_the_report_says_what_a_gate_has_held_back(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Kiel's own model is the untrained one. Its metrics wait for a last round that nobody has stated."""
    monkeypatch.chdir(tmp_path)
    edges = {name: {"mean": 2, "truth": 5, "rows": 10} for name in ("bonn", "kiel")}
    release = {"arrays": [], "metricNames": ["error"], "replyIntervalSeconds": 0}
    policies = {"kiel": [federations.allow_all() | {"release": release}]}
    study = federations.SimulationFiles(edges, client_app=CLIENT_APP, policies=policies).write(
        tmp_path / "study"
    )
    dataset = federations.dataset(study / "edges/kiel/data", edges["kiel"])
    dataset["spec"]["declare"] = {"examples": 10}
    federations.write_yaml(study / "edges/kiel/dataset.yaml", dataset)
    run = hanse.simulate(study, settings={"wait-for": 2}, quiet=True)

    page = words(run.report())

    assert "the rules of kiel have held back its own model." in page
    assert "“kiel alone” could be better without its gate: release.arrays omits arrays" in page
    assert (
        "At kiel, the egress policy withholds all metrics, because the training states no last round" in page
    )
    assert "“bonn alone” could be better" not in page
    assert words(run.report()) == page  # from the stored comparison
