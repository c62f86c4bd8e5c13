"""A data scientist's directory, which runs with `hanse simulate` and with `hanse apply` alike."""

from __future__ import annotations

import dataclasses
import json
import os
import subprocess
import sys
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import yaml

from federation.system import library_settings
from hanse.apps.packages import locking
from tests.cluster import conftest as cluster
from tests.cluster.federation import trainings
from tests.cluster.federation.trainings import HUB, NAMESPACE, Clusters, Manifest
from tests.process import federations

SECONDS = 1800
"""How long a training may take, with gigabytes of packages."""

NODE_CONFIG = {"data": "$(MOUNT_PATH)"}


@dataclasses.dataclass(frozen=True)
class Project:
    """directory: it has the app in `app`, and its name is that of the training and of the dataset.
    tables: the text of `data.csv`, by edge. spec: further fields of the training.
    """

    directory: Path
    tables: Mapping[str, str]
    spec: Mapping[str, Any] = dataclasses.field(default_factory=dict)
    run_config: Mapping[str, Any] = dataclasses.field(default_factory=dict)
    node_config: Mapping[str, str] = dataclasses.field(default_factory=NODE_CONFIG.copy)

    @property
    def name(self) -> str:
        return self.directory.name

    def write(self) -> None:
        """Write the training, and the edges of the simulation."""
        training = {
            "app": {"source": {"path": "app"}, "runConfig": dict(self.run_config)},
            "dataset": self.name,
            "clusters": {"minimum": len(self.tables)},
            "client": {"resources": {"requests": {"cpu": "100m"}, "limits": {"cpu": "1"}}},  # one thread
            **self.spec,
        }
        manifest = self._manifest("FederatedTraining", NAMESPACE, training)
        (self.directory / "training.yaml").write_text(yaml.safe_dump(manifest))
        volume = {"hostPath": {"path": "data"}}
        dataset = {"name": self.name, "volume": volume, "nodeConfig": dict(self.node_config)}
        policy = {"rules": [{"name": "trials", "effect": "Allow", "datasets": [self.name]}]}
        site = [
            self._manifest("EdgeDataset", "hanse", dataset),
            self._manifest("EdgePolicy", "hanse", policy),
        ]
        for edge, table in self.tables.items():
            place = self.directory / "edges" / edge
            (place / "data").mkdir(parents=True)
            (place / "data" / "data.csv").write_text(table)
            (place / "site.yaml").write_text(yaml.safe_dump_all(site))

    def _manifest(self, kind: str, namespace: str, spec: Manifest) -> Manifest:
        metadata = {"name": self.name, "namespace": namespace}
        return {"apiVersion": federations.API, "kind": kind, "metadata": metadata, "spec": spec}

    def simulate(self) -> str:
        """Return the SHA-256 of the simulation's model."""
        run = self.directory.with_name(f"{self.name}-run")
        report = json.loads(hanse("simulate", self.directory, "--keep", run, "-o", "json"))
        return str(report["model"]["sha256"])

    def offer(self, clusters: Clusters, edge: str) -> None:
        clusters.offer(edge, self.name, self.node_config, files={"data.csv": self.tables[edge]})

    def train(self, clusters: Clusters) -> str:
        """Return the SHA-256 of the model that one `hanse apply` leads to."""
        for edge in self.tables:
            self.offer(clusters, edge)
        clusters.discard(self.name, namespace=NAMESPACE)
        hanse("apply", self.directory, "--no-watch", "--yes", "--kubeconfig", clusters.lab.kubeconfig(HUB))
        status = self._follow(clusters)
        assert status.get("phase") == "Completed", f"{json.dumps(status, indent=1)}\n{self._logs(clusters)}"
        return str(status["model"]["sha256"])

    def _follow(self, clusters: Clusters) -> Manifest:
        """Print each change of the status, for who runs pytest with -s, and return the last status."""
        began, shown = time.monotonic(), ""
        while True:
            status, seconds = clusters.status(self.name), time.monotonic() - began
            edges = [trainings.of_cluster(status, edge).get("message") for edge in self.tables]
            if (
                line := f"{status.get('phase')} {edges} {status.get('model', {}).get('sha256', '')}"
            ) != shown:
                cluster.print_step(self.name, f"{seconds:.0f} s after apply: {line}")
                shown = line
            if trainings.over(status) or seconds > SECONDS:
                return status
            time.sleep(1.0)

    def _logs(self, clusters: Clusters) -> str:
        logs = ("logs", "-l", f"hanse.dev/training={self.name}", "--all-containers", "--tail=40")
        places = {HUB: NAMESPACE} | dict.fromkeys(self.tables, "hanse")
        return "\n".join(
            clusters.kubectl(name, *logs, "-n", namespace, check=False) for name, namespace in places.items()
        )


def hanse(*arguments: object) -> str:
    """Run the command with the automatic lock, and with this machine's index and cache."""
    began = time.monotonic()
    variables = {name: value for name, value in os.environ.items() if name != locking.AUTOMATIC}
    variables[library_settings.OPENMP] = "1"  # as in the pods: the order of additions depends on it
    command = [sys.executable, "-m", "hanse.cli.main", *map(str, arguments)]
    done = subprocess.run(command, env=variables, stdout=subprocess.PIPE, text=True, check=False)
    cluster.print_step(f"hanse {arguments[0]}", f"{time.monotonic() - began:.0f} s")
    assert done.returncode == 0, done.stdout
    return done.stdout
