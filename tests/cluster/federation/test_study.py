"""A study with masks on three clusters gives the table of a simulation without them."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest

from tests.cluster.federation import patient_tables, projects, trainings
from tests.cluster.federation.trainings import HUB, NAMESPACE, Clusters

pytestmark = [pytest.mark.cluster, pytest.mark.full]


class MaskedStudy(projects.Project):
    def offer(self, clusters: Clusters, edge: str) -> None:
        super().offer(clusters, edge)
        declared = json.dumps({"spec": {"declare": {"examples": 200}}})
        clusters.kubectl(
            edge, "patch", "edgedataset", self.name, "-n", "hanse", "--type=merge", "-p", declared
        )


def test_a_cox_model_under_masks(clusters: Clusters, tmp_path: Path) -> None:
    directory = tmp_path / "trial"
    projects.hanse("new", directory, "--template", "study")
    shutil.rmtree(directory / "edges")
    tables = {edge: patient_tables.patients(seed) for seed, edge in enumerate(clusters.edges)}
    question = {"formula": "Surv(days, died) ~ age + treated", "family": "cox", "group": "treated"}
    plain = projects.Project(directory, tables, run_config=question)
    plain.write()
    plain.simulate()
    shutil.rmtree(directory / "edges")
    masked = MaskedStudy(directory, tables, {"privacy": {"secureAggregation": "Required"}}, question)
    masked.write()

    masked.train(clusters)

    fetched = tmp_path / "fetched"
    trainings.hanse("models", f"{NAMESPACE}/trial", "--to", fetched, kubeconfig=clusters.lab.kubeconfig(HUB))
    assert json.loads((fetched / "card.json").read_text())["protection"]["masks"]
    for name in ("coefficients.csv", "survival.csv"):
        assert (fetched / "files" / name).read_text() == (tmp_path / "trial-run/files" / name).read_text()
