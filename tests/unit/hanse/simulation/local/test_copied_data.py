"""`hanse simulate --edges` says when further edges repeat the rows of others."""

import pathlib

import pytest

from hanse.simulation.local import scenario, shared_folders
from tests.process import federations


@pytest.mark.parametrize(
    ("folders", "has_files", "is_numbered", "is_repeated"),
    [
        pytest.param(("north", "south"), True, True, True, id="parts of a table"),
        pytest.param(("all", "all"), True, False, True, id="one table for all"),
        pytest.param(("all", "all"), True, True, False, id="the app divides one table"),
        pytest.param(("north", "south"), False, True, False, id="the app divides a download"),
    ],
)
def test_rows_that_count_twice_are_named(
    tmp_path: pathlib.Path, folders: tuple[str, str], has_files: bool, is_numbered: bool, is_repeated: bool
) -> None:
    directory = federations.SimulationFiles(federations.honest(2)).write(tmp_path / "scenario")
    for number, (edge, folder) in enumerate(zip(sorted(directory.glob("edges/*")), folders, strict=True)):
        (tmp_path / folder).mkdir(exist_ok=True)
        (tmp_path / folder / ("rows.csv" if has_files else ".gitkeep")).touch()
        node_config = {"partition-id": number, "num-partitions": 2} if is_numbered else {}
        for manifest in edge.glob("*.yaml"):
            manifest.unlink()
        federations.write_yaml(edge / "data.yaml", federations.dataset(tmp_path / folder, node_config))
    two = scenario.read(directory)
    assert shared_folders.find_copied_data(two) == []
    assert bool(shared_folders.find_copied_data(scenario.with_edges(two, 4))) == is_repeated
