"""The template sklearn with masks, gates, restarts, an earlier model, an older edge, and in its report."""

from __future__ import annotations

import csv
import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

import numpy as np
import pytest
from safetensors.numpy import load_file

import hanse
from hanse.common.session.session import Session
from hanse.projects.reports import writing
from tests.fakes import earlier_releases, linear_model, mlflow, studies
from tests.process import running

pytestmark = [pytest.mark.process, pytest.mark.slow]


def rows(count: int, seed: int) -> str:
    draw = np.random.default_rng(seed)
    ages, wards = draw.integers(20, 90, count), draw.choice(["east", "west"], count)
    risks = 1 / (1 + np.exp(5 - 0.08 * ages - (wards == "west")))
    outcomes = np.where(draw.random(count) < risks, "ill", "well")
    return "".join(
        f"{age},{ward},{outcome}\n" for age, ward, outcome in zip(ages, wards, outcomes, strict=True)
    )


def simulate(place: Path, study: Path, *words: str) -> tuple[Path, dict]:
    run = running.simulate(place, study, *words)
    assert run.process.returncode == 0, run.diagnostics()
    results = Path(run.report["results"])
    return results, json.loads((results / "card.json").read_text())


def declare_examples(site: Path, rule: str = "") -> None:
    site.write_text(site.read_text().replace("  volume:", "  declare: {examples: 300}\n  volume:") + rule)


def coefficients(results: Path) -> np.ndarray:
    return load_file(results / "model.safetensors")["coef"]


def report(results: Path, **options: object) -> tuple[str, str]:
    options = {"alone": True, "copies": None, "federation": None} | options
    written = writing.write(Session(), results, None, **options)
    return written.summary, " ".join(re.sub("<[^>]*>", " ", written.path.read_text()).split())


@pytest.fixture(scope="module")
def plain(tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, Path, dict]:
    """A project with three edges, the results of its run, and their card."""
    place = tmp_path_factory.mktemp("linear")
    (place / "patients.csv").write_text(f"age,ward,outcome\n{rows(900, 0)}")
    study = hanse.new(place / "study", partition=place / "patients.csv")
    return study, *simulate(place, study)


@pytest.fixture
def study(plain: tuple, tmp_path: Path) -> Path:
    return shutil.copytree(plain[0], tmp_path / "study")


def test_it_ends_when_it_has_converged_and_reports_in_the_columns_own_units(plain: tuple) -> None:
    _, results, card = plain

    summary, page = report(results, alone=False)

    assert card["round"] < 8
    assert f"Newton's method has converged in {card['round']} rounds" in page
    terms = dict(csv.reader((results / "files/coefficients.csv").read_text().splitlines()))
    assert terms["term"] == "ill"
    assert float(terms["age"]) == pytest.approx(0.08, abs=0.02)
    assert float(terms["ward is west"]) - float(terms["ward is east"]) == pytest.approx(1, abs=0.5)
    assert "it beats always predicting the commonest class" in summary
    for text in ("ROC curve", "Calibration", "The class that is looked for is ill", "ward is west"):
        assert text in page
    assert "hanse.rows" not in page


PREDICT_WITHOUT_HANSE = """
import importlib, json, sys
sys.modules.update(hanse=None, federation=None, coordinator=None)
model = importlib.import_module(sys.argv[1])._load_pyfunc("..")
print({name: values.tolist() for name, values in model.predict(json.loads(sys.argv[2])).items()})
"""


@pytest.mark.promise("A template's model in MLflow answers where Hanse is not installed")
def test_its_logged_model_answers_without_hanse(plain: tuple, tmp_path: Path) -> None:
    with mlflow.serve() as server:
        assert running.complete(tmp_path, "track", plain[1], "--to", server.url).process.returncode == 0
    flavor = mlflow.download_model(server.files, tmp_path)
    patients = json.dumps([{"age": 85, "ward": "west"}, {"age": 25, "ward": "east"}])

    command = [sys.executable, "-c", PREDICT_WITHOUT_HANSE, flavor["loader_module"], patients]
    ended = subprocess.run(command, cwd=tmp_path / flavor["code"], capture_output=True, text=True)

    assert re.search(r"\[b?'ill', b?'well'\]", ended.stdout), ended.stdout + ended.stderr


@pytest.mark.promise("Newton's steps on masked sums give the same linear model")
def test_masks_give_the_same_model_and_auc(plain: tuple, study: Path, tmp_path: Path) -> None:
    shutil.copy(plain[1] / "files/found-columns.json", study / "app/columns.json")
    for site in study.glob("edges/*/site.yaml"):
        declare_examples(site)
    masks = ("--set", "spec.privacy.secureAggregation=Required", "--set", "spec.clusters.minimum=3")

    results, card = simulate(tmp_path, study, *masks)

    assert np.abs(coefficients(results) - coefficients(plain[1])).max() < 1e-6
    ours, theirs = (own["kept_metrics"]["Evaluate"]["metrics"] for own in (card, plain[2]))
    assert ours == pytest.approx(theirs)
    assert "The updates were masked" in report(results, alone=False)[1]


def test_one_owners_release_lets_the_sums_leave(plain: tuple, study: Path, tmp_path: Path) -> None:
    shutil.copy(plain[1] / "files/found-columns.json", study / "app/columns.json")
    declare_examples(
        study / "edges/edge-1/site.yaml", '      release: {arrays: ["*"], replyIntervalSeconds: 0}\n'
    )

    results, _ = simulate(tmp_path, study, "--pool")

    assert np.abs(coefficients(results) - coefficients(plain[1])).max() < 1e-9


@pytest.mark.parametrize(
    "limit",
    [
        'arrays: ["*"], clipNorm: "9"',
        pytest.param('arrays: ["*"], roundTo: "0.001"', marks=pytest.mark.full),
        pytest.param('arrays: ["*"], clipNorm: "5000"', marks=pytest.mark.full),
        pytest.param("arrays: [coef, intercept, columns]", marks=pytest.mark.full),
    ],
)
def test_under_a_release_that_changes_sums_it_averages_and_weighs_by_evaluation_rows(
    plain: tuple, study: Path, tmp_path: Path, limit: str
) -> None:
    site = study / "edges/edge-1/site.yaml"
    release = f"{{{limit}, metrics: EachRound, metricNames: [accuracy], replyIntervalSeconds: 0}}"
    declare_examples(site, f"      release: {release}\n")

    results, card = simulate(tmp_path, study, "--set", "spec.app.runConfig.num-server-rounds=4")

    evaluation = card["kept_metrics"]["Evaluate"]
    values = [own["metrics"]["accuracy"] for own in evaluation["clusters"].values()]
    weights = [own["metrics"].get("hanse.rows", 60) for own in evaluation["clusters"].values()]
    assert evaluation["metrics"]["accuracy"] == pytest.approx(np.average(values, weights=weights))
    assert coefficients(results)[0, 0] == pytest.approx(coefficients(plain[1])[0, 0], rel=0.2)
    summary, page = report(results, alone=False)
    assert f"accuracy {evaluation['metrics']['accuracy']:.3f} (without an interval)" in summary
    assert "each edge took gradient steps, and the hub averaged" in page
    assert "the number of evaluation rows is unknown" in page


@pytest.mark.promise("A training goes on without an edge of too few persons only if it allows dropouts")
@pytest.mark.parametrize("has_masks", [False, True])
def test_the_others_go_on_without_a_tiny_edge(
    plain: tuple, study: Path, tmp_path: Path, has_masks: bool
) -> None:
    (study / "edges/edge-3/data/data.csv").write_text(f"age,ward,outcome\n{rows(4, 1)}")
    if has_masks:
        shutil.copy(plain[1] / "files/found-columns.json", study / "app/columns.json")
        for site in study.glob("edges/*/site.yaml"):
            declare_examples(site)
    masks = ("--set", "spec.privacy.secureAggregation=Required") if has_masks else ()

    (tmp_path / "strict").mkdir()
    refused = running.simulate(tmp_path / "strict", study, "--set", "spec.clusters.minimum=3", *masks)
    assert refused.report["state"] == "Failed", refused.diagnostics()
    assert "would be without edge-3, because too few persons" in refused.report["message"]
    assert "set spec.round.minimumFraction" in refused.report["message"]

    dropouts = ("--set", 'spec.round.minimumFraction="0"')
    results, card = simulate(tmp_path, study, "--set", "spec.clusters.minimum=3", *dropouts, *masks)

    assert card["data_use"]["warnings"][0].startswith("The model is without edge-3")
    assert coefficients(results)[0, 0] == pytest.approx(coefficients(plain[1])[0, 0], rel=0.3)


def test_the_first_sentence_names_each_edge_that_adds_no_row(study: Path, tmp_path: Path) -> None:
    (study / "edges/edge-3/data/data.csv").write_text(f"age,ward,outcome\n{rows(4, 1)}")
    site = study / "edges/edge-2/site.yaml"
    site.write_text(site.read_text().replace("  volume:", "  columns: {deny: [outcome]}\n  volume:"))

    dropouts = ("--set", "spec.clusters.minimum=1", "--set", 'spec.round.minimumFraction="0"')
    results, _ = simulate(tmp_path, study, *dropouts)
    summary, page = report(results, alone=False)

    assert "; it is without edge-2 and edge-3 (too few persons would remain; to include" in summary
    assert "The model is without edge-2: it has sent no update" in page
    assert "disclosure: {minimumPersons: 1}" in summary
    assert "the training rows of 1 edge together" in page


@pytest.mark.promise("A small edge's few deaths never lower a model's risk in silence")
def test_an_edge_with_a_rare_class_stays_out_and_masks_include_it(tmp_path: Path) -> None:
    lines = [
        f"{site},{40 + row * 7 % 47},{'yes' if row % 25 == 0 else 'no'}"
        for site, size in (("large", 300), ("north", 100), ("south", 100))
        for row in range(size)
    ]
    (tmp_path / "t.csv").write_text("\n".join(["hospital,age,died", *lines]))
    project = hanse.new(tmp_path / "risk", partition=tmp_path / "t.csv", by="hospital")

    _, plain = simulate(tmp_path, project, "--pool", "--set", 'spec.round.minimumFraction="0"')
    _, masked = simulate(tmp_path, project, "--pool", "--masks")

    assert plain["data_use"]["without"] == ["north", "south"]
    assert "`hanse simulate --masks`" in plain["data_use"]["without_reason"]
    assert masked["data_use"]["without"] == []
    assert "the training rows of 3 edges together" in " ".join(masked["data_use"]["notes"])


def test_a_label_in_two_spellings_ends_with_one_sentence(study: Path, tmp_path: Path) -> None:
    table = study / "edges/edge-3/data/data.csv"
    table.write_text(table.read_text().replace(",ill", ",1").replace(",well", ",0"))

    run = running.simulate(tmp_path, study)

    assert (run.report["state"], run.report["rounds"]) == ("Failed", 0)
    assert run.report["message"].startswith("Outcome has the classes ill, well at edge-1, edge-2 and the")
    assert "File " not in run.report["message"]


@pytest.mark.full
def test_a_model_goes_on_after_rows_with_a_new_category_were_added(
    plain: tuple, study: Path, tmp_path: Path
) -> None:
    with (study / "edges/edge-1/data/data.csv").open("a") as table:
        table.write(rows(100, 1).replace("east", "north"))

    results, card = simulate(tmp_path, study, "--set", f'spec.model.from={{url: "file://{plain[1]}"}}')

    assert card["examples"]["edge-1"] > plain[2]["examples"]["edge-1"]
    assert card["round"] < plain[2]["round"]
    assert coefficients(results).shape == coefficients(plain[1]).shape
    with pytest.raises(hanse.Error, match="the data of edge-1 have changed since this run"):
        report(plain[1], federation=study)


@pytest.mark.full
def test_a_killed_aggregator_goes_on_from_a_snapshot(
    plain: tuple, study: Path, tmp_path: Path, monkeypatch
) -> None:
    monkeypatch.setenv("HANSE_SNAPSHOT_RULE", "rounds=1,replies_bytes=0")
    _, card = simulate(tmp_path, study, "--drill", "aggregator@4")
    assert card["sha256"] == plain[2]["sha256"]
    assert card["data_use"] == plain[2]["data_use"]


@pytest.mark.full
@pytest.mark.promise("A project from the template of the version before keeps running")
def test_a_project_of_the_version_before_runs(tmp_path: Path) -> None:
    old = earlier_releases.checkout(earlier_releases.PREVIOUS, tmp_path)
    words = ["new", str(tmp_path / "study"), "--template", "sklearn"]
    subprocess.run([sys.executable, "-m", "hanse.cli.main", *words], cwd=old, check=True)
    linear_model.put_into(tmp_path / "study/app")

    results, card = simulate(tmp_path, tmp_path / "study", "--set", "spec.app.runConfig.num-server-rounds=2")

    assert card["metrics"][-1]["values"]["accuracy"] > 0.6
    assert card["sha256"] in report(results, alone=False)[1]


@pytest.mark.full
def test_the_pooled_model_is_the_federated_one_and_each_edge_can_be_left_out(
    plain: tuple, tmp_path: Path
) -> None:
    results = shutil.copytree(plain[1], tmp_path / "run", symlinks=True)

    _, page = report(results, leave_out=True)

    stored = json.loads((results / "alone.json").read_text())
    assert stored["pooled"]["metrics"]["loss"] == pytest.approx(
        plain[2]["metrics"][-1]["values"]["loss"], abs=1e-9
    )
    assert len({model["metrics"]["loss"] for model in (*stored["without"].values(), stored["pooled"])}) == 4
    assert "from the two models' results for each row" in page
    assert "trained without it" in page


@pytest.mark.full
@pytest.mark.conformance
@pytest.mark.promise("The templates agree with scikit-learn on public tables")
def test_public_tables_get_the_answer_of_scikit_learn() -> None:
    tables = [
        word for name in ("Stat2Data/Titanic", "datasets/iris", "MASS/birthwt") for word in ("--table", name)
    ]
    ended = studies.run(studies.ROOT, "tools.real_tables", "--template", "sklearn", "--seed", "0", *tables)
    assert "seed 0: 3 agrees" in ended.stdout, ended.stdout + ended.stderr
