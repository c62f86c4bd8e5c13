"""A project goes from its simulation to real clusters and its report, and no owner edits a rule."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.cluster.federation import trainings
from tests.cluster.federation.trainings import HUB, NAMESPACE, Clusters
from tests.fakes import handouts

pytestmark = [pytest.mark.cluster, pytest.mark.full]

NAME = "scans"
TITLE = f"{NAMESPACE}/{NAME}"


@pytest.mark.promise("One approval covers a handed-out training and the comparisons that give its verdicts")
def test_a_project_with_keep_reaches_its_report_with_verdicts(clusters: Clusters, tmp_path: Path) -> None:
    def type_at(cluster: str, *words: object, status: int = 0) -> str:
        variables = os.environ | {"KUBECONFIG": str(clusters.lab.kubeconfig(cluster))}
        command = [sys.executable, "-m", "hanse.cli.main", *map(str, words)]
        done = subprocess.run(
            command, cwd=tmp_path, env=variables, capture_output=True, text=True, check=False
        )
        print(cluster, *words, "\n", done.stderr, done.stdout)
        assert done.returncode == status
        return " ".join((done.stderr + done.stdout).split())

    def list_trainings() -> dict[str, str]:
        items = clusters.get(HUB, "ft", NAMESPACE)
        return {
            item["metadata"]["name"]: item["status"]["phase"]
            for item in items
            if NAME in item["metadata"]["name"]
        }

    gaining, unchanged, losing = clusters.edges
    project = handouts.write_scans(tmp_path, clusters.edges, NAMESPACE)
    type_at(HUB, "simulate", project, "--pool")
    type_at(HUB, "handout", project, "--compare", "--purpose", "Segmentation")
    for edge in clusters.edges:
        options = ("--from", project / f"handout/owners/{edge}.yaml", "--examples", 20)
        type_at(edge, "datasets", "offer", NAME, project / "edges" / edge / "data", *options)

    type_at(HUB, "apply", project / "handout", "--no-watch")
    for edge in clusters.edges:
        trainings.eventually(lambda edge=edge: TITLE in type_at(edge, "approve"), f"request at {edge}")
        assert "Other sites receive this site's model" in type_at(edge, "approve", TITLE, "--yes")
    status = clusters.until(NAME, trainings.over)
    assert (status["phase"], status["model"]["round"]) == ("Completed", 1)
    assert not trainings.condition(status, "RuleWarning")

    summary = type_at(HUB, "report", TITLE, "--compare", "--timeout", "10m")
    assert (
        f"1 of 3 clusters gains ({gaining}), 1 loses ({losing}) and "
        f"1 shows no clear difference ({unchanged})."
    ) in summary

    refusal = type_at(HUB, "datasets", "compare", NAME, "-n", NAMESPACE, "--bins", "size=9,11", status=1)
    assert "too few owners allow it" in refusal
    trainings.eventually(
        lambda: f"compare-{NAME}" not in list_trainings(), "the end of the refused comparison"
    )
    compared = type_at(HUB, "datasets", "compare", NAME, "-n", NAMESPACE)
    assert all(re.search(rf"{edge} 50\b", compared) for edge in clusters.edges)
    assert set(list_trainings().values()) == {"Completed"}
