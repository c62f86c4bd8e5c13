"""A simulated client reads the user's own files, so its errors name them."""

import shutil
from pathlib import Path

import pytest

from federation.api import manifests
from federation.api.dataset import EdgeDataset
from hanse.projects.scaffolding.projects import STARTER
from hanse.simulation.local import scenario


@pytest.mark.parametrize(
    ("packed", "named", "want"),
    [
        ("data.csv", "/data.csv", "{site}/data.csv"),
        ("data.csv", "/typo.csv", "{site}/typo.csv"),
        ("data.csv=tables/kiel.csv", "/data.csv", "{site}/tables/kiel.csv"),
        ("tables/kiel.csv", "", "{site}/tables"),
        # A cluster does not have the other files of these directories.
        ("data.csv", "/site.yaml", "$(MOUNT_PATH)/site.yaml"),
        ("data.csv", "", "$(MOUNT_PATH)"),
    ],
)
def test_the_client_gets_the_original_path(tmp_path: Path, packed: str, named: str, want: str) -> None:
    site = shutil.copytree(STARTER, tmp_path / "study") / "edges/north"
    (site / "tables").mkdir()
    (site / "tables/kiel.csv").write_text("area\n")
    for file, old, new in (("kustomization.yaml", "data.csv", packed), ("site.yaml", "/data.csv", named)):
        (site / file).write_text((site / file).read_text().replace(old, new))
    copy_of_north = scenario.with_edges(scenario.read(tmp_path / "study"), 4).edges[3]

    scenario.write_edge(copy_of_north, tmp_path / "agent")

    dataset = manifests.load_directory(tmp_path / "agent")[0]
    assert isinstance(dataset, EdgeDataset)
    assert dataset.spec.node_config["data"] == want.format(site=site)
