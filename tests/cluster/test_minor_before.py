"""The older of the two minors of Kubernetes: its API server takes the manifests, and a training runs on it.

A scenario brings the lab up, and applies for real what operators and data scientists apply; the lab stays for
a look at it, and goes.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from hanse.simulation.clusters import engine
from hanse.simulation.lab import choose, interface, programs, releases
from hanse.simulation.lab.bare import provider
from tests.cluster import labs, searching
from tests.cluster.conftest import print_step

pytestmark = [pytest.mark.full, pytest.mark.weekly]

_, BEFORE, *_ = releases.KUBERNETES
ROOT = Path(__file__).resolve().parents[2]
HOSPITALS = ROOT / "simulations" / "hospitals"
INSTALLATIONS = {
    interface.HUB: ("hub/setup", "hub/base", "hub/lab", "hub/loadbalancer"),
    "edge": ("edge/setup", "edge/base", "edge/lab"),
}
"""Those without kinds that others bring: Gateway API, cert-manager."""


@pytest.fixture
def alone(
    machine: choose.Machine, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> Iterator[provider.Bare]:
    """The simulation's lab, in a state directory of this test's own; it is down afterwards.

    Not named `lab`: what uses the session's goes after what brings up its own.
    """
    if reason := machine[interface.Provider.BARE]:
        pytest.skip(f"it takes the bare provider: {reason}")
    if lacking := programs.lacking(BEFORE):
        pytest.skip(f"{len(lacking)} programs of Kubernetes {BEFORE} are not in the cache; "
                    "to make them: make test-all")  # fmt: skip
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    lab = provider.Bare(engine.LAB)
    yield lab
    lab.down(print_step)


def rows(hospital: str) -> str:
    """A few rows of a hospital that are no other's."""
    lines = (HOSPITALS / "edges" / hospital / "data" / f"{hospital}.csv").read_text().splitlines()
    return "\n".join(lines[40:44])


def simulate(*arguments: str) -> dict[str, object]:
    """Run the hospitals' scenario with two hospitals, the fewest that its app takes; return its report."""
    argv = (
        *(sys.executable, "-m", "hanse.cli.main", "simulate", str(HOSPITALS)),
        *("--edges", "2", "--set", "spec.clusters.minimum=2", "-o", "json", *arguments),
    )
    done = subprocess.run(argv, capture_output=True, text=True, env=os.environ, check=False)
    assert done.returncode == 0, done.stderr
    return dict(json.loads(done.stdout))


def logged_processes(run: Path) -> set[str]:
    """Return the processes whose logs a run has saved."""
    return {log.stem for log in (run / "logs").glob("*.log") if log.stat().st_size}


@pytest.mark.promise("A training gives the same model on clusters as in a simulation")
def test_a_training_runs_on_the_minor_before(alone: provider.Bare, kubectl: Path, tmp_path: Path) -> None:
    """All clusters have that version, pods are ready, every installation is taken; the model is that of the
    process run, to the bit, and each hospital's rows are on its own cluster and nowhere else.
    """
    on_clusters = simulate(
        "--on", "bare", "--kubernetes", BEFORE, "--keep-lab", "--keep", str(tmp_path / "run")
    )
    assert on_clusters["state"] == "Completed"
    assert isinstance(on_clusters["model"], dict)
    assert Path(on_clusters["model"]["path"]).is_file()
    on_processes = simulate("--keep", str(tmp_path / "processes"))
    assert isinstance(on_processes["model"], dict)
    assert on_clusters["model"]["sha256"] == on_processes["model"]["sha256"]
    assert logged_processes(tmp_path / "run") == logged_processes(tmp_path / "processes")
    lab_status = alone.status()
    assert lab_status is not None
    assert lab_status.ready, lab_status
    assert {cluster_status.version for cluster_status in lab_status.clusters} == {
        f"v{releases.KUBERNETES[BEFORE]}"
    }
    for cluster_status in lab_status.clusters:
        cluster = labs.Cluster(cluster_status.name, cluster_status.kubeconfig, kubectl)
        role = interface.HUB if cluster_status.name == interface.HUB else "edge"
        deployments = cluster.get("deployments", "-A", "-l", "app.kubernetes.io/name=hanse")["items"]
        assert deployments
        for deployment in deployments:
            assert deployment["status"]["readyReplicas"] == deployment["spec"]["replicas"]
        for installation in INSTALLATIONS[role]:
            overlay = str(ROOT / "manifests" / installation)
            cluster.kubectl("apply", "--server-side", "--force-conflicts", "--dry-run=server", "-k", overlay)
    hospitals = [
        cluster_status.name for cluster_status in lab_status.clusters if cluster_status.name != interface.HUB
    ]
    assert len(hospitals) == 2
    needles = {hospital: rows(hospital).encode() for hospital in hospitals}
    for cluster_status in lab_status.clusters:
        cluster = labs.Cluster(cluster_status.name, cluster_status.kubeconfig, kubectl)
        config_maps = json.dumps(cluster.get("configmaps", "-A")).replace("\\n", "\n")
        want = {cluster_status.name} if cluster_status.name in hospitals else set()
        assert {hospital for hospital in hospitals if rows(hospital) in config_maps} == want
        assert searching.found_in(alone.node(cluster_status.name).cluster.directory, needles).keys() == want
