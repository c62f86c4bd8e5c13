"""`hanse new` asks who a person is and whether time matters, and marks the random parts that it has made."""

import io
import json
import re
import shlex
from pathlib import Path

import pytest
import yaml

import hanse
from federation.apps import owner_settings
from hanse.common.installed import bundled
from hanse.common.session.reporter import Reporter
from hanse.simulation.local import private, repartition, scenario
from tests.fakes import saved_tables, terminal


@pytest.fixture(autouse=True)
def _table(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    rows = [
        f"{'ab'[row % 2]},M-{'abcdefghijkl'[row % 12]},2024-03-{row % 28 + 1:02},"
        f"{row * 7 % 61 * 100 ** (row % 2)},{row % 59}.5"
        for row in range(240)
    ]
    Path("t.csv").write_text("\n".join(["plant,Machine,Read On,Load,wear", *rows]))


def read_run_config() -> dict:
    return dict(scenario.read(Path("t")).training.spec.app.run_config)


@pytest.mark.promise("`hanse new` creates nothing until a table's two questions are answered")
@pytest.mark.parametrize(("choice", "answers"), [(0, ["machine", "read on"]), (1, ["none", "none"])])
def test_without_a_terminal_the_flags_for_both_questions_are_printed(choice: int, answers: list[str]) -> None:
    refused = terminal.hanse("new", "--partition", "t.csv")
    assert refused.exit_code == 2 and not Path("t").exists()
    flags = re.findall(r"`(--.*?)`", " ".join(refused.stderr.split()))
    assert flags == ["--person Machine", "--person none", "--time 'Read On'", "--time none"]

    created = terminal.hanse("new", "--partition", "t.csv", *shlex.split(" ".join(flags[choice::2])))

    assert created.exit_code == 0, created.output
    assert [read_run_config()[key] for key in ("person", "time")] == answers


class Keyboard(io.BytesIO):
    def isatty(self) -> bool:
        return True


def test_a_terminal_shows_the_candidates_and_the_answers_are_written() -> None:
    created = terminal.hanse("new", "--partition", "t.csv", input=Keyboard(b"machine\nnone\n"))
    assert created.exit_code == 0, created.output
    assert "(Machine, none)" in created.stderr and "(Read On, none)" in created.stderr
    assert [read_run_config()[key] for key in ("person", "time")] == ["machine", "none"]


def test_python_is_refused_and_other_apps_are_not_asked() -> None:
    with pytest.raises(hanse.Refused, match="--person Machine"):
        hanse.new("t", partition="t.csv", template="xgboost")
    hanse.new("app", partition="t.csv", app=bundled.SIMULATIONS / "starter/app")
    hanse.new("study", partition="t.csv", formula="wear ~ load", family="gaussian")


def test_a_private_dataset_accepts_none_as_the_time() -> None:
    plan = scenario.read(hanse.new("t", partition="t.csv", person="none", time="none"))
    private.check_settings(private.applied(plan))


def test_a_private_project_gets_its_key_and_a_warning_about_other_units(
    capsys: pytest.CaptureFixture,
) -> None:
    options = {"partition": "t.csv", "template": "torch", "private": True, "by": "plant"}
    with pytest.raises(hanse.Refused, match=r"--person Machine.*; add `--time none`"):
        hanse.new("t", **options)
    project = hanse.new("t", **options, person="machine", time="none")
    spec = next(yaml.safe_load_all((project / "edges/a/site.yaml").read_text()))["spec"]
    assert (spec["privacy"]["recordKey"], spec["declare"]["examples"]) == ("machine", 6)
    assert "machine" not in json.loads((project / "app/columns.json").read_text())["texts"]
    assert "warning: Load is " in "".join(capsys.readouterr())


@pytest.mark.parametrize(
    ("options", "persons"), [({"edges": 2}, 40), ({"edges": 2}, 8), ({"by": "site"}, 40)]
)
def test_a_repeated_patient_id_becomes_the_key_of_a_private_project(options: dict, persons: int) -> None:
    rows = [f"{'ab'[row % 2]},P{row % persons},{row % 7}.5,{row % 3 % 2}" for row in range(240)]
    Path("p.csv").write_text("\n".join(["site,Patient ID,crp,ill", *rows]))
    project = hanse.new("t", partition="p.csv", template="torch", private=True, **options)
    specs = [next(yaml.safe_load_all(file.read_text()))["spec"] for file in project.glob("edges/*/site.yaml")]
    assert [spec["privacy"].get("recordKey") for spec in specs] == ["patient id"] * 2
    ids = [set(re.findall(r"P\d+", file.read_text())) for file in project.glob("edges/*/data/*")]
    assert sum(map(len, ids)) == sum(spec["declare"]["examples"] for spec in specs) == persons


def test_the_private_trainer_gets_no_limits() -> None:
    Path("labs.csv").write_text(
        "\n".join(["crp,ill", ">300,1", *(f"{row}.5,{row % 2}" for row in range(60))])
    )
    with pytest.raises(hanse.Refused, match="cells such as >300 in crp"):
        hanse.new("t", partition="labs.csv", template="torch", private=True)


@pytest.mark.parametrize(("cell", "in_part"), [(">1.000", ">1000"), ("<1,005", "<1.0050")])
def test_a_limit_keeps_its_meaning_in_a_part_with_decimal_points(cell: str, in_part: str) -> None:
    rows = [f"{row},5;{row % 2}" if row % 5 else f"{cell};1" for row in range(60)]
    Path("labs.csv").write_text("\n".join(["crp;ill", *rows]))
    parts = hanse.new("t", partition="labs.csv").glob("edges/*/data/*")
    assert "".join(part.read_text() for part in parts).count(f"\n{in_part},") == 12


def is_marked(*settings: str) -> bool:
    plan = repartition.with_settings(scenario.read(Path("t")), settings, Reporter())
    return all(edge.datasets[0].spec.node_config.get(owner_settings.RANDOM_PART) for edge in plan.edges)


def test_only_unchanged_random_parts_skip_the_comparisons() -> None:
    hanse.new("t", partition="t.csv", person="none", time="none")
    assert is_marked()
    assert owner_settings.RANDOM_PART not in Path("t/edges/edge-1/site.yaml").read_text()
    part = Path("t/edges/edge-1/data/data.csv")
    part.write_text(part.read_text().replace(".5\n", ".7\n"))
    assert not is_marked() and is_marked("partition.edges=2")


def test_parts_by_a_column_are_compared() -> None:
    Path("t.csv").write_text(Path("t.csv").read_text().replace("\na,", "\nc,", 40))
    with pytest.raises(hanse.Refused, match="Load seems to be in different units"):
        hanse.new("t", partition="t.csv", by="plant", person="none", time="none", masks=True)
    hanse.new("t", partition="t.csv", by="plant", person="none", time="none")
    assert not is_marked()


@pytest.mark.promise("A workbook whose rows continue on another sheet is refused")
def test_a_second_sheet_with_the_same_header_is_refused_until_it_is_hidden() -> None:
    rows = [[row, row % 2] for row in range(40)]
    sheets = {"2023": [["age", "ill"], *rows], "2024": [["Stays in 2024"], ["Ill", "Age"], [1, 50]]}
    saved_tables.write_workbook(Path("w.xlsx"), sheets | {"Form": [["age", "ill"]]})
    with pytest.raises(hanse.Refused, match="hide all sheets but one, or save each"):
        hanse.new("t", partition="w.xlsx")
    saved_tables.write_workbook(Path("w.xlsx"), sheets | {"Form": [["age", "ill"]]}, hidden=["2024"])
    hanse.new("t", partition="w.xlsx")


@pytest.mark.parametrize("header", [["age", "crp", "bmi", "ill", "remark"], ["age", "crp", "ill"]])
def test_a_second_sheet_with_one_column_more_or_less_is_refused(header: list[str]) -> None:
    first = [["age", "crp", "bmi", "ill"], *([row, row % 7, row % 5, row % 2] for row in range(40))]
    saved_tables.write_workbook(Path("w.xlsx"), {"2023": first, "2024": [header, [1] * len(header)]})
    with pytest.raises(hanse.Refused, match="hide all sheets but one"):
        hanse.new("t", partition="w.xlsx")
