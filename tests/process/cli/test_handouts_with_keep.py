"""The rule of a handout serves spec.model.keep, long rounds and many metrics of a user's own app."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest
import yaml

from tests.fakes import handouts
from tests.process.cli.handout_steps import simulate, type_command

pytestmark = [pytest.mark.process, pytest.mark.slow]

SITES = ("aarau", "bern", "chur")


@pytest.fixture(scope="module")
def handout(tmp_path_factory: pytest.TempPathFactory) -> Path:
    place = tmp_path_factory.mktemp("scans")
    project = handouts.write_scans(place, SITES)
    first = simulate(place, project)
    type_command(place, "handout", project, "--compare", "--purpose", "Segmentation")
    return handouts.accept(project, first["examples"])


def test_with_secure_aggregation_only_the_kept_metric_leaves_in_each_round(
    handout: Path, tmp_path: Path
) -> None:
    project = shutil.copytree(handout.parent, tmp_path / "scans", ignore=shutil.ignore_patterns("handout"))
    (run,) = handout.parent.parent.glob("hanse-runs/scans-*")

    printed = type_command(
        tmp_path, "handout", project, "--masks", "--fixed-limits", "--purpose", "Segmentation", "--run", run
    )

    _, policy = yaml.safe_load_all((project / "handout/owners/bern.yaml").read_text())
    terms = policy["spec"]["rules"][0]["release"]
    assert "metrics" not in terms and {*terms["eachRoundMetrics"]} == {
        "dice",
        "hanse.cases.dice",
    }
    assert "the ServerApp gets error, dice/organ-0" in " ".join(printed.split())


def test_all_metrics_leave_in_each_round(handout: Path, tmp_path: Path) -> None:
    card = simulate(tmp_path, handout)

    rounds = [json.loads(line) for line in (card["results"] / "rounds.jsonl").read_text().splitlines()]
    first, last = (record["phases"]["Evaluate"]["clusters"]["bern"]["metrics"] for record in rounds)
    assert len(first) == len(last) == 104
    assert (card["round"], card["kept"]["why"]) == (1, "Its dice is the largest of 2 evaluated rounds.")
    tested = type_command(tmp_path, "policy", "test", "-f", handout, "--policy", handout / "edges/bern")
    assert "takes away" not in tested


@pytest.mark.promise("The status says what an owner's rule takes away from a training")
def test_an_owners_own_rule_is_named_and_no_round_is_called_the_best(handout: Path, tmp_path: Path) -> None:
    project = shutil.copytree(handout, tmp_path / "edited")
    for file in project.glob("edges/*/site.yaml"):
        data, policy = yaml.safe_load_all(file.read_text())
        del policy["spec"]["rules"][0]["release"]["metrics"]
        if file.parent.name == "chur":
            del policy["spec"]["rules"][0]["release"]["replyDeadlineSeconds"]
        file.write_text(yaml.safe_dump_all([data, policy]))

    printed = " ".join(type_command(tmp_path, "simulate", project, "--pool").split())

    before_round_1 = printed.partition("round 1 of")[0]
    assert (
        'At aarau, bern, chur, release.metrics withholds "dice" before the last round, so spec.model.keep'
        in printed
    )
    assert "At chur, release.replyDeadlineSeconds stops the app before the 14,400 s of spec.round" in printed
    assert "release.metrics withholds" in before_round_1
    assert "The model of round 2 is kept, with dice" in printed and "best" not in printed
