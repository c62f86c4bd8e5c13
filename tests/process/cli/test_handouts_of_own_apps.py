"""Any app either gives its simulation's model under its handout, with real gates, or gets no handout."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
from pathlib import Path

import numpy as np
import pytest
import yaml
from safetensors.numpy import load_file

from tests.fakes import earlier_releases, generated_apps, handouts
from tests.fakes.generated_apps import EXAMPLES, Parts
from tests.process.cli.handout_steps import simulate, type_command

pytestmark = [pytest.mark.process, pytest.mark.slow]

EVERYTHING = Parts(
    rounds=6, control="both", weight="steps", query="numbers", evaluations=2, metric_record="results"
)


def assert_same_model(place: Path, project: Path, first: dict) -> None:
    second = simulate(place, handouts.accept(project, EXAMPLES), "--keep", "second")
    simulated, real = (load_file(card["results"] / "model.safetensors") for card in (first, second))
    assert real.keys() == simulated.keys()
    for name, values in simulated.items():
        np.testing.assert_array_equal(real[name], values)
    assert "RuleWarning" not in (second["results"] / "status.json").read_text()


def check(place: Path, parts: Parts) -> None:
    project = parts.write(place)
    first = simulate(place, project, "--keep", "first")
    command = ("handout", project, "--purpose", "Parts", "--run", first["results"])
    printed = " ".join(type_command(place, *command, status=2 if parts.obstacle else 0).split())
    if not parts.obstacle:
        assert_same_model(place, project, first)
        return
    assert parts.obstacle in printed and "add --daily-limit" in printed
    assert not (project / "handout").exists()
    type_command(place, *command, "--daily-limit")
    assert "release" not in (project / "handout/owners/north.yaml").read_text()
    assert_same_model(place, project, first)


@pytest.mark.promise("Real sites run the training that was simulated, or the handout names the difference")
@pytest.mark.parametrize("seed", [1, *(pytest.param(seed, marks=pytest.mark.full) for seed in range(2, 25))])
def test_a_drawn_app_keeps_its_model_or_is_refused(tmp_path: Path, seed: int) -> None:
    check(tmp_path, generated_apps.draw(seed))


def test_a_refused_app_keeps_its_model_under_a_daily_limit(tmp_path: Path) -> None:
    check(tmp_path, Parts(control="reply"))


def test_an_older_strategy_gets_its_integers_and_both_losses(tmp_path: Path) -> None:
    check(tmp_path, Parts(is_older=True, weight="steps", samples=True))


@pytest.fixture(scope="module")
def handed_out(tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, dict]:
    place = tmp_path_factory.mktemp("everything")
    project = EVERYTHING.write(place)
    first = simulate(place, project, "--keep", "first")
    type_command(place, "handout", project, "--purpose", "Parts", "--run", first["results"], "--fixed-limits")
    return project, first


@pytest.fixture
def project(handed_out: tuple[Path, dict], tmp_path: Path) -> Path:
    return shutil.copytree(handed_out[0], tmp_path / "parts")


def test_a_second_record_steps_queries_and_evaluations_all_arrive(handed_out, project: Path) -> None:
    assert_same_model(project.parent, project, handed_out[1])


def test_the_rule_and_the_statement_follow_the_replies(handed_out, project: Path) -> None:
    (rule,) = list(yaml.safe_load_all((project / "handout/owners/south.yaml").read_text()))[1]["spec"][
        "rules"
    ]
    statement = yaml.safe_load((project / "handout/training.yaml").read_text())["spec"]["statement"]

    # Three weights and two control values, of 8 bytes. A round has a query, a training and two evaluations.
    assert (rule["release"]["arrays"], rule["release"]["maximumArrayBytes"]) == (["c", "w"], "40")
    assert (rule["release"]["maximumReplies"], rule["release"]["repliesPerRound"]) == (6 * 4 + 10, 4)
    assert (rule["release"]["metrics"], rule["release"]["integerMetrics"]) == (
        "EachRound",
        ["columns", "steps"],
    )
    assert (statement["arrayBytes"], statement["repliesPerRound"]) == (40, 4)
    record = json.loads((handed_out[1]["results"] / "replies.json").read_text())
    assert sorted(form["message_type"] for form in record["forms"]) == ["evaluate", "query", "train"]


def test_more_rounds_wait_for_the_value_that_the_edge_names(project: Path) -> None:
    handout = handouts.accept(project, EXAMPLES)
    more = ("--set", "spec.app.runConfig.num-server-rounds=9")
    advice = "raise release.maximumReplies from 34 to 37"

    tested = type_command(
        project.parent, "policy", "test", "-f", handout, "--policy", handout / "edges/west", *more, status=1
    )
    stopped = type_command(project.parent, "simulate", handout, "--pool", *more, status=1)

    assert advice in " ".join(tested.split()) and advice in " ".join(stopped.split())
    assert "round 1 of" not in stopped
    for file in handout.glob("edges/*/site.yaml"):
        data, policy = yaml.safe_load_all(file.read_text())
        terms = policy["spec"]["rules"][0]["release"]
        terms["maximumReplies"] = 37
        if file.parent.name == "west":
            terms["clipNorm"] = "1000"
        file.write_text(yaml.safe_dump_all([data, policy]))
    completed = " ".join(type_command(project.parent, "simulate", handout, "--pool", *more).split())
    assert "At west, release.clipNorm" in completed.partition("round 1 of")[0]


@pytest.mark.promise("The status says what an owner's rule takes away from a training")
def test_a_withheld_metric_is_named_and_a_stopped_reply_leads_to_its_cause(project: Path) -> None:
    handout = handouts.accept(project, EXAMPLES)
    data, policy = yaml.safe_load_all((handout / "edges/west/site.yaml").read_text())
    terms = policy["spec"]["rules"][0]["release"]
    terms["metricNames"].remove("accuracy")
    terms["minimumExamples"], data["spec"]["declare"]["examples"] = 301, 301
    (handout / "edges/west/site.yaml").write_text(yaml.safe_dump_all([data, policy]))

    printed = " ".join(type_command(project.parent, "simulate", handout, "--pool", status=1).split())

    assert 'At west, the hub does not get the metrics "accuracy"' in printed
    assert "sk the owner of west" in printed and "`hanse logs lab/parts`" in printed
    assert "spec.clusters.minimum" not in printed and "minimumFraction" not in printed
    assert "fewer than 301 examples" in type_command(project.parent, "logs", "--from", "west.client")


def test_peers_of_the_last_release_accept_a_handout_without_its_new_fields(
    project: Path, tmp_path: Path
) -> None:
    previous = earlier_releases.checkout(earlier_releases.PREVIOUS, tmp_path, "federation")
    training = yaml.safe_load((project / "handout/training.yaml").read_text())
    _, policy = yaml.safe_load_all((project / "handout/owners/west.yaml").read_text())
    del training["spec"]["statement"], policy["spec"]["rules"][0]["release"]["integerMetrics"]
    (previous / "both.yaml").write_text(yaml.safe_dump_all([training, policy]))

    program = "import pathlib, federation.api.manifests as m; m.load_file(pathlib.Path('both.yaml'))"
    subprocess.run([sys.executable, "-c", program], cwd=previous, check=True)


def test_a_handout_runs_again_and_says_who_needs_a_file(handed_out, project: Path) -> None:
    def write(*words: str, status: int = 0) -> str:
        command = ("handout", project, "--run", handed_out[1]["results"], *words)
        return " ".join(type_command(project.parent, *command, status=status).split())

    (project / "handout/training.yaml").write_text("edited")
    assert "pass --vary ''" in write("--vary", "lr=0..1", status=2)
    printed = write("--no-fixed-limits")
    assert "north, south, west their new file" in printed
    assert "does not have your edits to training.yaml; they are kept in" in printed
    assert (project / "handout/.previous/training.yaml").read_text() == "edited"
    assert "nothing, because no owner needs a new file" in write("--vary", "lr=0..1")
    printed = write("north", "south", "west", "east")

    assert "your edits" not in printed
    assert [path.read_text() for path in project.glob("handout/.edits/*/*")] == ["edited"]
    assert "--cluster east" in printed and "--cluster north" not in printed
    spec = yaml.safe_load((project / "handout/training.yaml").read_text())["spec"]
    assert (spec["purpose"], spec["app"]["runConfig"], spec["clusters"]["minimum"]) == (
        "Parts",
        {"lr": 0.5},
        4,
    )
    assert spec["statement"]["ranges"] == [{"name": "lr", "minimum": "0", "maximum": "1"}]
    _, policy = yaml.safe_load_all((project / "handout/owners/east.yaml").read_text())
    (rule,) = policy["spec"]["rules"]
    assert ([name["name"] for name in rule["trainings"]], rule["release"]) == (
        ["parts", "parts-*"],
        {"limitsFrom": "Approval"},
    )
