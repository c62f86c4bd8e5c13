"""`hanse report --compare` on real clusters, whose owners have different rules."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.cluster.federation import trainings
from tests.cluster.federation.trainings import HUB, NAMESPACE, Clusters
from tests.process.pages import reported_app

pytestmark = [pytest.mark.cluster, pytest.mark.full]

NAME = "worth"


def report(clusters: Clusters, file: Path, *options: str) -> str:
    command = [
        str(Path(sys.executable).with_name("hanse")),
        "report",
        f"{NAMESPACE}/{NAME}",
        "--to",
        str(file),
    ]
    command += ["--kubeconfig", str(clusters.lab.kubeconfig(HUB)), *options]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    print(done.stderr, done.stdout, clusters.kubectl(HUB, "get", "ft", "-n", NAMESPACE, "-o", "wide"))
    assert done.returncode == 0
    return reported_app.words(file).partition("Is federating worth it?")[2].partition(" Result ")[0]


@pytest.mark.promise("An owner's rules decide whether its own model is made and sent to other clusters")
def test_owners_rules_govern_the_comparison(clusters: Clusters, tmp_path: Path) -> None:
    """The first owner allows all, the second releases no array, and the third allows only the training."""
    first, second, third = clusters.edges
    rule = {"name": "trials", "effect": "Allow", "datasets": [NAME]}
    release = {"arrays": [], "metrics": "EachRound", "metricNames": ["error"], "replyIntervalSeconds": 0}
    rules = {first: rule, second: rule | {"release": release}, third: rule | {"trainings": [{"name": NAME}]}}
    for edge, truth in ((first, 5), (second, 7), (third, 9)):
        clusters.offer(edge, NAME, {"mean": 3, "truth": truth, "rows": 10}, rules=[rules[edge]])
    declared = json.dumps({"spec": {"declare": {"examples": 10}}})
    clusters.kubectl(second, "patch", "edgedataset", NAME, "-n", "hanse", "--type=merge", "-p", declared)
    clusters.train(NAME, client_app=reported_app.CLIENT_APP, run_config={"wait-for": 2})
    assert clusters.until(NAME, trainings.over)["phase"] == "Completed"

    assert re.search(r"--compare .*` asks the owners for one", report(clusters, tmp_path / "plain.html"))
    page = report(clusters, tmp_path / "compared.html", "--compare", "--timeout", "6m")

    print(page)
    assert f"2.000 4.000 – {second} alone" in page
    assert f"5.000 7.000 – {third} alone – – – –" in page
    assert f"No model “{third} alone”. Its cluster takes no part. PolicyDenied" in page
    assert f"{third} has no figure for the models “{first} alone”, “{second} alone”. PolicyDenied" in page
    assert f"“{second} alone” could be better without its gate: release.arrays omits" in page
    assert report(clusters, tmp_path / "again.html") == page
    compared = [item for item in clusters.get(HUB, "ft", NAMESPACE) if NAME in item["metadata"]["name"]]
    assert all(trainings.over(item["status"]) for item in compared), "a refused baseline must not wait"

    clusters.discard(NAME, namespace=NAMESPACE)
    trainings.eventually(
        lambda: NAME not in clusters.kubectl(HUB, "get", "ft", "-n", NAMESPACE, "-o", "name"),
        "the end of the comparison's trainings",
    )
