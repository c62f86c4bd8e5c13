"""The split follows persons and copies, and the hub decides by the versions of the training and its edges."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import yaml
from flwr.app import Message

from federation.analytics import reading
from federation.analytics.disclosure import training
from federation.analytics.disclosure.limits import Withheld
from federation.analytics.training import profiling, usage, validation
from federation.analytics.training.schema import Schema, SeenCells
from federation.apps import owner_settings
from federation.apps.errors import NoResult
from federation.flower import host

COLUMNS = Schema(label="y", target=(0, 1), numbers={"x": (0, 1)})
MEASURED = np.random.default_rng(0).normal(size=(400, 2)).round(4).tolist()


def write(directory: Path, header: str, rows: Iterable[Iterable[object]]) -> Path:
    directory.mkdir(exist_ok=True)
    (directory / "a.csv").write_text("\n".join([header, *(",".join(map(str, row)) for row in rows)]))
    return directory


def divide(
    directory: Path, seed: int = 0, owner: dict | None = None, schema: Schema | None = None, **config: Any
) -> tuple[list[float], list[float]]:
    """Return x of the training rows, and of the held-out ones."""
    settings = validation.read_settings(config, owner or {})
    division = training.divide(
        reading.read(directory, settings),
        schema or COLUMNS.with_split(settings),
        settings,
        seed,
        lambda rows, _: rows["x"].numbers[:, None],
        sends_products=False,
    )
    return division.training.features[:, 0].tolist(), division.held_out.features[:, 0].tolist()


def write_visits(directory: Path, name: str, ids: Iterable[int], visits: int) -> Path:
    """The whole part of x is the person."""
    rows = [(person, person + visit / 10, visit + person % 7) for person in ids for visit in range(visits)]
    return write(directory, f"{name},x,y", rows)


@pytest.mark.promise("A table template keeps each person on one side of its split, at every edge")
@pytest.mark.parametrize("config", [{}, {"folds": 4, "fold": 2}])
def test_edges_agree_on_the_persons_that_they_hold_out(tmp_path: Path, config: dict) -> None:
    hidden = {owner_settings.COLUMNS: json.dumps({"person": "token"})}
    sides = [
        divide(write_visits(tmp_path / "recognized", "patient_id", range(200), 4), 0, **config),
        divide(write_visits(tmp_path / "once", "patient_id", range(100, 300), 1), 1, **config),
        divide(write_visits(tmp_path / "owner", "token", range(250, 50, -1), 3), 2, hidden, **config),
    ]
    trained, held_out = ({int(x) for side in sides for x in side[place]} for place in (0, 1))
    assert not trained & held_out
    assert len(held_out) == pytest.approx(68, abs=30)


def test_a_finer_person_in_the_settings_does_not_divide_a_patient(tmp_path: Path) -> None:
    rows = [(row // 6, row // 2, row // 6 + row % 6 / 10, row % 7) for row in range(600)]
    trained, held_out = divide(write(tmp_path, "patient_id,stay,x,y", rows), person="stay")
    assert held_out and not {*map(int, trained)} & {*map(int, held_out)}


def test_a_row_without_an_id_stands_alone(tmp_path: Path) -> None:
    rows = [(row // 2 if row < 100 else "", row, row % 7) for row in range(600)]
    _, held_out = divide(write(tmp_path, "patient_id,x,y", rows), owner={"minimum-persons": 1})
    assert sum(x >= 100 for x in held_out) == pytest.approx(100, abs=36)


@pytest.mark.promise("Copies of a row stay on one side of a table template's split, at every edge")
def test_copies_stay_on_one_side_within_and_across_edges(tmp_path: Path) -> None:
    sides = [
        divide(write(tmp_path / "north", "x,y", MEASURED * 3), 0),
        divide(write(tmp_path / "south", "x,y", MEASURED[::-1]), 1),
    ]
    assert {*sides[0][1]} == {*sides[1][1]} and not {*sides[0][0]} & {*sides[0][1]}
    assert len(sides[1][1]) == pytest.approx(80, abs=32)


@pytest.mark.parametrize("rows", [40, 4000])
def test_rows_that_are_equal_by_nature_keep_their_split(tmp_path: Path, rows: int) -> None:
    write(tmp_path, "x,y", np.random.default_rng(0).integers(4, size=(rows, 2)))
    assert divide(tmp_path, 3) == divide(tmp_path, 3, schema=COLUMNS)


@pytest.mark.parametrize("patterns", [300, 15000])
def test_a_large_survey_whose_equal_inputs_have_different_labels_keeps_its_split(
    tmp_path: Path, patterns: int
) -> None:
    """Its three columns repeat each other, as a country, its code and the year of its survey do."""
    generator = np.random.default_rng(0)
    groups, answers = generator.integers(patterns, size=9000), generator.integers(3, size=9000)
    write(tmp_path, "x,code,year,y", zip(groups, groups * 7, groups % 20, answers, strict=True))
    columns = COLUMNS.model_copy(update={"numbers": dict.fromkeys(("x", "code", "year"), (0, 1))})
    schema = columns.with_split(validation.read_settings({}, {}))
    assert divide(tmp_path, 3, schema=schema) == divide(tmp_path, 3, schema=columns)


def test_without_summaries_an_edge_refuses_its_own_gap_code_unless_it_is_private(tmp_path: Path) -> None:
    write(tmp_path, "x,y", [*MEASURED, *((-200, row) for row in range(6))])
    with pytest.raises(Withheld, match=r'set `gaps: "x: -200"` in training.yaml, or `numbers: "x"`'):
        divide(tmp_path)
    assert -200 not in divide(tmp_path, gaps="x: -200")[0]
    for accepting in ({"numbers": "x"}, {"owner": {owner_settings.PRIVATE: True}}, {"schema": COLUMNS}):
        assert np.concatenate(divide(tmp_path, **accepting)).min() == -200


@pytest.mark.promise("A stored table model is not evaluated on its own training rows")
@pytest.mark.parametrize(
    ("first", "later"),
    [
        ({}, {"validation-fraction": 0.3}),
        ({}, {"person": "ward"}),
        ({"time": "day"}, {}),
        ({"folds": 3, "fold": 1}, {"folds": 3, "fold": 2}),
        ({"folds": 3, "fold": 0}, {"folds": 3, "fold": 1}),
    ],
)
def test_a_later_training_may_hold_out_only_what_its_first_model_has(first: dict, later: dict) -> None:
    stored = COLUMNS.with_split(validation.read_settings(first, {}))
    with pytest.raises(NoResult, match="evaluated on its own training rows") as refusal:
        profiling.check(stored, validation.read_settings(later, {}), "the model")
    advice = yaml.safe_load("\n".join(re.findall("`(.*?)`", str(refusal.value))))
    profiling.check(stored, validation.read_settings(later | advice, {}), "the model")


class Grid:
    """Answers the hub's first question from one directory."""

    def __init__(self, directory: Path, first_version: str, oldest_client_version: str) -> None:
        self.first_version, self.oldest_client_version = first_version, oldest_client_version
        self._directory = directory

    def ask(self, **config: str) -> profiling.Profile:
        host.prepare_process(1, host.SERVER_NODE_ID, home=self._directory)
        self._settings = validation.read_settings(config, {})
        return profiling.ask(self, self._settings, self._directory / "columns.json")

    def get_node_ids(self) -> list[int]:
        return [2]

    def send_and_receive(self, messages: list[Message]) -> list[Message]:
        answer = profiling.answer(reading.read(self._directory, self._settings), self._settings)
        return [Message(answer, reply_to=message) for message in messages]


@pytest.mark.parametrize("has_file", [False, True])
@pytest.mark.parametrize(
    ("first", "oldest", "is_recorded"),
    [("0.13.0", "0.13.0", True), ("0.13.0", "0.12.0", False), ("0.12.0", "0.13.0", False)],
)
def test_new_keys_go_only_to_a_new_training_of_new_edges(
    tmp_path: Path, has_file: bool, first: str, oldest: str, is_recorded: bool
) -> None:
    write(tmp_path, "x,y", MEASURED)
    if has_file:  # an earlier project's found-columns.json has the record of another training
        (tmp_path / "columns.json").write_text(COLUMNS.model_copy(update={"seen": SeenCells()}).to_json())
    keys = json.loads(Grid(tmp_path, first, oldest).ask().inferred.schema.to_json()).keys()
    assert ("split" in keys, "seen" in keys) == (is_recorded, is_recorded and not has_file)


def test_a_few_missing_values_leave_it_open_whether_the_model_has_seen_any(tmp_path: Path) -> None:
    rows = [
        ("" if row < 2 else x, "" if row < 9 else x, x, "ab"[row % 2], "c" if row else "rare", y)
        for row, (x, y) in enumerate(MEASURED)
    ]
    profile = Grid(write(tmp_path, "few,many,x,known,open,y", rows), "0.13.0", "0.13.0").ask()
    assert profile.inferred.schema.seen == SeenCells(
        with_gaps=["many"], without_gaps=["x", "known"], closed=["known"]
    )
    stored = COLUMNS.model_copy(update={"seen": SeenCells(without_gaps=["x", "many"])})
    assert profile.continue_from(stored).seen == SeenCells(with_gaps=["many"], without_gaps=["x"])


def test_an_edge_that_the_columns_keep_out_gets_ignore_advised_first() -> None:
    advice = usage.explain_absence([training.Cause.SET_APART], 3)
    assert 0 < advice.index("`ignore`") < advice.index("minimumPersons")
