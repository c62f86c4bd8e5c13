"""What a person sees of a status: plain lines, and the live table."""

import io
from pathlib import Path
from typing import Any

import pytest
from rich.console import Console

from coordinator.models import training_status
from federation.api import sentences
from federation.api.training import read_status
from federation.models import app_metrics
from hanse.common.display import table, view
from hanse.results import outcomes
from tests.fakes import foreign_statuses


def status(**changes: Any) -> dict[str, Any]:
    """A training in its second round."""
    return {
        "phase": "Running",
        "conditions": [{"type": "Running", "status": "True", "message": "round 2, train: 1 of 2 reported"}],
        "round": {"current": 2, "total": 3},
        "clusters": [
            {
                "name": "a",
                "state": "Training",
                "round": 2,
                "examples": 98,
                "bytesUp": 1500,
                "bytesDown": 2_000_000,
            },
            {"name": "b", "state": "Refused", "reason": "NoPolicy", "message": "b has no EdgePolicy\nmore"},
        ],
        "metrics": [
            {"round": 1, "phase": "Train", "values": {"loss": "0.9"}},
            {"round": 1, "phase": "Evaluate", "values": {"loss": "0.8", "accuracy": "0.75"}},
        ],
        "phaseSeconds": {"Train": "1.5"},
    } | changes


def lines(*statuses: dict[str, Any], starts_edges: bool = True, is_verbose: bool = False) -> list[str]:
    """What `Lines` prints."""
    stream = io.StringIO()
    display = view.Lines(Console(file=stream, width=200), starts_edges=starts_edges, is_verbose=is_verbose)
    for current in statuses:
        display.status(read_status(current))
    display.close()
    return stream.getvalue().splitlines()


def screen(current: dict[str, Any], width: int = 80, height: int = 24) -> list[str]:
    """What a terminal of this size has of a status, line by line."""
    console = Console(file=io.StringIO(), width=width, height=height, record=True)
    console.print(table.render(read_status(current)))
    return [line.rstrip() for line in console.export_text().splitlines()]


AWAY = "Its agent is not connected to the hub; start the agent of zurich, or check that it can reach the hub."
LOST = "Its link to the hub broke; its agent reconnects automatically. If it does not, read its log."


def many(number: int, **last: Any) -> list[dict[str, Any]]:
    """So many edges at work; the last one is otherwise."""
    names = [f"edge-{index:02}" for index in range(1, number + 1)]
    edges: list[dict[str, Any]] = [{"name": name, "state": "Training", "round": 2} for name in names]
    edges[-1] |= last
    return edges


def test_lines_say_each_change_once() -> None:
    """The same status twice is said once; Training and Reported are no change worth a line."""
    reported = status()
    reported["clusters"] = [{"name": "a", "state": "Reported"}, status()["clusters"][1]]

    assert lines(status(), status(), reported) == [
        "b: Refused NoPolicy: b has no EdgePolicy",
        "more",
        "1 of 2 edges: Training",
        "round 1 of 3: accuracy=0.750 loss=0.800",
    ]


def at(states: str, phase: str = "Preparing", finished: int = 0) -> dict[str, Any]:
    """A status in which the edges a, b and c have these states, after this many rounds."""
    clusters = [{"name": name, "state": state} for name, state in zip("abc", states.split(), strict=True)]
    metrics = [{"round": n, "phase": "Evaluate", "values": {"loss": "1"}} for n in range(1, finished + 1)]
    current = {"current": min(finished + 1, 3), "total": 3} if phase != "Preparing" else {}
    return {"phase": phase, "clusters": clusters, "metrics": metrics, "round": current}


ROUTINE = (
    at("Selected Selected Selected"),
    at("Preparing Selected Preparing"),
    at("Preparing Preparing Ready"),
    at("Training Ready Reported", "Running"),
    at("Training Training Training", "Running", 2),
    at("Completed Completed Completed", "Completed", 3),
)


def test_a_step_of_all_edges_gets_one_line_and_their_end_follows_the_last_round() -> None:
    assert lines(*ROUTINE) == [
        "all 3 edges: Preparing",
        "all 3 edges: Training",
        *(f"round {number} of 3: loss=1.000" for number in (1, 2, 3)),
        "all 3 edges: Completed",
    ]


def test_verbose_lines_show_each_step_of_each_edge() -> None:
    printed = lines(*ROUTINE, is_verbose=True)

    steps = ("Selected", "Preparing", "Training", "Completed")
    assert {f"{name}: {step}" for name in "abc" for step in steps} <= set(printed)
    assert printed[-4:] == ["round 3 of 3: loss=1.000", "a: Completed", "b: Completed", "c: Completed"]


def test_an_edge_that_misses_a_round_gets_lines_of_its_own() -> None:
    late = (at("Training Training Preparing", "Running", finished) for finished in (0, 1, 1))

    assert lines(*late, at("Training Training Training", "Running", 1)) == [
        "all 3 edges: Preparing",
        "2 of 3 edges: Training",
        "c: Preparing",
        "round 1 of 3: loss=1.000",
        "c: Training",
    ]


def test_a_long_start_shows_the_slow_edge() -> None:
    stream = io.StringIO()
    display = view.Lines(Console(file=stream, width=200))
    display.status(read_status(at("Ready Selected Ready")))
    display.waits(5, "")
    assert stream.getvalue() == ""

    display.waits(30, "")

    assert stream.getvalue().splitlines()[:2] == ["2 of 3 edges: Training", "b: Selected"]


def test_edges_that_fall_back_or_are_suspended_are_shown() -> None:
    training = at("Training Training Training", "Running")
    suspended = at("Selected Selected Selected", "Suspended")

    assert lines(training, at("Training Preparing Training", "Running"))[1:] == ["b: Preparing"]
    assert lines(suspended) == lines(training, suspended)[1:] == ["all 3 edges: Selected"]


def test_a_resumed_run_shows_one_round_number_and_no_earlier_round() -> None:
    replaying = {"type": "Running", "status": "True", "reason": "Resuming", "message": "Round 3: replaying."}
    stream = io.StringIO()
    display = view.Lines(Console(file=stream, width=200))
    display.resume()
    for current in (
        at("Preparing Preparing Preparing"),
        at("Preparing Ready Ready", "Running", 2) | {"conditions": [replaying]},
        at("Training Ready Ready", "Running", 2),
        at("Completed Completed Completed", "Completed", 3),
    ):
        display.status(read_status(current))

    assert [line for line in stream.getvalue().splitlines() if not line.startswith("all 3 edges")] == [
        "resuming in round 3",
        "round 3 of 3: loss=1.000",
    ]


def test_a_long_round_shows_its_time_and_the_clients_last_line(tmp_path: Path) -> None:
    """Plain lines mention it after half a minute, and then less and less often."""
    (tmp_path / "logs").mkdir()
    (tmp_path / "logs/zurich.client.log").write_text('step 1\r\nstep 250 of 1000\n{"event": "own"}\n')
    line = outcomes.last_client_line(tmp_path)
    stream = io.StringIO()
    display = view.Lines(Console(file=stream, width=200))
    for seconds in (5, 30, 35, 60, 90, 125, 5, 31):
        display.waits(seconds, line)
    assert stream.getvalue().splitlines() == [
        f"this round has taken {time}; zurich: step 250 of 1000"
        for time in ("30 s", "1 min 0 s", "2 min 5 s", "31 s")
    ]
    console = Console(file=io.StringIO(), width=80, height=24, record=True)
    console.print(table.render(read_status(status()), "this round has taken 30 s"))
    assert "this round has taken 30 s" in console.export_text()


def running(reason: str, message: str, **changes: Any) -> dict[str, Any]:
    """A training whose condition Running has this reason."""
    condition = {"type": "Running", "status": "True", "reason": reason, "message": message}
    return status(conditions=[condition], clusters=[], metrics=[], **changes)


@pytest.mark.parametrize(
    "reason", ["StorageFull", "StorageUnavailable", "AppWaitsForClusters", "AggregatorLost"]
)
def test_lines_name_the_reason_of_a_wait_once_and_its_end(reason: str) -> None:
    working = running("RoundInProgress", "Round 2.")

    printed = lines(working, running(reason, "10 are missing."), running(reason, "20 are missing."), working)

    assert printed == [f"{reason}: 10 are missing.", "the training continues"]


@pytest.mark.parametrize(("phase", "subject"), [("Running", "this round"), ("Preparing", "the start")])
def test_lines_name_whom_a_long_wait_is_for(phase: str, subject: str) -> None:
    stream = io.StringIO()
    display = view.Lines(Console(file=stream, width=200))
    display.status(read_status(running("RoundInProgress", "Waiting for kiel.", phase=phase)))

    display.waits(30, "")

    assert stream.getvalue() == f"{subject} has taken 30 s; Waiting for kiel\n"


def test_the_table_has_room_for_the_next_step_of_a_wait() -> None:
    message = f"The disk of {'/directory' * 12} is full. {'The training waits. ' * 7}Remove files there."

    assert "Remove files there." in " ".join(screen(running("StorageFull", message)))


def test_a_note_stays_in_sight() -> None:
    """`Lines` prints the note, and `LiveTable` shows it above the table. `Silent` prints nothing."""
    for shown_by in (view.Lines, view.LiveTable):
        stream = io.StringIO()
        display = shown_by(Console(file=stream, width=200))
        display.status(read_status(status()))
        display.note("drill: zurich is killed in round 3")
        display.status(read_status(status()))
        display.close()
        assert stream.getvalue().count("drill: zurich is killed in round 3\n") == 1
    view.Silent().note("nothing")


def test_lines_say_a_new_reason() -> None:
    """A refused update is worth a line, and so is its end."""
    refused = status(
        clusters=[{"name": "a", "state": "Ready", "reason": "UpdateRefused", "message": "NotFinite: w"}]
    )

    assert (
        lines(status(metrics=[]), refused | {"metrics": []})[-1] == "a: Training UpdateRefused: NotFinite: w"
    )


def test_a_metric_that_is_missing_in_each_round_gets_one_line() -> None:
    training = status(metrics=[], clusters=[{"name": "a", "state": "Training"}])
    lacking = {"name": "a", "state": "Reported", "reason": "MetricMissing", "message": "no auc"}

    assert lines(*[training, training | {"clusters": [lacking]}] * 3) == [
        "1 edge: Training",
        "a: Training MetricMissing: no auc",
    ]


def test_an_app_that_did_something_else_is_told_once() -> None:
    """In a line, and below the table."""
    condition = {"type": "Diverged", "status": "True", "message": "After a restart, call 3 differs."}
    odd = status(clusters=[], metrics=[], conditions=[condition])

    assert lines(odd, odd) == ["After a restart, call 3 differs."]
    stream = io.StringIO()
    Console(file=stream, width=140).print(table.render(read_status(odd)))
    assert "call 3 differs" in stream.getvalue()


def test_lines_take_markup_as_text() -> None:
    """A message with square brackets is printed as it is."""
    odd = status(clusters=[{"name": "a", "state": "Failed", "message": "[red]x[/nothing]"}], metrics=[])

    assert lines(odd) == ["a: Failed: [red]x[/nothing]"]


def test_table() -> None:
    """Headline, one row for each edge, metrics of the last evaluation, time by phase."""
    stream = io.StringIO()
    Console(file=stream, width=140).print(table.render(read_status(status())))
    text = stream.getvalue()

    assert "Running  round 2 of 3  round 2, train: 1 of 2 reported" in text
    assert "1.5 kB" in text
    assert text.index("time: ") < text.index("edge ")
    assert "2.0 MB" in text
    assert "b has no EdgePolicy" in text
    assert "more" not in text
    assert "round 1: accuracy=0.750 loss=0.800" in text
    assert "time: Train 1.50 s" in text


def test_an_edge_that_has_not_come_is_starting() -> None:
    """The user need not start an agent that this command starts. An edge that has disconnected is reported as
    such, and so is one that is still missing when the rounds begin.
    """
    away = {"name": "zurich", "state": "Excluded", "reason": "NotConnected", "message": AWAY}
    begins = status(phase="Waiting", clusters=[away], metrics=[])
    selected = begins | {"clusters": [{"name": "zurich", "state": "Selected"}]}
    stream = io.StringIO()
    live = view.LiveTable(Console(file=stream, width=80, height=24))
    live.status(read_status(begins))
    live.close()

    assert "zurich  Starting " in stream.getvalue()
    assert "start the agent" not in stream.getvalue()
    exclusion = f"zurich: Excluded NotConnected: {AWAY}"
    assert lines(begins) == []
    assert lines(begins, selected, begins) == [exclusion]
    assert lines(begins, begins | {"phase": "Running"}) == [exclusion]
    assert lines(begins, starts_edges=False) == [exclusion]


def test_a_reason_takes_one_line() -> None:
    """A long reason ends in an ellipsis. Below the table the whole text is shown while the user may have to
    act on it.
    """
    clusters = many(4, name="zurich", state="Lost", reason="LinkLost", message=LOST)
    rows = screen(status(clusters=clusters))

    assert [line.split()[0] for line in rows[3:8]] == ["edge", "edge-01", "edge-02", "edge-03", "zurich"]
    assert rows[7].endswith("Its link to the hub br…")
    assert " ".join(rows[8:]) == f"zurich: {LOST}"
    assert len(screen(status(phase="Completed", clusters=clusters))) == 8


@pytest.mark.parametrize(("width", "height"), [(80, 24), (60, 20), (40, 12), (160, 50)])
def test_the_table_fits_the_terminal(width: int, height: int) -> None:
    """For any number of edges the screen shows the round, metrics, times and edges with a reason. The others
    are counted.
    """
    names = " ".join(f"edge-{index:02}" for index in range(1, 100))
    waits = [{"type": "Running", "status": "True", "message": f"It waits for {names}."}]
    clusters = many(99, state="Lost", reason="LinkLost", message=LOST)
    rows = screen(status(conditions=waits, clusters=clusters), width, height)

    assert len(rows) == height - 1
    assert max(len(line) for line in rows) <= width
    assert rows[0].startswith("Running  round 2 of 3  It waits for")
    assert rows[2].endswith("…")
    assert rows[3:5] == ["round 1: accuracy=0.750 loss=0.800", "time: Train 1.50 s"]
    assert rows[6].startswith("edge-99  Lost")
    hidden = 99 - (height - 8)
    assert rows[-1] == f"and {hidden} more: {hidden} training"


def test_what_is_said_of_a_round_moves_nothing() -> None:
    """However many edges it waits for, it is one line, and does not say the round twice."""
    message = "Round 2, train: 1 of 9 clusters reported, waiting for budapest cleveland long-beach zurich."
    waits = [{"type": "Running", "status": "True", "reason": "RoundInProgress", "message": message}]
    rows = screen(status(conditions=waits))

    assert rows[0] == "Running  round 2 of 3  train: 1 of 9 clusters reported, waiting for budapest cl…"
    assert rows[1].startswith("round 1:")


def test_table_of_nothing() -> None:
    """A status with nothing in it can be drawn."""
    Console(file=io.StringIO()).print(table.render(read_status({})))


@pytest.mark.parametrize(
    ("phase", "conditions", "want"),
    [
        ("", [], ""),
        ("Pending", [("Accepted", "False", "no such app")], "no such app"),
        ("Stopped", [("Running", "False", "over"), ("Stopped", "True", "stopped")], "stopped"),
        ("Waiting", [("QuorumReached", "False", "1 of 2"), ("Running", "False", "")], "1 of 2"),
        ("Running", [("Running", "True", "round 2"), ("Failed", "False", "nothing")], "round 2"),
        (
            "Failed",
            [("Running", "False", "over"), ("Failed", "True", "quorum lost\ntraceback")],
            "quorum lost",
        ),
    ],
)
def test_running_message(phase: str, conditions: list[tuple[str, str, str]], want: str) -> None:
    """The one sentence that matters most: the end, else what it does, else what it waits for."""
    built = [{"type": kind, "status": value, "message": message} for kind, value, message in conditions]

    assert training_status.message(read_status({"phase": phase, "conditions": built})) == want


@pytest.mark.parametrize(
    ("count", "want"),
    [
        (0, "0 B"),
        (999, "999 B"),
        (1000, "1.0 kB"),
        (1_500_000, "1.5 MB"),
        (2 * 10**9, "2.0 GB"),
        (10**13, "10000.0 GB"),
    ],
)
def test_format_bytes(count: int, want: str) -> None:
    """Powers of 1000, one digit after the point."""
    assert sentences.size(count) == want


def test_format_metrics() -> None:
    """Three digits, by name, at most four of them; NaN is said."""
    assert app_metrics.line({"b": "1", "a": "nan"}) == "a=nan b=1.000"
    assert app_metrics.line({name: "0" for name in "fedcba"}).split()[-1] == "d=0.000"


def test_console_decides() -> None:
    """A terminal gets the table, anything else plain lines."""
    assert isinstance(view.for_console(Console(file=io.StringIO())), view.Lines)
    live = view.for_console(Console(file=io.StringIO(), force_terminal=True))
    try:
        assert isinstance(live, view.LiveTable)
        live.start("joining 4 edges")
        live.status(read_status(status()))
    finally:
        live.close()


def test_many_edges_are_counted_and_the_first_with_a_reason_are_named() -> None:
    clusters = [{"name": f"edge-{number}", "state": "Preparing"} for number in range(200)]
    statuses = []
    for number, cluster in enumerate(clusters):
        refusal = {"state": "Refused", "reason": "NoPolicy", "message": f"edge-{number} has no EdgePolicy"}
        clusters[number] = cluster | ({"state": "Training"} if number % 4 else refusal)
        statuses.append(status(clusters=list(clusters), metrics=[]))

    printed = lines(*statuses)

    assert printed[0] == "edge-0: Refused NoPolicy: edge-0 has no EdgePolicy"
    assert printed[-1] == "edges: 150 Training, 50 Refused NoPolicy"
    assert len(printed) < 15


def test_plain_lines_count_rounds_whose_metrics_stay_at_the_edges() -> None:
    statuses = [{"phase": "Running", "round": {"current": current, "total": 3}} for current in (1, 2, 2, 3)]
    assert lines(*statuses) == ["round 1 of 3 is done", "round 2 of 3 is done"]


def lines_and_table(shown: dict[str, Any]) -> list[str]:
    consoles = [Console(file=io.StringIO(), width=200, record=True) for _ in range(2)]
    view.Lines(consoles[0]).status(read_status(shown))
    consoles[1].print(table.render(read_status(shown)))
    return [console.export_text() for console in consoles]


def test_a_line_has_the_metric_of_keep_and_no_cell_of_a_confusion_matrix() -> None:
    values = dict.fromkeys(("accuracy", "loss", "confusion/0/0", "confusion/cat/dog"), "1")
    entry = {"round": 1, "phase": "Evaluate", "values": values}
    for text in lines_and_table(status(metrics=[entry])):
        assert "accuracy=1.000 loss=1.000\n" in text
    values |= dict.fromkeys(("auc", "f1", "youden_index"), "1")
    for text in lines_and_table(status(metrics=[entry], summary={"metric": "youden_index=1"})):
        assert "youden_index=1.000" in text


def test_a_total_that_the_app_has_exceeded_is_not_shown() -> None:
    entry = {"round": 3, "phase": "Evaluate", "values": {"loss": "1"}}
    for text in lines_and_table(status(round={"current": 3, "total": 2}, metrics=[entry])):
        assert "round 3: loss" in text
        assert "3 of 2" not in text


def test_plain_lines_show_how_far_the_packages_are(monkeypatch: pytest.MonkeyPatch) -> None:
    def fetching(amount: str) -> dict[str, Any]:
        hub = {"type": "Running", "status": "False", "reason": "UnpackingPackages", "message": "Unpacking."}
        edge = {"name": "a", "state": "Preparing", "reason": "FetchingPackages", "message": amount}
        return {"phase": "Preparing", "conditions": [hub], "clusters": [edge]}

    monkeypatch.setattr(view, "PROGRESS_SECONDS", 0.0)
    printed = lines(fetching("1 GB of 4 GB."), fetching("2 GB of 4 GB."), fetching("2 GB of 4 GB."))
    assert printed[-2:] == [f"Unpacking. a: {done} GB of 4 GB." for done in (1, 2)]
    monkeypatch.setattr(view, "PROGRESS_SECONDS", 3600.0)
    assert len(lines(fetching("1 GB of 4 GB."), fetching("2 GB of 4 GB."))) == 1


@pytest.mark.parametrize("stored", foreign_statuses.ALL.values(), ids=foreign_statuses.ALL)
def test_a_status_of_another_release_is_shown(stored: dict[str, Any]) -> None:
    for text in lines_and_table(stored):
        assert "zurich" in text.lower()


def test_a_size_warning_is_printed_once_while_the_training_runs() -> None:
    warning = {"type": "SizeWarning", "status": "True", "reason": "LimitTooLow", "message": "Raise it."}
    warned = status(conditions=[*status()["conditions"], warning])
    assert lines(status(), warned, warned | {"round": {"current": 9}}).count("LimitTooLow: Raise it.") == 1


def evaluated(*numbers: int, **changes: Any) -> dict[str, Any]:
    """A status that has the evaluations of these rounds."""
    metrics = [{"round": number, "phase": "Evaluate", "values": {"loss": "1"}} for number in numbers]
    return status(clusters=[], metrics=metrics, round={"current": numbers[-1] + 1, "total": 50}) | changes


def test_log_says_which_fast_rounds_it_skips() -> None:
    printed = lines(evaluated(1), evaluated(9, 10), evaluated(12))

    assert [line.partition(";")[0] for line in printed] == [
        "round 1 of 50: loss=1.000",
        "rounds 2 to 8 of 50 are done",
        "round 9 of 50: loss=1.000",
        "round 10 of 50: loss=1.000",
        "round 11 of 50 is done",
        "round 12 of 50: loss=1.000",
    ]
    assert lines(evaluated(30)) == ["round 30 of 50: loss=1.000"]


def test_log_counts_fast_rounds_without_an_evaluation() -> None:
    printed = lines(*(evaluated(number, metrics=[]) for number in (0, 1, 7)))

    assert printed == ["round 1 of 50 is done", "rounds 2 to 7 of 50 are done"]


@pytest.mark.parametrize(("more", "want"), [("", ""), (" Its files stay there.", ": Its files stay there.")])
def test_log_does_not_repeat_that_completed_edges_participated(more: str, want: str) -> None:
    message = f"It participated until the training ended.{more}"
    clusters = [{"name": name, "state": "Completed", "message": message} for name in "ab"]

    assert lines(evaluated(1, phase="Completed", clusters=clusters))[-1] == f"all 2 edges: Completed{want}"
