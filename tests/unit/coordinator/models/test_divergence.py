"""A loss that grows without bounds is named, and its run is not the best."""

import math
from pathlib import Path

import pytest

from coordinator.aggregator import figure_basis
from coordinator.models import divergence
from federation.api.statuses import ending_words
from hanse.results import rankings, records, selection
from tests.fakes import histories


def sentence(metric: str, values: list[float | None], first_round: int = 1) -> str:
    notice = divergence.find(
        [
            {"round": number, "phase": "Evaluate", "values": {metric: value}}
            for number, value in enumerate(values, first_round)
        ]
    )
    return ending_words.describe_notice(notice) if notice else ""


@pytest.mark.parametrize("values", [[0.7, 3, 8], [0.7, 0.5, None], [0.7, math.inf], [1e35]])
def test_a_growing_loss_has_diverged(values: list[float | None]) -> None:
    assert sentence("val_loss", values).startswith("The training has diverged: val_loss ")


@pytest.mark.parametrize(
    ("metric", "values", "first_round"),
    [
        ("loss", [0.7, 1e-5, 2e-3], 1),
        ("loss", [0.7, 90, 0.4], 1),
        ("loss", [1e-5, 2e-3], 40),
        ("loss", [None, None], 1),
        ("loss", [-3, 5], 1),
        ("mse", [4e12, 3e12], 1),
        ("accuracy", [0.01, 0.9], 1),
        ("seconds", [1, 500], 1),
    ],
)
def test_other_courses_have_not(metric: str, values: list[float | None], first_round: int) -> None:
    assert not sentence(metric, values, first_round)


@pytest.mark.parametrize(
    ("last", "has_diverged"),
    [
        ({"loss": 0.15, "kl_loss": 0.1}, False),
        ({"loss": 40.0, "kl_loss": 0.001}, False),
        ({"loss": 40.0, "kl_loss": 0.1}, True),
        ({"loss": None, "kl_loss": 0.1}, True),
    ],
)
def test_every_loss_must_have_grown(last: dict[str, float | None], has_diverged: bool) -> None:
    first = {"round": 1, "phase": "Evaluate", "values": {"loss": 3.59, "kl_loss": 0.001}}
    assert bool(divergence.find([first, first | {"round": 9, "values": last}])) == has_diverged


def test_a_loss_that_is_switched_off_hides_no_divergence() -> None:
    first = {"round": 1, "phase": "Evaluate", "values": {"loss": 3.59, "reg_loss": 0.0}}
    assert divergence.find([first, first | {"round": 9, "values": {"loss": 4e15, "reg_loss": 0.0}}])
    assert not divergence.find([first, first | {"round": 9, "values": {"loss": 1.0, "reg_loss": 0.0}}])


@pytest.mark.parametrize(("last", "has_diverged"), [(4e15, True), (0.1, False)])
def test_one_sites_nan_hides_no_growth_at_the_others(last: float, has_diverged: bool) -> None:
    basis = figure_basis.FigureBasis()
    for number, loss in ((1, 2.0), (2, last)):
        basis.begin(number, "Evaluate", replaces=True)
        for node, value in enumerate((loss, float("nan"))):
            basis.note_reply("Evaluate", node, {"loss": value, "num-examples": 10}, is_filtered=False)
        basis.assess(number, "Evaluate", ["loss"], members=2, has_late_members=False)
    entries = [{"round": number, "phase": "Evaluate", "values": {"loss": None}} for number in (1, 2)]
    assert bool(divergence.find(entries, basis.on_same_clusters)) == has_diverged


def test_a_list_of_runs_does_not_compare_figures_of_other_clusters() -> None:
    first = {"round": 1, "phase": "Evaluate", "values": {"mse": 0.01}}
    last = first | {"round": 2, "values": {"mse": 1.0}}
    assert divergence.find([first, last])
    assert not divergence.find([first, last | {"coverage": {"members": 3, "replied": 1}}])


def test_lists_name_a_diverged_run_and_json_keeps_its_state(tmp_path: Path) -> None:
    histories.swept(tmp_path / "wild", [0.01, 0.5])
    histories.swept(tmp_path / "slow", [0.9, 0.8])
    wild, slow = runs = [records.read(tmp_path / name) for name in ("wild", "slow")]

    assert selection.cell(wild, "state") == "Diverged"
    assert wild.document()["state"] == "Completed"
    assert "loss went from 0.010 in round 1 to 0.500 in round 2" in wild.document()["divergence"]
    assert rankings.rank(runs).best.runs == (slow,)
    assert selection.select(runs, where=["state=diverged"]) == [wild]
    assert selection.select(runs, where=["state=Completed"]) == runs
