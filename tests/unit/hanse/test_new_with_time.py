"""`hanse new --time`, and what it says about times without that option."""

import csv
from pathlib import Path

import pytest
import yaml

import hanse
from hanse.apps.partitions import recipes, schemes
from hanse.common.installed import bundled
from hanse.common.session.reporter import Reporter
from hanse.projects.scaffolding import projects
from hanse.simulation.local import private, scenario

STAMPS = [f"20260310T{row // 60:02}{row % 60:02}00Z" for row in range(120)]
OWN_APP = bundled.SIMULATIONS / "starter" / "app"


def write(directory: Path, stamps: list[str] = STAMPS) -> Path:
    rows = (f"{'ab'[row % 2]},{row % 12},{row * 7 % 61}.5,{stamp}" for row, stamp in enumerate(stamps))
    (directory / "t.csv").write_text("\n".join(["plant,pump,load,taken", *rows]))
    return directory / "t.csv"


def create(table: Path, app: Path | None = None, **options: object) -> tuple[str, dict, list[str]]:
    """Return the notes, the run config, and the times in the first edge's part."""
    project = table.with_name("project")
    created = projects.create(project, app, None, table, schemes.Scheme(**options), reporter=Reporter())
    run_config = yaml.safe_load((project / "training.yaml").read_text())["spec"]["app"]["runConfig"]
    with min(project.glob("edges/*/data/data.csv")).open() as part:
        return "\n".join(created.partition.notes), run_config, [row["taken"] for row in csv.DictReader(part)]


def test_the_time_is_neither_the_label_nor_an_id_and_implies_no_person(tmp_path: Path) -> None:
    notes, config, _ = create(write(tmp_path, ["", *STAMPS]), time="Taken", by="pump", edges=2)
    assert [config[key] for key in ("time", "label", "ignore", "person")] == ["taken", "load", "pump", ""]
    assert "1 of the rows have no time in taken, and are not used" in notes
    assert recipes.load(tmp_path / "project").divide(tmp_path / "project", Reporter()).time == "taken"


@pytest.mark.parametrize("stamps", [STAMPS, ["", *STAMPS], [""] * 100 + STAMPS[:20], [STAMPS[0]] * 120])
def test_a_template_asks_about_a_column_of_dates(tmp_path: Path, stamps: list[str]) -> None:
    with pytest.raises(hanse.Refused, match="add `--time taken`"):
        create(write(tmp_path, stamps), label="load")
    assert create(tmp_path / "t.csv", label="load", time="none")[1]["time"] == "none"
    assert recipes.load(tmp_path / "project").time == ""


def test_an_own_app_only_gets_the_option_suggested(tmp_path: Path) -> None:
    assert "add --time taken" in create(write(tmp_path), OWN_APP, label="load")[0]


@pytest.mark.parametrize(
    ("other", "names"), [("left", "left, taken"), ("Date of birth", "taken"), ("DOB", "taken")]
)
def test_each_date_is_a_candidate_unless_it_is_a_birthday(tmp_path: Path, other: str, names: str) -> None:
    header, *rows = write(tmp_path).read_text().splitlines()
    lines = [f"{other},{header}", *(f"{1900 + number}-01-30,{row}" for number, row in enumerate(rows))]
    (tmp_path / "t.csv").write_text("\n".join(lines))
    with pytest.raises(hanse.Refused, match=f"there are dates in {names}, so"):
        create(tmp_path / "t.csv", label="load")


def test_a_table_without_times_gets_no_suggestion(tmp_path: Path) -> None:
    assert "--time" not in create(write(tmp_path, ["early", "late"] * 30))[0]


@pytest.mark.parametrize("stamps", [STAMPS, STAMPS[::-1]])
def test_an_own_app_gets_the_rows_in_their_order(tmp_path: Path, stamps: list[str]) -> None:
    notes, _, part = create(write(tmp_path, stamps), OWN_APP, time="taken", by="plant")
    assert part == stamps[::2]
    assert ("not ascending" in notes) == (stamps != STAMPS) and "shuffled" not in notes


def test_parts_keep_the_offsets_of_dates_that_they_rewrite(tmp_path: Path) -> None:
    stamps = [f"26/10/2025 02:{minute}:00.5+0{offset}:00" for offset in (2, 1) for minute in range(10, 60)]
    part = create(write(tmp_path, stamps), time="taken", by="plant")[2]
    assert (part[0], part[-1]) == ("2025-10-26 02:10:00.5+02:00", "2025-10-26 02:58:00.5+01:00")


@pytest.mark.parametrize(
    ("options", "cause"),
    [
        ({"label": "taken"}, "--time and --label both refer to"),
        ({"person": "taken"}, "--time and --person both refer to"),
        ({"time": "plant", "label": "load"}, "none of its cells can be read"),
        ({"template": "study"}, "for the sklearn, torch and xgboost templates"),
        ({"template": "torch", "private": True}, "cannot be used with --private, because"),
        ({"partition": None}, "add --partition"),
    ],
)
def test_a_time_that_cannot_work_is_refused(tmp_path: Path, options: dict, cause: str) -> None:
    with pytest.raises(hanse.Error, match=cause):
        hanse.new(tmp_path / "project", **{"partition": write(tmp_path), "time": "taken", **options})
    assert not (tmp_path / "project").exists()


def test_a_private_dataset_refuses_the_time_but_not_the_other_settings(tmp_path: Path) -> None:
    plan = scenario.read(hanse.new(tmp_path / "project", partition=write(tmp_path), time="taken"))
    private.check_settings(plan)
    with pytest.raises(hanse.Error, match="time cannot be used with a private dataset, because each copy"):
        private.check_settings(private.applied(plan))
    others = [f"spec.app.runConfig.{setting}" for setting in ('time=""', "threshold=0.2", "folds=5")]
    private.check_settings(private.applied(scenario.with_settings(plan, others)))
