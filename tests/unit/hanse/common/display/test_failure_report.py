"""What the terminal shows of a simulation whose app has raised exceptions."""

from __future__ import annotations

import io
from pathlib import Path
from typing import Any

from rich.console import Console

from federation.api.statuses import ending_words, failure_text
from federation.api.training import read_status
from federation.models import round_history
from hanse.common.display import failure_report, table, view
from hanse.results import outcomes, simulation_advice
from hanse.simulation import summary
from hanse.simulation.local import checkpoints
from tests.fakes import histories

ERROR = "KeyError: 'age'"
MESSAGE = failure_text.message(ERROR, ['  File "ward/task.py", line 9, in load', "    rows[column]", ERROR])
FAILED = [
    {"name": name, "state": "Failed", "reason": "ClientAppFailed", "message": MESSAGE}
    for name in ("bonn", "kiel")
]


def terminal(run: Path, stored: dict[str, Any]) -> str:
    """Return the last progress, as table and as lines, and the summary."""
    text = io.StringIO()
    console = Console(file=text, width=200)
    status = simulation_advice.adapt_status(read_status(stored))
    histories.status(run)
    outcome = outcomes.outcome_of("lab/ward", status, [], {"total": 1.0})
    outcome.results = str(run)
    console.print(table.render(status))
    view.Lines(console).status(status)
    summary.show(console, outcome, checkpoints.Request(directory=str(run)))
    return text.getvalue()


def test_the_frames_of_a_cause_have_no_control_characters() -> None:
    entry = FAILED[0] | {"message": MESSAGE.replace("rows[", "rows\x1b\u202e[")}
    (cause,) = failure_report.causes_in(read_status({"clusters": [entry]}))
    assert [(frame.location, frame.code) for frame in cause.frames] == [("ward/task.py:9", "rows[column]")]


def test_a_failed_run_has_its_error_line_and_next_step_once(tmp_path: Path) -> None:
    message = (
        f"No cluster has replied; correct the app, then {ending_words.restart_on_hub('lab/ward')}.\n"
        f"bonn, kiel: ward/task.py:9: {ERROR}"
    )
    condition = {"type": "Failed", "status": "True", "reason": "ClientAppFailed", "message": message}

    text = terminal(tmp_path, {"phase": "Failed", "conditions": [condition], "clusters": FAILED})

    for expected in (ERROR, '"app/ward/task.py", line 9', "at bonn, kiel", "run the simulation again"):
        assert text.count(expected) == 1, text


def test_a_run_that_completed_without_some_sites_has_a_next_step(tmp_path: Path) -> None:
    assert "Fix the app or the data" in terminal(tmp_path, {"phase": "Completed", "clusters": FAILED})


def test_an_error_that_later_rounds_did_not_have_is_reported_once(tmp_path: Path) -> None:
    reply = round_history.Reply(outcome="ClientAppFailed", message=f"ward/task.py:9: {ERROR}")
    phases = {"Train": round_history.Phase(clusters={"ulm": reply})}
    histories.append(tmp_path, [round_history.Round(number, phases=phases) for number in (3, 4)])

    lines = terminal(tmp_path, {"phase": "Completed"}).splitlines()

    assert [line for line in lines if ERROR in line] == [
        f"In round 3 the ClientApp failed at ulm: ward/task.py:9: {ERROR}"
    ]


def test_an_app_of_hanse_fails_without_a_traceback() -> None:
    clusters = read_status({"clusters": FAILED}).clusters
    assert failure_report.in_one_line("Too few replied.", clusters) == f"Too few replied. bonn, kiel: {ERROR}"


def test_the_headline_names_the_clients_error_and_not_its_consequence() -> None:
    error = failure_text.message(
        "KeyError: 'age'", ['  File "app/data.py", line 7, in load', "    row['age']"]
    )
    cluster = {"name": "bern", "state": "Ready", "reason": "ClientAppFailed", "message": error}
    clusters = read_status({"clusters": [cluster]}).clusters
    ending = "The ServerApp raised ZeroDivisionError"

    assert failure_report.headline("ServerAppFailed", ending, clusters) == (
        "The ClientApp failed at bern: app/data.py:7: KeyError: 'age'. After that, the ServerApp failed too."
    )
    assert not failure_report.headline("ServerAppFailed", ending, [])
    assert not failure_report.headline("AllRoundsDone", "All 3 rounds are done.", clusters)
