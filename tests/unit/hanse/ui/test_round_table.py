"""The history of a training as columns."""

from __future__ import annotations

import json
from collections.abc import Iterable

from federation.models import round_history
from hanse.ui import round_table
from tests.fakes import histories


def _lines(count: int, **how: str) -> list[str]:
    return [round_history.to_line(record) for record in histories.rounds(count, **how)]


def _table(lines: Iterable[str]) -> round_table.RoundTable:
    table = round_table.RoundTable()
    for line in lines:
        table.take(line)
    return table


def test_a_page_gets_one_series_and_then_what_has_changed() -> None:
    """A later record replaces its round and all after it, as for every reader of a history."""
    lines = _lines(12, late="zurich", lost="cleveland")
    table = _table([*lines[:11], '{"round": 12, "phas'])

    first = table.series("Evaluate/accuracy", 0)
    assert first["rounds"] == list(range(1, 12))
    assert first["clusters"]["cleveland"][3:] == [None] * 8
    record = round_history.from_line(lines[2])
    want = record.phases["Evaluate"].clusters["zurich"].metrics["accuracy"]
    assert first["clusters"]["zurich"][2] == want

    table.take(lines[11])
    appended = table.series("Evaluate/accuracy", first["version"])
    assert (appended["rounds"], appended["generation"]) == ([12], first["generation"])

    table.take('{"round": 3, "phases": {"Evaluate": {"metrics": {"accuracy": null}}}}')
    again = table.series("Evaluate/accuracy", 0)
    assert again["generation"] != appended["generation"]
    assert (again["rounds"], again["all"][2], again["clusters"]["zurich"][2]) == ([1, 2, 3], None, None)
    json.dumps(again, allow_nan=False)


def test_outcomes_name_the_phase_that_went_wrong() -> None:
    """A cluster that was late in training and in time in evaluation was late."""
    outcomes = _table(_lines(8, late="zurich", lost="cleveland")).outcomes(0)
    meanings = {
        name: [outcomes["meaning"].get(letter) for letter in letters]
        for name, letters in outcomes["clusters"].items()
    }
    assert meanings["zurich"] == ["Reported"] * 4 + ["DeadlineExceeded"] + ["Reported"] * 3
    assert meanings["cleveland"] == ["Reported"] * 2 + [None] * 6


def test_time_and_bytes_are_series_too() -> None:
    table = _table(_lines(1))
    assert table.series("seconds", 0)["all"] == [0.4]
    assert table.series("bytes", 0)["clusters"]["zurich"] == [2360]
    assert table.names()[:1] == ["Evaluate/accuracy"]
    assert json.loads(table.line(1))["round"] == 1


def test_a_status_tells_of_rounds_that_the_history_lacks() -> None:
    """A status has the last entries only. Earlier ones stay, until the record of their round comes."""
    table = round_table.RoundTable()
    table.take_metrics([{"round": 1, "phase": "Train", "values": {"loss": "0.5"}}])
    table.take_metrics([{"round": 1, "phase": "Evaluate", "values": {"loss": "0.4"}}])
    table.take_metrics([{"round": 2, "phase": "Train", "values": {"loss": None}}])
    assert table.series("Train/loss", 0)["all"] == [0.5, None]
    assert table.series("Evaluate/loss", 0)["all"] == [0.4, None]

    table.take('{"round": 1, "phases": {"Train": {"metrics": {"loss": 0.6}}}}')
    table.take_metrics([{"round": 2, "phase": "Train", "values": {"loss": "0.3"}}])
    assert table.series("Train/loss", 0)["all"] == [0.6, 0.3]


def test_internal_sums_are_neither_curves_nor_rows_of_a_comparison() -> None:
    phase = round_history.Phase(metrics={"loss": 0.5, "hanse.pairs": 9.0, "hanse.cubes.mae": 1.0})
    table = _table([round_history.to_line(round_history.Round(1, phases={"Evaluate": phase}))])

    assert [name for name in table.names() if "/" in name] == ["Evaluate/loss"]
    assert [row["name"] for row in round_table.all_metrics([table], [1])] == ["Evaluate/loss"]
    assert "hanse.pairs" in table.line(1)
