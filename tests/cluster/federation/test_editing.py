"""A member of a team edits an app, runs one command, and reads what the app prints at real edges."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
import yaml

from tests.cluster.federation import editing, team_setup
from tests.cluster.federation.trainings import HUB, Clusters, hanse

pytestmark = [pytest.mark.cluster, pytest.mark.full]

TEAM, NAME = "editors", "made-up"
RELEASE = {"arrays": ["*"], "maximumArrayBytes": "1000", "replyIntervalSeconds": 0}


def kubeconfig_of_a_member(clusters: Clusters, directory: Path) -> Path:
    path = team_setup.set_up_team(clusters, TEAM, directory)
    config = yaml.safe_load(path.read_text())
    config["contexts"][0]["context"]["namespace"] = TEAM
    path.write_text(yaml.safe_dump(config))
    return path


@pytest.mark.promise("A data scientist adds a print(), runs one command, and reads the line")
def test_a_scientist_adds_a_print_and_reads_the_line(clusters: Clusters, tmp_path: Path) -> None:
    open_edge, filtered_edge = clusters.edges[:2]
    clusters.offer(open_edge, NAME, rules=[{"name": "open", "datasets": [NAME], "appOutput": "Allow"}])
    clusters.offer(filtered_edge, NAME, rules=[{"name": "filtered", "datasets": [NAME], "release": RELEASE}])
    declare = '-p={"spec":{"declare":{"examples":10}}}'
    clusters.kubectl(filtered_edge, "patch", "edgedataset", NAME, "-n", "hanse", "--type=merge", declare)
    project = editing.Project(tmp_path / "project", kubeconfig_of_a_member(clusters, tmp_path), TEAM, NAME)
    project.create(clusters=2)
    clusters.kubectl(HUB, f"--kubeconfig={project.kubeconfig}", "create", "secret", "generic", "mlflow")

    project.edit("print('first try at', context.node_config['name']); raise KeyError('age')")
    failed = project.apply("--logs", code=1)
    assert f"{open_edge}.client | first try at {open_edge}" in failed
    assert f"first try at {filtered_edge}" not in failed

    project.edit("print('second try in round', number); time.sleep(600 * (number == 2))")
    project.apply("--no-watch")
    clusters.until(NAME, lambda status: status.get("round", {}).get("current") == 2, TEAM, every=1)

    project.edit("print('third try at', context.node_config['name'])")
    assert "is Running in round 2" in project.apply("--logs", code=2)
    printed = project.apply("--logs", "--yes")
    assert "its model of round 1 stays" in printed
    assert printed.count(f"{open_edge}.client | third try at {open_edge}") == 2
    assert "aggregator | the ServerApp says hello" in printed
    assert f"{filtered_edge}.client | (its owner's rule has an egress policy" in printed
    assert f"third try at {filtered_edge}" not in printed + project.hanse("logs", NAME)

    assert "second try in round 1" in project.hanse("logs", NAME, "--previous")
    assert "third try" in project.hanse("logs", NAME, "--from", f"{open_edge}.client")
    at_its_edge = hanse("logs", f"{TEAM}/{NAME}", kubeconfig=clusters.lab.kubeconfig(filtered_edge))
    assert f"third try at {filtered_edge}" in at_its_edge
    for edge, has_left in ((open_edge, True), (filtered_edge, False)):
        audit = hanse("audit", "show", "-o", "json", kubeconfig=clusters.lab.kubeconfig(edge))
        assert (json.dumps("output") in audit) is has_left
    project.hanse("trainings", "delete", NAME, "--yes")
