"""The summary at the end of a simulation, and its curves."""

import ast
import io
import json
import shlex
from pathlib import Path

import pytest
from rich.console import Console

from federation.analytics.disclosure import training
from federation.analytics.training import schema, usage
from federation.api.training import read_status
from hanse.results import live_status, outcomes, records
from hanse.simulation import resuming, summary
from hanse.simulation.local import checkpoints
from tests.fakes.ended_runs import outcome

HERE = checkpoints.Request(directory="here")


def curves(**changes: object) -> dict[str, list[tuple[int, float]]]:
    return summary.curves(records.of_outcome(outcome(**changes)))


def test_curves_take_the_best_measurement() -> None:
    """The server's evaluation before the clients', the clients' before training; in round order."""
    assert curves() == {"accuracy": [(1, 0.25), (2, 0.5)], "loss": [(1, 1.0), (2, 0.5)]}
    server = {"round": 1, "phase": "ServerEvaluate", "values": {"auc": 0.5}}
    assert curves(metrics=[*outcome().metrics, server]) == {"auc": [(1, 0.5)]}
    assert curves(metrics=[]) == {}


@pytest.mark.parametrize("value", [None, float("nan"), float("inf")])
def test_curves_leave_gaps(value: float | None) -> None:
    """A round in which a metric was not finite has no point."""
    metrics = [
        {"round": 1, "phase": "Train", "values": {"loss": value}},
        {"round": 2, "phase": "Train", "values": {"loss": 1.0}},
    ]

    assert curves(metrics=metrics) == {"loss": [(2, 1.0)]}


def test_summary(capsys: pytest.CaptureFixture[str]) -> None:
    """State, curve, last metrics, time, bytes, model and the next command."""
    summary.show(Console(width=120), outcome(), HERE)
    text = capsys.readouterr().out

    expected = ("lab/tiny: Completed", "accuracy 0.500", "4.0 s to the first round", "2.0 kB to the edges")
    for want in (
        *expected,
        "ab" * 32,
        "/runs/x/model.safetensors",
        "hanse ui /runs/x ",
        "--drill aggregator@2",
    ):
        assert want in text
    summary.show(Console(width=120), outcome(), HERE, drilled=True)
    after_a_drill = capsys.readouterr().out
    assert "--drill" not in after_a_drill
    assert "next         " in after_a_drill


@pytest.mark.parametrize(
    ("minimum", "rules", "target"),
    [
        (2, {"minimumFraction": "0"}, "c"),
        (3, {"minimumFraction": "0"}, "aggregator"),
        (2, {"minimumFraction": "0.9"}, "aggregator"),
        (2, {}, "aggregator"),
        (2, {"graceSeconds": 5}, "c"),
    ],
)
def test_the_suggested_drill_keeps_the_quorum(
    minimum: int, rules: dict[str, object], target: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    spec = {"clusters": {"minimum": minimum}, "round": rules}
    (tmp_path / live_status.FILE).write_text(json.dumps({"training": {"spec": spec}, "clusters": []}))
    clusters = [{"name": name, "state": "Completed"} for name in "abc"]
    summary.show(Console(width=120), outcome(results=str(tmp_path), clusters=clusters), HERE)
    assert f"--drill {target}@2" in capsys.readouterr().out


def test_the_clients_evaluation_is_shown_beside_the_servers(capsys: pytest.CaptureFixture[str]) -> None:
    server = {"round": 2, "phase": "ServerEvaluate", "values": {"loss": 0.75}}
    summary.show(Console(width=120), outcome(metrics=[*outcome().metrics, server]), HERE)
    assert "last round   loss 0.750\nat the edges accuracy 0.500  loss 0.500\n" in capsys.readouterr().out


def test_a_figure_of_an_earlier_round_is_not_called_the_last(capsys: pytest.CaptureFixture[str]) -> None:
    early = {"round": 1, "phase": "Evaluate", "values": {"dice": 0.123}}
    summary.show(Console(width=120), outcome(metrics=[early]), HERE)
    assert "measured     dice 0.123 (round 1)\n" in capsys.readouterr().out
    late = {"round": 2, "phase": "Evaluate", "values": {"loss": 0.5}}
    summary.show(Console(width=120), outcome(metrics=[early, late]), HERE)
    line = next(line for line in capsys.readouterr().out.splitlines() if line.startswith("last round"))
    assert "dice 0.123 (round 1)" in line and line.count("(round") == 1


def test_metrics_of_the_training_rows_are_called_so(capsys: pytest.CaptureFixture[str]) -> None:
    trained = {"round": 2, "phase": "Train", "values": {"loss": 0.75}}
    summary.show(Console(width=120), outcome(metrics=[trained]), HERE)
    assert "last round   loss 0.750  (in training)\n" in capsys.readouterr().out


def test_paths_inside_the_working_directory_are_relative(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(tmp_path)
    status = read_status({"phase": "Completed", "clusters": [{"name": "kiel", "state": "Completed"}]})
    ended = outcomes.outcome_of("lab/heart", status, [], {"total": 1.0})
    ended.results = str(tmp_path / "hanse-runs" / "first")

    summary.show(Console(), ended, checkpoints.Request(directory=str(tmp_path / "study")))

    text = capsys.readouterr().out
    assert " ui hanse-runs/first " in text and " simulate study --drill " in text
    assert str(tmp_path) not in text


def test_the_next_command_is_for_the_same_run(capsys: pytest.CaptureFixture[str]) -> None:
    """An edge that only `--edges` makes is not there without it; the command works when pasted."""
    settings = ["spec.clusters.minimum=3", "spec.app.runConfig.note=two words"]
    summary.show(
        Console(width=120), outcome(), checkpoints.Request(directory="my runs", edges=3, settings=settings)
    )
    want = "--set spec.clusters.minimum=3 --set 'spec.app.runConfig.note=two words' --edges 3"
    want += " --drill aggregator@2"
    assert f"simulate 'my runs' {want}" in capsys.readouterr().out


def test_summary_of_a_narrow_terminal(capsys: pytest.CaptureFixture[str]) -> None:
    """The learning curve is as wide as there is room."""
    metrics = [{"round": n, "phase": "Train", "values": {"loss": 1 / n}} for n in range(1, 101)]
    summary.show(Console(width=50), outcome(metrics=metrics), HERE)
    drawn = [line for line in capsys.readouterr().out.splitlines() if "│" in line or "└" in line]

    assert [len(line) for line in drawn] == [50] * 9


def test_the_summary_says_what_became_of_edges(capsys: pytest.CaptureFixture[str]) -> None:
    """Also of a run that completed: in full, where the live table had room for the first words."""
    lost = {"name": "zurich", "state": "Lost", "reason": "LinkLost", "message": "Its link to the hub broke."}
    summary.show(Console(width=120), outcome(clusters=[*outcome().clusters, lost]), HERE)
    text = capsys.readouterr().out

    assert "  zurich: Lost LinkLost: Its link to the hub broke.\n" in text
    assert "a: Completed" not in text


@pytest.mark.parametrize("changes", [{"metrics": []}, {"clusters": []}, {"model": None}, {"message": ""}])
def test_summary_of_less(changes: dict[str, object], capsys: pytest.CaptureFixture[str]) -> None:
    """The summary contains everything that is available."""
    summary.show(Console(width=120), outcome(**changes), HERE)

    assert "lab/tiny: Completed" in capsys.readouterr().out


def test_the_summary_names_what_there_is(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Logs are listed among the results if there are any. An empty line precedes the next step."""
    summary.show(Console(width=120), outcome(results=str(tmp_path)), HERE)
    text = capsys.readouterr().out
    assert f"{tmp_path} (card.json, curve.png, report.json)\n\nnext " in text
    (tmp_path / "logs").mkdir()
    (tmp_path / "logs" / "aggregator.log").touch()
    summary.show(Console(width=120), outcome(results=str(tmp_path), model=None), HERE)
    assert f"{tmp_path} (report.json, logs/)\n" in capsys.readouterr().out


def test_summary_of_a_failure(capsys: pytest.CaptureFixture[str]) -> None:
    """The sentence as it is, markup or not, what each cluster lacks, and the command that shows the logs."""
    clusters = [{"name": "zurich", "state": "Waiting", "reason": "OutsideSchedule", "message": "At [eight]."}]
    failed = outcome(state="Failed", message="raised [/x]", model=None, clusters=clusters)
    summary.show(Console(width=120), failed, HERE)
    text = capsys.readouterr().out
    assert "  zurich: Waiting OutsideSchedule: At [eight]." in text

    assert "raised [/x]" in text
    assert "hanse logs /runs/x --tail 20" in text


def test_a_picture_that_cannot_be_drawn_fails_no_run(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """The training is over by then; a sentence says what is missing. The axis cannot span these values."""
    metrics = [
        {"round": number, "phase": "Evaluate", "values": {"loss": value}}
        for number, value in enumerate((-1.7e308, 1.7e308), 1)
    ]
    summary.draw(Console(width=120), outcome(metrics=metrics), tmp_path)
    assert "curve.png could not be drawn: " in capsys.readouterr().out
    assert not (tmp_path / "curve.png").exists()


def test_a_new_run_from_the_kept_model_repeats_the_options(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """Without --masks, the hub would read each update. The first model of the failed run is replaced."""
    (tmp_path / "model.safetensors").touch()
    settings = ("spec.model.from.training=earlier", "spec.clusters.minimum=3")
    request = checkpoints.Request(directory="here", edges=5, settings=settings, masks=True, pool=False)
    summary.show(Console(width=120), outcome(state="Failed", results=str(tmp_path)), request)
    (advice,) = (line for line in capsys.readouterr().out.splitlines() if line.startswith("then "))
    first_model = f'spec.model.from={{url: "{tmp_path.as_uri()}/model.safetensors"}}'
    words = ["here", "--set", settings[1], "--set", first_model, "--masks", "--no-pool", "--edges", "5"]
    assert shlex.split(advice, comments=True)[3:] == words
    assert shlex.split(resuming.next_command(tmp_path, request))[2:] == words


@pytest.mark.parametrize(("noise", "is_warned"), [("Shared", True), ("NotShared", False)])
def test_shared_noise_limits_the_epsilon_to_outsiders(
    noise: str, is_warned: bool, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    status = {"privacy": {"noise": noise, "message": "Any words."}}
    (tmp_path / live_status.FILE).write_text(json.dumps({"training": {"status": status}, "clusters": []}))
    summary.show(Console(width=500), outcome(results=str(tmp_path), privacy={"meaning": "64%"}), HERE)
    assert (f"hanse audit report {tmp_path}" in capsys.readouterr().out) == is_warned


WARNING = "Rows are held out at random, so figures may be too good. " * 2 + "Run `hanse new --time day`."


def summarize_table(run: Path, *warnings: str, is_terminal: bool = False, is_verbose: bool = False) -> str:
    """The summary of a table's model, from its headline on."""
    use = {
        "task": "regression: predicts rent",
        "columns": [{"names": ["area"], "used": True}, {"names": ["tenant"], "used": False}],
        "files": [{"names": ["flats.csv"], "used": True, "reason": "without its totals"}],
        "notes": ["Rents are scaled.", "It has converged in 2 rounds."],
        "warnings": [*warnings, WARNING],
    }
    (run / outcomes.CARD_FILE).write_text(json.dumps({"data_use": use}))
    screen = io.StringIO()
    console = Console(file=screen, width=60, force_terminal=is_terminal, color_system=None)
    summary.show(console, outcome(results=str(run)), HERE, is_verbose=is_verbose)
    return screen.getvalue().partition("lab/tiny: Completed\n")[2]


def test_summary_of_a_table_has_details_only_if_verbose(tmp_path: Path) -> None:
    brief, verbose = summarize_table(tmp_path), summarize_table(tmp_path, is_verbose=True)

    for essential in (
        "accuracy 0.500",
        "tenant",
        "without its totals",
        "converged",
        "to the first round",
        WARNING,
        "hanse report ",
    ):
        assert essential in brief and essential in verbose
    for detail in ("predicts rent", "area", "Rents are scaled", "sha256", "--drill"):
        assert detail not in brief and detail in verbose


def test_what_many_edges_withhold_is_one_warning_and_displaces_no_other(tmp_path: Path) -> None:
    use = {"warnings": []}
    flags = {f"e{number}": [training.DROPS_ROWS if number == 7 else 0, 1] for number in range(9)}
    usage.warn_of_withholding(use, schema.Schema(label="rent", numbers={"area": (0, 1)}), flags)
    brief = summarize_table(tmp_path, *use["warnings"])

    assert WARNING in brief
    assert "cells are replaced at e0, e1, e2, e3 and 5 more, and a few rows are left out at e7." in brief
    assert len([line for line in brief.splitlines() if line]) <= 11
    assert "At e0, some cells of area" in summarize_table(tmp_path, *use["warnings"], is_verbose=True)


def test_the_brief_warning_tells_hidden_columns_and_averaged_labels_from_cells(tmp_path: Path) -> None:
    use = {"warnings": []}
    flags = {"e0": [0, training.HIDES_COLUMN], "e1": [training.AVERAGES_LABELS, 0]}
    usage.warn_of_withholding(use, schema.Schema(label="rent", numbers={"area": (0, 1)}), flags)
    brief = summarize_table(tmp_path, *use["warnings"])
    assert "a whole column counts as missing at e0, and some labels are averaged at e1." in brief


def test_a_brief_summary_says_how_to_query_an_edges_own_model(tmp_path: Path) -> None:
    assert "--edge" not in summarize_table(tmp_path)
    personal = {"metrics": {}, "clusters": {"ulm": {}}}
    screen = io.StringIO()
    summary.show(Console(file=screen), outcome(results=str(tmp_path), personalState=personal), HERE)

    assert "the details" in screen.getvalue()
    assert f"serve {tmp_path} --edge ulm" in screen.getvalue()


def test_terminal_gets_wrapped_prose_and_whole_commands(tmp_path: Path) -> None:
    text = summarize_table(tmp_path, is_terminal=True)

    assert all(len(line) <= 60 for line in text.splitlines() if str(tmp_path) not in line)
    assert WARNING in " ".join(text.split())
    assert "`hanse new --time day`" in text
    assert f"hanse report {tmp_path}\n             # the details, which -v shows too\n" in text


def test_a_brief_summary_says_if_the_model_only_approximates_the_pooled_one(tmp_path: Path) -> None:
    template = Path(__file__).parents[4] / "simulations/templates/sklearn/app/tabular/model.py"
    (note,) = (
        node.value
        for node in ast.walk(ast.parse(template.read_text()))
        if isinstance(node, ast.Constant) and "only if the edges are alike" in str(node.value)
    )
    use = {"columns": [{"names": ["area"], "used": True}], "notes": [note]}
    (tmp_path / outcomes.CARD_FILE).write_text(json.dumps({"data_use": use}))
    screen = io.StringIO()
    summary.show(Console(file=screen), outcome(results=str(tmp_path)), HERE)

    assert note in screen.getvalue() and "sha256" not in screen.getvalue()


def test_terminal_gets_an_apps_error_whole() -> None:
    error = "RuntimeError: Create the table with: python -m starter.prepare --input /data/raw/prices.csv"
    failed = {"name": "ulm", "state": "Failed", "reason": "ClientAppFailed", "message": f"app.py:3: {error}"}
    screen = io.StringIO()
    console = Console(file=screen, width=60, force_terminal=True, color_system=None)
    summary.show(console, outcome(state="Failed", model=None, clusters=[failed]), HERE)

    assert f"  {error}" in screen.getvalue().splitlines()


def test_terminal_cuts_no_remark_on_a_command_or_a_directory(tmp_path: Path) -> None:
    run = tmp_path / "first (old) run"
    run.mkdir()
    in_log = summarize_table(run, is_verbose=True)
    in_terminal = summarize_table(run, is_verbose=True, is_terminal=True)

    assert f"results      {run}\n             (card.json, " in in_terminal
    assert f"results      {run} (card.json, " in in_log
    assert not [line for line in in_terminal.splitlines() if len(line) > 60 and "    # " in line]
    assert in_terminal.split() == in_log.split()


@pytest.mark.parametrize("empty", [0, 2])
def test_failed_copies_are_explained_by_empty_parts(empty: int, capsys: pytest.CaptureFixture[str]) -> None:
    budget = {"cluster": "ulm", "unit": "row", "delta": "1e-6", "missingReplies": 8, "parts": 9}
    budget |= {"epsilon": "3", "spentEpsilon": "3", "leftEpsilon": "0", "emptyParts": empty}
    summary.show(Console(), outcome(privacy={"budgets": [budget]}), HERE)
    text = capsys.readouterr().out

    assert "8 replies failed" in text
    assert ("parts are empty (2 of 9 at ulm)" in text) == bool(empty)
