"""Terminal, card and report say which files and columns a template has used, as far as the owners allow."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from typer import testing

import hanse
from hanse.cli.root import app
from hanse.common.session.session import Session
from hanse.projects.reports import writing
from tests.process import running

pytestmark = pytest.mark.process


def test_a_regression_names_its_inputs_except_those_behind_a_release(tmp_path: Path) -> None:
    rows = "".join(f"person-{row},{50 + row / 2} kg,{1000 + 7 * row}\n" for row in range(100))
    (tmp_path / "costs.csv").write_text(f"remark,weight,cost\n{rows}")
    study = hanse.new(tmp_path / "study", partition=tmp_path / "costs.csv", edges=2)
    (study / "edges/edge-1/data/june.rds").write_text("x")
    (study / "edges/edge-2/data/secret.dta").write_text("x")
    site = study / "edges/edge-2/site.yaml"
    declared = site.read_text().replace("  volume:", "  declare: {examples: 40}\n  volume:")
    site.write_text(declared + '      release: {arrays: ["*"], replyIntervalSeconds: 0}\n')

    run = running.complete(tmp_path, "simulate", study, "-v", "--keep", "run", "--set", "num-server-rounds=1")

    assert run.process.returncode == 0, run.diagnostics()
    assert testing.CliRunner().invoke(app, ["report", str(tmp_path / "run"), "--no-alone"]).exit_code == 0
    card = (tmp_path / "run/card.json").read_text()
    for text in (run.stdout, card, (tmp_path / "run/report.html").read_text()):
        for part in (
            "egression: predicts cost, a number",
            "numbers in kg",
            "as with ids and free text",
            "1 file *.rds",
            "only CSV, JSON Lines, Parquet and Excel are read",
            "No description of files and columns has left edge-2",
        ):
            assert part in text
        assert not any(part in text for part in ("june", "secret", "*.dta"))
        assert "person-" not in text
    assert "not used: 1 file *.dta" in (tmp_path / "run/logs/edge-2.client.log").read_text()
    assert json.loads(card)["kept_metrics"]["Evaluate"]["clusters"]["edge-1"]["metrics"]["r2"] > 0.99


@pytest.mark.full
def test_a_regression_alone_is_measured_on_the_scale_of_the_federation(tmp_path: Path) -> None:
    """The costs at the two edges are far apart, so each edge's own spread is much smaller."""
    rows = "".join(f"{row % 2},{row},{1000 * (row % 2) + row * row % 97}\n" for row in range(400))
    (tmp_path / "costs.csv").write_text(f"site,age,cost\n{rows}")
    study = hanse.new(tmp_path / "study", partition=tmp_path / "costs.csv", by="site")
    run = running.simulate(tmp_path, study, "--set", "num-server-rounds=1", "--set", "numbers=cost")
    results = Path(run.report["results"])

    written = writing.write(Session(), results, None, alone=True, copies=None, federation=None)

    together = json.loads((results / "card.json").read_text())["kept_metrics"]["Evaluate"]["clusters"]
    stored = json.loads((results / "alone.json").read_text())
    for edge in ("edge-0", "edge-1"):
        for model in (*stored["own"].values(), stored["pooled"]):
            assert (
                model["clusters"][edge]["metrics"]["baseline-loss"]
                == together[edge]["metrics"]["baseline-loss"]
            )
    assert "with mae" in written.summary
    assert "95 % interval" in written.summary
