"""A project's partition is a setting, and `hanse new` says how it has divided a table."""

import collections
from pathlib import Path

import pytest
import typer.testing

from hanse.cli import root
from hanse.common.installed import bundled
from hanse.common.session.errors import SimulationError
from hanse.common.session.reporter import Reporter
from hanse.simulation.local import repartition, scenario

ROWS = [f"{number},{number % 4}" for number in range(400)]
TABLE = "\n".join(["size,kind", *ROWS, ""])


def create(project: Path, *options: str, table: str = TABLE) -> typer.testing.Result:
    source, app = project.with_name("table.csv"), bundled.SIMULATIONS / "starter/app"
    source.write_text(table)
    words = ["new", str(project), "--app", str(app), "--partition", str(source), *options]
    return typer.testing.CliRunner().invoke(root.app, words)


def plan_with(project: Path, *settings: str) -> scenario.Scenario:
    return repartition.with_settings(scenario.read(project), settings, Reporter())


def read_parts(plan: scenario.Scenario) -> dict[str, list[str]]:
    paths = {edge.name: Path(edge.datasets[0].spec.volume.host_path.path) for edge in plan.edges}
    return {name: (path / "data.csv").read_text().split()[1:] for name, path in paths.items()}


def test_a_setting_gives_the_parts_of_a_project_with_these_options(tmp_path: Path) -> None:
    create(tmp_path / "even")
    printed = create(tmp_path / "uneven", "--edges", "5", "--dirichlet", "0.1", "--seed", "7").output
    before = read_parts(plan_with(tmp_path / "even"))

    changed = plan_with(tmp_path / "even", "partition.alpha=0.1", "partition.edges=5", "partition.seed=7")

    parts, expected = read_parts(changed), plan_with(tmp_path / "uneven")
    assert (parts, changed.partition) == (read_parts(expected), expected.partition)
    assert sorted(row for part in parts.values() for row in part) == sorted(ROWS)
    assert [edge.datasets[0].spec.node_config["partition-id"] for edge in changed.edges] == [0, 1, 2, 3, 4]
    assert read_parts(plan_with(tmp_path / "even")) == before
    iid = plan_with(tmp_path / "uneven", "partition.alpha=iid", "partition.edges=3", "partition.seed=0")
    assert read_parts(iid) == before
    ((kind, count),) = collections.Counter(row[-1] for row in parts["edge-1"]).most_common(1)
    assert "classes   by kind" in printed and f"edge-1: {kind} ({count})" in printed


def test_an_edited_source_is_divided_again_and_a_missing_one_is_named(tmp_path: Path) -> None:
    create(tmp_path / "project")
    plan_with(tmp_path / "project", "partition.edges=2")
    (tmp_path / "table.csv").write_text(f"{TABLE}400,0\n")
    assert sum(map(len, read_parts(plan_with(tmp_path / "project", "partition.edges=2")).values())) == 401
    (tmp_path / "table.csv").unlink()
    with pytest.raises(SimulationError, match=r"table\.csv: No such file.*hanse-partition\.toml"):
        plan_with(tmp_path / "project", "partition.edges=2")


@pytest.mark.parametrize(
    ("setting", "words"),
    [("partition.alpha=0,1", "want a number or iid"), ("partition.beta=1", "there are partition.alpha")],
)
def test_a_wrong_setting_is_refused(tmp_path: Path, setting: str, words: str) -> None:
    create(tmp_path / "project")
    with pytest.raises(SimulationError, match=words):
        plan_with(tmp_path / "project", setting)


def test_fewer_edges_name_the_parts_that_are_left_out(tmp_path: Path) -> None:
    create(tmp_path / "project", "--edges", "4")
    plan = scenario.with_edges(scenario.read(tmp_path / "project"), 2)
    assert plan.notes == ("--edges 2 leaves out edge-3, edge-4, with their data",)


@pytest.mark.parametrize(
    ("table", "words"),
    [
        ("\n".join(["label,pixel1,pixel2", *(f"1,{row}" for row in ROWS)]), "--label label"),
        ("\n".join(["size,kind,corner", *(f"{row},0" for row in ROWS)]), "corner has the same value"),
        ("\n".join(f"1.5,{row}" for row in ROWS), "no header"),
        ("\n".join(f"1.5;{row}".replace(",", ";") for row in ROWS), "no header"),
    ],
    ids=["label first", "constant", "no header", "no header, semicolons"],
)
def test_what_cannot_be_meant_is_refused(tmp_path: Path, table: str, words: str) -> None:
    result = create(tmp_path / "project", "--dirichlet", "0.1", table=table)
    assert result.exit_code == 2 and words in " ".join(result.output.split())
    assert not (tmp_path / "project").exists()


def test_a_plausible_last_column_is_the_class(tmp_path: Path) -> None:
    result = create(tmp_path / "project", "--dirichlet", "0.1", table=TABLE.replace("size,", "target,"))
    assert result.exit_code == 0, result.output
    assert "takes kind, unless you add --label target" in " ".join(result.output.split())
