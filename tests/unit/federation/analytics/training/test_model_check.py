"""Hub and edge give one verdict on a table, ask the same questions, and advise lines that resolve them."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import yaml
from flwr.app import Message

from federation.analytics import reading
from federation.analytics.disclosure import training
from federation.analytics.training import (
    model_check,
    model_metrics,
    profiling,
    served_cells,
    usage,
    validation,
)
from federation.analytics.training.findings import Disagreement
from federation.analytics.training.schema import Schema
from federation.apps import owner_settings
from federation.apps.errors import NoResult
from federation.flower import host

ROWS = 120


def normal(mean: float, spread: float, seed: int = 0) -> list[float]:
    return np.random.default_rng(seed).normal(mean, spread, ROWS).round(2).tolist()


USUAL = {
    "Height": normal(172, 10),
    "fever": normal(37.4, 0.9, 1),
    "cost": [f"${value}" for value in normal(50, 9, 2)],
    "stage": [1, 2, 3, 4],
    "smoker": ["yes", "no", "no"],
    "seen": ["2024-03-01", "2024-05-17", "2024-06-30"],
    "ill": ["yes", "no"],
}
RESIDENTS = [f"Canary {letter}{other}" for letter in "abcd" for other in "wxyz"]


def write(root: Path, edge: str, **changes: Iterable[object] | None) -> None:
    """Write the usual table with other columns, repeated up to ROWS. None removes a column."""
    columns = {name: list(values) for name, values in (USUAL | changes).items() if values is not None}
    lines = [";".join(str(values[row % len(values)]) for values in columns.values()) for row in range(ROWS)]
    (root / edge).mkdir(parents=True, exist_ok=True)
    (root / edge / "a.csv").write_text("\n".join([";".join(columns), *lines]), "utf-8")


class Federation:
    """A grid whose edges are the directories below `root`, with the run config of a new project."""

    first_version = oldest_client_version = "0.14.0"
    has_first_model = False

    def __init__(self, root: Path, owner: Mapping[str, object] | None = None, **config: Any) -> None:
        host.prepare_process(1, host.SERVER_NODE_ID, home=root)
        self.root, self.edges = root, sorted(path.parent for path in root.glob("*/a.csv"))
        self.config, self.owner, self.sent = {"label": "ill", "time": "none"} | config, owner or {}, ""
        self.read_settings = validation.read_answers

    @property
    def settings(self) -> Any:
        return self.read_settings(self.config, self.owner)

    def get_node_ids(self) -> list[int]:
        return list(range(2, 2 + len(self.edges)))

    def send_and_receive(self, messages: list[Message]) -> list[Message]:
        answers = [profiling.answer(reading.read(edge, self.settings), self.settings) for edge in self.edges]
        self.sent = "".join(str(answer["summary"]["json"]) for answer in answers)
        return [Message(answer, reply_to=message) for answer, message in zip(answers, messages, strict=True)]

    def ask(self) -> profiling.Profile:
        return profiling.ask(self, self.settings, self.root / "columns.json")

    def hand_out(self) -> None:
        (self.root / "columns.json").write_text(self.ask().inferred.schema.without_training().to_json())

    def train(self) -> Schema:
        """Take each step before the first round, as the template does."""
        schema = self.ask().inferred.schema
        for edge in self.edges:
            table = reading.read(edge, self.settings)
            if not schema.seen and not self.has_first_model:
                model_check.ask(table, schema, self.settings)
            features = lambda rows, _: np.zeros((len(rows), 1))  # noqa: E731
            training.divide(table, schema, self.settings, 0, features, sends_products=False)
        return schema

    def follow(self, refusal: Exception, *keys: str) -> None:
        """Add the first advised line of each of these settings."""
        for key in keys:
            self.config |= yaml.safe_load(re.findall(rf"`({key}: .*?)`", str(refusal))[0])


def prepare(
    root: Path, route: str, sample: Mapping[str, Any], real: Mapping[str, Any], **config: Any
) -> Federation:
    """Return two edges like the sample and a third one. A handout has been made from the sample alone."""
    for edge in ("north", "south"):
        write(root, edge, **sample)
    if route == "handout":
        Federation(root, **config).hand_out()
    write(root, "west", **{**sample, **real})
    return Federation(root, **config)


ROUTES = pytest.mark.parametrize("route", ["summaries", "handout"])
FAHRENHEIT = [round(degrees * 1.8 + 32, 1) for degrees in normal(37.4, 0.9, 3)]


@ROUTES
@pytest.mark.promise("A table that a simulation refuses is also refused by its edge under a handout")
@pytest.mark.parametrize(
    ("real", "cause", "line"),
    [
        ({"Height": normal(1.72, 0.1)}, "Height seems to be in different units", 'numbers: "Height"'),
        ({"Height": normal(1720, 100)}, "Height seems to be in different units", 'numbers: "Height"'),
        ({"fever": FAHRENHEIT}, "fever seems to be in different units", 'numbers: "fever"'),
        ({"cost": [f"{value}¥" for value in normal(50, 9)]}, "in ¥ at", 'ignore: "cost"'),
        ({"ill": ["y", "no"]}, "ill has ", 'values: "ill: y=yes"'),
        ({"ill": ["y"]}, "ill has ", 'values: "ill: y=yes"'),
        ({"ill": ["1", "0"]}, "ill has ", 'values: "ill: 0=no, 1=yes"'),
        ({"stage": ["no", "yes"]}, "stage has ", 'values: "stage: no=0, yes=1"'),
        ({"stage": None}, "stage is missing at", 'optional-inputs: "stage"'),
        ({"seen": [45352, 45429, 45473]}, "seen has ", 'ignore: "seen"'),
        ({"fever": [998, 999] * 6 + normal(37.4, 0.9)[12:]}, "998 in fever", 'gaps: "fever: 998, 999"'),
        (
            {"Height": [">1,000", *range(150, 200), *range(150, 219)], "fever": ["36,5", "38,5"]},
            "may be 1000 or 1",
            r'values: "Height: \">1,000=1000\""',
        ),
        ({"Resident": RESIDENTS}, "values repeat in Resident", 'person: "Resident"'),
    ],
)
def test_a_table_is_refused_with_the_line_that_resolves_it(
    tmp_path: Path, route: str, real: dict, cause: str, line: str
) -> None:
    federation = prepare(tmp_path, route, {}, real)
    with pytest.raises(Disagreement) as refusal:
        federation.train()
    assert cause in str(refusal.value) and f"`{line}`" in str(refusal.value)
    federation.config |= yaml.safe_load(line)
    if "Resident" in real:
        for edge in ("north", "south"):
            write(tmp_path, edge, Resident=range(ROWS))
    assert federation.train().classes == ["no", "yes"]


@ROUTES
def test_all_columns_are_named_at_once_and_one_edit_resolves_them(tmp_path: Path, route: str) -> None:
    real = {
        "Height": normal(1.72, 0.1),
        "fever": FAHRENHEIT,
        "cost": [998, 999] * 6 + normal(50, 9)[12:],
        "ill": ["Y", "N"],
        "stage": None,
    }
    federation = prepare(tmp_path, route, {}, real, values="smoker: ja=yes")
    with pytest.raises(Disagreement) as refusal:
        federation.train()
    federation.follow(refusal.value, "gaps", "values", "optional-inputs")
    federation.config["numbers"] = json.loads(re.findall(r"`numbers: (.*?)`", str(refusal.value))[-1])
    assert set(federation.config["numbers"].split(",")) == {"Height", "fever"}
    assert federation.config["values"] == "smoker: ja=yes; ill: N=no, Y=yes"
    federation.train()


@pytest.mark.parametrize(
    ("categories", "key"), [(["Y", "N"], "values"), (["pipe", "cigar"], "optional-inputs")]
)
def test_an_edge_refuses_categories_that_are_mostly_unknown(
    tmp_path: Path, categories: list, key: str
) -> None:
    federation = prepare(tmp_path, "handout", {}, {"smoker": categories})
    with pytest.raises(Disagreement, match="smoker has mostly") as refusal:
        federation.train()
    federation.follow(refusal.value, key)
    federation.train()


@pytest.mark.parametrize(
    ("north", "south"),
    [
        (["I", "II"], ["II", "III", "IV"]),
        (["I", "II", "IV"], ["II", "III", "IV"]),
        (["I", "II"], ["I", "IIa"]),
        (["A", "B", "O"], ["AB", "B", "O"]),
    ],
)
def test_edges_may_each_lack_a_real_class(tmp_path: Path, north: list, south: list) -> None:
    write(tmp_path, "north", ill=north)
    write(tmp_path, "south", ill=south)
    assert set(Federation(tmp_path).train().classes) == {*north, *south}


@pytest.mark.parametrize(
    ("north", "south"), [(["car", "bus"], ["cart", "bus", "van, small"]), (["ok", "scratch"], ["ok", "dent"])]
)
def test_the_first_advised_line_lists_all_classes(tmp_path: Path, north: list, south: list) -> None:
    write(tmp_path, "north", ill=north)
    write(tmp_path, "south", ill=south)
    federation = Federation(tmp_path)
    with pytest.raises(Disagreement) as refusal:
        federation.train()
    federation.config |= yaml.safe_load(str(refusal.value).split("`")[1])
    assert federation.train().classes == sorted({*north, *south})


@ROUTES
def test_a_class_is_not_mapped_to_an_unlike_one(tmp_path: Path, route: str) -> None:
    with pytest.raises(Disagreement, match="ill: dent=…"):
        prepare(tmp_path, route, {"ill": ["ok", "scratch"]}, {"ill": ["ok", "dent"]}).train()


def test_the_hub_learns_the_columns_of_a_disagreement_but_no_figure_or_value(tmp_path: Path) -> None:
    real = {"Height": normal(1.72, 0.1), "smoker": ["pipe", "cigar"], "stage": ["early", "late"]}
    with pytest.raises(Disagreement) as refusal:
        prepare(tmp_path, "handout", {}, real).train()
    assert all(word in str(refusal.value) for word in ("1.7", "pipe", "early"))
    shared = refusal.value.shared_text
    assert all(name in shared for name in real) and not re.search(r"\d|pipe|early", shared)


@pytest.mark.promise("Rows that have completed a simulation pass under its handout")
@pytest.mark.parametrize(
    "columns",
    [
        [normal(70, 9), normal(68, 9), normal(6, 3)],
        [[1990], [2005], [2020]],
        [[0, 1], [0] * 19 + [1], [1]],
        [normal(5, 1), normal(5, 1), [""]],
        [["a", "b"], ["b", "c"], ["d"]],
    ],
    ids=["children", "constant at each site", "flags", "never measured", "other categories"],
)
def test_edges_that_differ_by_nature_train_with_and_without_summaries(tmp_path: Path, columns: list) -> None:
    for edge, column in zip(("north", "south", "west"), columns, strict=True):
        write(tmp_path, edge, x=column)
    federation = Federation(tmp_path)
    federation.hand_out()
    assert "x" in federation.train().inputs


def test_a_childrens_hospital_trains_under_a_handout_from_adults(tmp_path: Path) -> None:
    prepare(tmp_path, "handout", {"age": normal(62, 14)}, {"age": normal(8, 4)}).train()


@ROUTES
def test_random_parts_are_not_compared_but_their_codes_are_refused(tmp_path: Path, route: str) -> None:
    federation = prepare(tmp_path, route, {}, {"Height": normal(1.72, 0.1)})
    federation.owner = {owner_settings.RANDOM_PART: True}
    assert federation.train().sample.scales == {}
    write(tmp_path, "west", Height=[-999] * 6 + normal(172, 10)[6:])
    with pytest.raises(Disagreement, match="-999 in Height"):
        federation.train()


def test_a_private_edge_and_a_begun_training_refuse_nothing(tmp_path: Path) -> None:
    federation = prepare(tmp_path, "handout", {}, {"Height": normal(1.72, 0.1), "who": RESIDENTS})
    federation.owner = {owner_settings.PRIVATE: True}
    federation.train()
    (tmp_path / "columns.json").unlink()
    federation.owner, federation.first_version = {}, "0.13.0"
    assert federation.train().censored is None


def test_a_stored_model_answers_the_questions_and_is_compared_with_the_edges(tmp_path: Path) -> None:
    federation = prepare(tmp_path, "summaries", {}, {})
    stored = federation.train()
    for edge in ("north", "south", "west"):
        write(tmp_path, edge, who=RESIDENTS)
    federation.has_first_model, federation.config["time"] = True, ""
    assert federation.ask().continue_from(stored).inputs == stored.inputs
    for edge in ("north", "south", "west"):
        write(tmp_path, edge, fever=FAHRENHEIT)
    with pytest.raises(Disagreement, match="fever seems to be in different units"):
        federation.ask().continue_from(stored)


@pytest.mark.promise("Values that may identify people do not leave until the training says who a person is")
def test_repeated_names_stay_at_the_edge_until_the_question_is_answered(tmp_path: Path) -> None:
    federation = prepare(tmp_path, "summaries", {"who": RESIDENTS}, {})
    with pytest.raises(Disagreement, match=r'`person: "who"`.*`person: none`'):
        federation.train()
    assert "canary" not in federation.sent.lower()
    federation.config["person"] = "who"
    assert federation.train().split.person == "who" and "canary" not in federation.sent.lower()
    federation.config["person"] = "None"
    schema = federation.train()
    assert (len(schema.texts["who"]), schema.split.person) == (16, "")


@pytest.mark.parametrize(
    ("columns", "config", "is_asked"),
    [
        ({"machine_id": range(11)}, {}, True),
        ({"machineID": range(11)}, {}, True),
        ({"serial_no": range(11)}, {}, True),
        ({"room": [f"{floor}{side}" for floor in range(1, 7) for side in "ab"]}, {}, True),
        ({"who": RESIDENTS, "id": range(ROWS)}, {}, True),
        ({"machine_id": range(10)}, {}, False),
        ({"dose": range(30)}, {}, False),
        ({"mass": [f"{grams} g" for grams in range(20)]}, {}, False),
        ({"began": [f"{hour}:30" for hour in range(24)]}, {}, False),
        ({"bp": [f"{high}/{low}" for high in range(110, 160, 10) for low in (70, 80, 90)]}, {}, False),
        ({"file": [f"{number}/24" for number in range(110, 125)]}, {}, True),
        ({"note": [f"note {row}" for row in range(ROWS)]}, {}, False),
        ({"who": RESIDENTS, "patient_id": range(ROWS)}, {}, False),
        ({"who": RESIDENTS, "customer_id": range(ROWS)}, {}, False),
        ({"who": RESIDENTS}, {"ignore": "who"}, False),
        ({"who": RESIDENTS}, {"categories": "who"}, False),
    ],
)
def test_which_columns_raise_the_question_of_the_person(
    tmp_path: Path, columns: dict, config: dict, is_asked: bool
) -> None:
    write(tmp_path, "north", **columns)
    if is_asked:
        with pytest.raises(Disagreement, match=f"values repeat in {next(iter(columns))},"):
            Federation(tmp_path, **config).train()
    else:
        Federation(tmp_path, **config).train()


def test_names_of_which_each_edge_has_few_do_not_reach_the_model(tmp_path: Path) -> None:
    write(tmp_path, "north", who=RESIDENTS[:8])
    write(tmp_path, "south", who=RESIDENTS[8:])
    with pytest.raises(Disagreement, match="values repeat in who"):
        Federation(tmp_path).ask()


@ROUTES
@pytest.mark.parametrize("answer", [{"person": "who"}, {"deny": ["who"]}])
def test_an_owner_can_answer_for_a_column_whose_name_stays_at_the_edge(
    tmp_path: Path, route: str, answer: dict
) -> None:
    federation = prepare(tmp_path, route, {}, {})
    for edge in ("north", "south", "west"):
        write(tmp_path, edge, who=RESIDENTS)
    federation.owner = {owner_settings.COLUMNS: json.dumps({"allow": list(USUAL)})}
    with pytest.raises(Disagreement, match="as `person` or under `deny`") as refusal:
        federation.train()
    assert not re.search(r"\bwho\b", refusal.value.shared_text + federation.sent)
    federation.owner = {owner_settings.COLUMNS: json.dumps({"allow": list(USUAL)} | answer)}
    federation.train()


@pytest.mark.parametrize("owner", [{}, {owner_settings.COLUMNS: '{"person": "patient_id"}'}])
def test_none_lifts_neither_the_owners_person_nor_the_edges_guess(tmp_path: Path, owner: dict) -> None:
    write(tmp_path, "north", patient_id=range(20))
    table = reading.read(tmp_path / "north", Federation(tmp_path, owner, person="none").settings)
    assert (table.persons.count, table.split_person) == (20, "patient_id")


@ROUTES
def test_dates_need_an_answer_unless_they_are_birthdays_or_the_project_is_older(
    tmp_path: Path, route: str
) -> None:
    days = ["", *(str(np.datetime64("2024-01-01") + day) for day in range(ROWS - 1))]
    federation = prepare(tmp_path, route, {"seen": days, "DOB": days}, {})
    federation.config["time"] = ""
    with pytest.raises(Disagreement, match=r"there are dates in seen, so.*`time: none`") as refusal:
        federation.train()
    federation.read_settings = validation.read_settings
    federation.train()
    federation.read_settings = validation.read_answers
    federation.follow(refusal.value, "time")
    assert federation.train().split.time == "seen"


def test_latest_rows_of_only_one_class_are_refused() -> None:
    schema, settings = (
        Schema(label="died", classes=["no", "yes"]),
        validation.read_answers({"time": "day"}, {}),
    )

    def check(*targets_by_edge: list[int]) -> None:
        measured = [
            model_metrics.measure(np.full((6, 2), 0.5), np.array(targets), schema, np.arange(6))
            for targets in targets_by_edge
        ]
        validation.check_latest_classes(model_metrics.pooled(measured, schema, 0.2), schema, settings)

    check([0] * 6, [1] * 6)
    with pytest.raises(NoResult, match='the latest rows by "day" all have the died no'):
        check([0] * 6, [0] * 6)


@pytest.mark.promise("A cell such as >300 counts as its limit, and not as a missing value")
@pytest.mark.parametrize(
    ("cells", "limits", "unit"),
    [
        ([">300", "<5"] * 3, [300, 5] * 3, ""),
        (["≥ 300", "<=0,5", "> 999"] * 6, [300, 0.5, 999] * 6, ""),
        (["<5"] * 90, [5] * 90, ""),
        ([">300 mg/l"] * 6, [300] * 6, " mg/l"),
    ],
)
def test_a_limit_counts_as_its_number(tmp_path: Path, cells: list, limits: list, unit: str) -> None:
    numbers = [*limits, *range(10, 10 + ROWS - len(cells))]
    write(tmp_path, "north", crp=[*cells, *(f"{number}{unit}" for number in numbers[len(cells) :])])
    federation = Federation(tmp_path)
    profile = federation.ask()
    schema, table = profile.inferred.schema, reading.read(tmp_path / "north", federation.settings)
    assert schema.numbers_in(table, "crp").tolist() == numbers
    assert schema.numbers["crp"] == pytest.approx((np.mean(numbers), np.std(numbers)))
    assert "crp" in schema.seen.without_gaps
    assert usage.document(profile, schema, federation.settings)["warnings"] == [
        f"crp has cells such as >300 or <5, which count as their limits: {len(cells)} at 2."
    ]


@pytest.mark.parametrize(
    ("cells", "numbers"),
    [
        (["<1.005", "1.010", "1.020", ">1.030"], [1.005, 1.01, 1.02, 1.03]),
        ([">8.000", "0.950", "2.125"], [8, 0.95, 2.125]),
        ([">1.000", "0,5", "980"], [1000, 0.5, 980]),
        ([">1,000", "12.5", "980"], [1000, 12.5, 980]),
    ],
)
def test_column_or_file_settle_a_limit_in_training_and_serving(
    tmp_path: Path, cells: list, numbers: list
) -> None:
    write(tmp_path, "north", lab=cells)
    federation = Federation(tmp_path)
    schema, table = federation.train(), reading.read(tmp_path / "north", federation.settings)
    assert schema.numbers_in(table, "lab")[: len(cells)].tolist() == numbers
    assert schema.numbers["lab"][0] == pytest.approx(np.mean(numbers))
    served, _ = served_cells.CellReader(schema, federation.settings, ()).read_request({"lab": cells})
    assert served["lab"].tolist() == numbers


def test_a_limit_beside_whole_numbers_is_not_taken_for_a_fraction(tmp_path: Path) -> None:
    write(tmp_path, "north", lab=[">1.000", *range(200, 219)])
    with pytest.raises(Disagreement, match="may be 1000 or 1"):
        Federation(tmp_path).train()
    write(tmp_path, "north", lab=range(200, 220))
    federation = Federation(tmp_path)
    reader = served_cells.CellReader(federation.train(), federation.settings, ())
    with pytest.raises(ValueError, match="is a limit that this model cannot read"):
        reader.read_request({"lab": [">1.000"]})


def test_a_first_row_of_limits_is_no_row_of_units(tmp_path: Path) -> None:
    write(tmp_path, "north", Height=[">200", *range(150, 200)], fever=["<35", 37, 38], cost=None, stage=None)
    assert len(reading.read(tmp_path / "north", Federation(tmp_path).settings)) == ROWS


def test_the_limits_of_few_persons_are_neither_counted_nor_quoted(tmp_path: Path) -> None:
    write(tmp_path, "north", crp=[">177"] * 3 + list(range(ROWS - 3)))
    federation = Federation(tmp_path)
    assert federation.ask().summaries["2"].columns["crp"].censored.rows == "those of fewer than 5 persons"
    assert ">177" not in federation.sent


@pytest.mark.parametrize("cells", [["<5", "5-10", ">10"], [0, 0, 0, 0, "1-5", ">5"], ["<=50k", ">50k"]])
def test_bands_stay_categories(tmp_path: Path, cells: list) -> None:
    write(tmp_path, "north", band=cells)
    assert set(Federation(tmp_path).train().texts["band"]) == set(map(str, cells))


@ROUTES
@pytest.mark.parametrize(
    ("sample", "real"),
    [
        (["negative", "trace", 30, 100, ">300", ">300"], ["negative", 30, 100, ">300"]),
        (["negative", "negative", "trace", 30, ">300"], ["negative", 30, 30, ">300"]),
        ([0, 1, 2, ">2"], [0, 1, ">2"]),
        ([0, "1-5", ">5"], [0, 0, ">5"]),
    ],
)
def test_levels_with_a_limit_stay_categories(tmp_path: Path, route: str, sample: list, real: list) -> None:
    schema = prepare(tmp_path, route, {"level": sample}, {"level": real}).train()
    assert set(schema.texts["level"]) == set(map(str, sample))


def test_many_words_beside_limits_and_rare_numbers_stay_categories(tmp_path: Path) -> None:
    write(tmp_path, "north", load=["not detected"] * 40 + ["<20"] * 40 + list(range(30, 70)))
    assert set(Federation(tmp_path).train().texts["load"]) == {"not detected", "<20"}


@ROUTES
@pytest.mark.parametrize(
    ("sample", "real"),
    [
        (range(5, 60), ["<5", 5, 6, 9]),
        (["<5", 10, 20], ["<5"]),
        (["<5"] * 75 + ["hemolyzed"] * 6 + list(range(6, 45)), range(5, 60)),
    ],
)
def test_measurements_with_limits_stay_numbers(tmp_path: Path, route: str, sample: list, real: list) -> None:
    assert "crp" in prepare(tmp_path, route, {"crp": sample}, {"crp": real}).train().numbers


def test_levels_beside_an_edge_with_plain_numbers_get_advice(tmp_path: Path) -> None:
    federation = prepare(tmp_path, "summaries", {"nodes": [0, 1, 2, ">2"]}, {"nodes": [0, 1, 2]})
    profile = federation.ask()
    warnings = usage.document(profile, profile.inferred.schema, federation.settings)["warnings"]
    assert "list the column in categories" in "".join(warnings)
    federation.config["categories"] = "nodes"
    assert set(federation.train().texts["nodes"]) == {"0", "1", "2", ">2"}


@ROUTES
def test_an_edge_with_only_limits_has_numbers_too(tmp_path: Path, route: str) -> None:
    assert "crp" in prepare(tmp_path, route, {"crp": range(5, 60)}, {"crp": ["<5"]}).train().numbers


@pytest.mark.parametrize(("config", "number"), [({"gaps": "<5"}, np.nan), ({"values": "crp: <5=2.5"}, 2.5)])
def test_gaps_and_values_override_a_limit(tmp_path: Path, config: dict, number: float) -> None:
    write(tmp_path, "north", crp=["<5", *range(5, 24)])
    federation = Federation(tmp_path, **config)
    table = reading.read(tmp_path / "north", federation.settings)
    np.testing.assert_equal(federation.train().numbers_in(table, "crp")[0], number)


@ROUTES
def test_with_an_older_edge_limits_are_refused_until_they_are_mapped(tmp_path: Path, route: str) -> None:
    federation = prepare(tmp_path, route, {"crp": range(5, 60)}, {"crp": [">99", *range(5, 80, 4)]})
    federation.oldest_client_version = "0.13.0"
    with pytest.raises(Disagreement, match=r"an edge has Hanse 0\.13\.0") as refusal:
        federation.train()
    federation.follow(refusal.value, "values")
    assert federation.config["values"] == "crp: >99=99"
    federation.train()


@ROUTES
def test_an_older_project_sends_no_new_key_to_an_older_edge(tmp_path: Path, route: str) -> None:
    federation = prepare(tmp_path, route, {}, {})
    federation.read_settings = validation.read_settings
    federation.oldest_client_version = "0.13.0"
    assert not json.loads(federation.train().to_json()).keys() & {"sample", "censored"}
    federation.config["person"] = "none"
    with pytest.raises(NoResult, match="list the columns that repeat in categories or ignore"):
        federation.ask()
