"""A hub and two edges of 0.5.0 become this version and go back, while a training with packages runs."""

from __future__ import annotations

import json
import multiprocessing.pool
import os
import re
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest
import yaml

from federation.system import version as release
from hanse.lab import choose, interface
from hanse.simulation.clusters import federation
from tests.cluster.conftest import CHECKOUT, MINOR, print_step
from tests.cluster.federation import counting, faults, test_deaths, test_packages, test_private
from tests.cluster.federation.trainings import HUB, NAMESPACE, Clusters, eventually, hanse, of_cluster
from tests.fakes import earlier_releases, helm, package_index
from tests.fakes.earlier_releases import ROOT
from tests.process import federations

pytestmark = [pytest.mark.full, pytest.mark.timeout(1800)]

NAME = f"upgrade-{CHECKOUT}"
EDGES = BY_JOIN, BY_TOOL = ("basel", "ghent")
"""The first one uses `hanse join --apply`, the second one the same tool as the hub."""
OLD = "0.5.0"
TRAINING, PRIVATE = "upgraded", test_private.NAME
PACKAGE = "brought"
SHOWS_PACKAGE = f"""
import {PACKAGE}

print("unpacked at", os.stat({PACKAGE}.__file__).st_ctime_ns, flush=True)
"""
BUILD = "from {} import images; print(images.ready({}, print)[0])"


def python(
    source: Path, *arguments: str, with_progress: bool = False, variables: Mapping[str, str] | None = None
) -> str:
    """Run Python with the Hanse of this directory."""
    environment = {**os.environ, **(variables or {}), "PYTHONPATH": str(source)}
    done = subprocess.run(
        [sys.executable, *arguments], cwd=source, env=environment, capture_output=True, text=True
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout + (done.stderr if with_progress else "")


def on_edges(action: Callable[[str], object]) -> None:
    # Unlike an executor, this pool does not wait for its threads when the test's time is over.
    with multiprocessing.pool.ThreadPool(len(EDGES)) as threads:
        list(threads.imap_unordered(action, EDGES))


@pytest.fixture(scope="module")
def old(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return earlier_releases.checkout(earlier_releases.WITH_PLANS, tmp_path_factory.mktemp("old"))


@pytest.fixture
def clusters(machine: choose.Machine, kubectl: Path, old: Path) -> Iterator[Clusters]:
    """Clusters with the images of both versions."""
    lab, plan = choose.lab(NAME), interface.LabSpec(NAME, EDGES, MINOR)
    lab.down(print_step)
    try:
        lab.up(plan, print_step)
        for targets, nodes in ((["coordinator"], [HUB]), (["edge-agent", "client"], EDGES)):
            archives = [
                python(
                    source, "-c", BUILD.format(earlier_releases.images_package(source), targets)
                ).splitlines()[-1]
                for source in (old, ROOT)
            ]
            lab.load(list(map(Path, archives)), nodes)
        yield Clusters(lab, kubectl, EDGES, federation.Federation(lab, print).hub_address)
    finally:
        lab.down(print_step)


class Operators:
    """Runs the commands of the manual with `kubectl` or `helm`."""

    def __init__(self, clusters: Clusters, tool: str, old: Path) -> None:
        self._clusters, self._tool, self._old = clusters, tool, old

    def install_hub(self) -> None:
        self._install(HUB, "--set=door.type=NodePort")
        node_port = json.dumps({"spec": {"ports": [{"port": 443, "nodePort": interface.HUB_NODE_PORT}]}})
        self._clusters.kubectl(HUB, "patch", "service/hanse-door", "-n", "hanse-system", "-p", node_port)
        self._wait_for(HUB, OLD)

    def install_edge(self, edge: str) -> None:
        door = self._clusters.door
        token = json.loads(
            self.hanse(
                self._old, HUB, "token", "create", "--cluster", edge, "--hub", door, "--approve", "-o", "json"
            )
        )
        join = ("join", door, "--token", token["token"], "--ca-hash", token["caHash"], "--name", edge)
        if edge == BY_JOIN:
            self.hanse(self._old, edge, *join, "--registry", federation.REGISTRY, "--apply")
        else:
            invitation = self.hanse(self._old, edge, *join, "--only-invitation")
            namespace = (self._old / "manifests/edge/setup/namespace.yaml").read_text()
            self._clusters.kubectl(
                edge, "apply", "--server-side", "-f-", stdin=f"{namespace}---\n{invitation}"
            )
            self._install(edge)
        self._wait_for(edge, OLD)

    def change(self, cluster: str, version: str) -> None:
        source, (side, namespace) = self._old if version == OLD else ROOT, _place(cluster)
        if cluster == BY_JOIN:
            told = self.hanse(source, cluster, "join", "--apply", with_progress=True)
            assert version == OLD or f"from Hanse {OLD} to {version}" in told
        elif self._tool == "kubectl":
            for part in ("setup", "lab"):
                self._clusters.kubectl(
                    cluster, *earlier_releases.kubectl_upgrade(source / "manifests" / side / part)
                )
        elif version == OLD:
            self._helm(cluster, "rollback", "hanse", "-n", namespace)
        else:
            self._helm(cluster, *earlier_releases.helm_upgrade(source / "charts" / side, namespace))
        self._wait_for(cluster, version)

    def change_edges(self, version: str) -> None:
        on_edges(lambda edge: self.change(edge, version))
        hub = self._clusters.lab.kubeconfig(HUB)
        eventually(
            lambda: hanse("clusters", "list", kubeconfig=hub).count(version) == len(EDGES),
            f"{version} in the list",
        )

    def uninstall(self, cluster: str) -> None:
        self._helm(cluster, "uninstall", "hanse", "-n", _place(cluster)[1])

    def examine(self, cluster: str) -> None:
        """The doctor of this version is the check before an upgrade."""
        if cluster == HUB:  # the changelog's step for namespaces of earlier versions
            listed = self._clusters.kubectl(cluster, "get", "ft", "-A", "-o=jsonpath={..metadata.namespace}")
            for namespace in set(listed.split()):
                self.hanse(ROOT, cluster, "teams", "create", namespace)
        findings = json.loads(self.hanse(ROOT, cluster, "doctor", "--cluster", "-o", "json"))
        results = {finding["name"]: finding["result"] for finding in findings}
        assert {results[name] for name in ("versions", "definitions", "permissions")} == {"ok"}, findings

    def hanse(self, source: Path, cluster: str, *arguments: str, **options: Any) -> str:
        command = ("-m", earlier_releases.command_module(source), *arguments)
        return python(
            source, *command, "--kubeconfig", str(self._clusters.lab.kubeconfig(cluster)), **options
        )

    def _install(self, cluster: str, *values: str) -> None:
        side, namespace = _place(cluster)
        manifests = self._old / "manifests" / side
        if self._tool == "kubectl":
            for part in ("setup", "lab"):
                self._clusters.kubectl(cluster, "apply", "--server-side", "-k", str(manifests / part))
        else:
            self._clusters.kubectl(
                cluster, "apply", "--server-side", "-f", str(manifests / "setup/namespace.yaml")
            )
            chart = str(self._old / "charts" / side)
            self._helm(
                cluster,
                "install",
                "hanse",
                chart,
                "-n",
                namespace,
                f"--set=registry={federation.REGISTRY}",
                *values,
            )

    def _wait_for(self, cluster: str, version: str) -> None:
        program = "coordinator" if cluster == HUB else "agent"
        self._clusters.kubectl(
            cluster, "rollout", "status", f"deployment/hanse-{program}", "-n", _place(cluster)[1]
        )
        selector = f"{program},hanse.dev/leader=true" if cluster == HUB else program
        eventually(
            lambda: self._versions(cluster, selector) == {version}, f"{program} {version} on {cluster}"
        )
        print_step(cluster, f"runs {version}")

    def _versions(self, cluster: str, component: str) -> set[str]:
        selectors = (
            f"--selector=app.kubernetes.io/component={component}",
            "--field-selector=status.phase=Running",
        )
        pods = self._clusters.get(cluster, "pods", _place(cluster)[1], *selectors)
        return {
            container["image"].rpartition(":")[2] for pod in pods for container in pod["spec"]["containers"]
        }

    def _helm(self, cluster: str, *arguments: str) -> None:
        helm.run(*arguments, kubeconfig=self._clusters.lab.kubeconfig(cluster))


def _place(cluster: str) -> tuple[str, str]:
    return ("hub", "hanse-system") if cluster == HUB else ("edge", "hanse")


def write_project(directory: Path) -> None:
    """Write the training of `test_deaths.train`, with an app that needs a package."""
    package = directory / "app" / "tiny"
    package.mkdir(parents=True)
    (package / "__init__.py").touch()
    (package / "server_app.py").write_text(f"{federations.SERVER_APP}\nimport {PACKAGE}\n")
    (package / "client_app.py").write_text(counting.CLIENT_APP + SHOWS_PACKAGE)
    project = federations.PYPROJECT.replace('"flwr>=1.22", "numpy>=1.26"', f'"{PACKAGE}"')
    (package.parent / "pyproject.toml").write_text(project)
    run_config = {"rounds": test_deaths.ROUNDS, "fraction-evaluate": 0.0}
    spec = {
        "app": {"source": {"path": "app"}, "runConfig": run_config},
        "dataset": TRAINING,
        "clusters": {"minimum": len(EDGES)},
        "round": {"deadlineSeconds": 1200},
    }
    training = test_packages.resource("FederatedTraining", TRAINING, spec)
    (directory / "training.yaml").write_text(yaml.safe_dump(training))


def unpacked_at(client: counting.Victim) -> str:
    return eventually(lambda: re.findall(r"unpacked at (\d+)", client.log()), "the client's package")[0]


def spend_budget(clusters: Clusters, spent: str) -> None:
    """Run a private training with epsilon 3, and wait until the data set shows this total."""
    test_private.train(clusters, PRIVATE)
    assert clusters.ended(PRIVATE)["phase"] == "Completed"
    table = ("get", "edgedatasets", PRIVATE, "-n", "hanse")
    eventually(
        lambda: clusters.kubectl(BY_JOIN, *table).split()[-2] == spent,
        lambda: clusters.kubectl(BY_JOIN, *table),
    )


def uninstall_beside_a_client(clusters: Clusters, operators: Operators) -> None:
    """`helm uninstall` of this version ends the edge's client."""
    operators.change(HUB, release.VERSION)
    operators.change(BY_TOOL, release.VERSION)
    clusters.offer(BY_TOOL, "left", {"held-1": True})
    clusters.train("left", rounds=1, client_app=counting.CLIENT_APP, clusters={"minimum": 1})
    client = counting.Victim(clusters, BY_TOOL, "left")
    eventually(lambda: "works on round 1" in client.log(), lambda: str(clusters.status("left")))

    operators.uninstall(BY_TOOL)

    eventually(lambda: not client.pod(), "the end of the client")


@pytest.mark.promise("A training continues while its hub and edges are upgraded and rolled back")
@pytest.mark.parametrize("tool", ["kubectl", "helm"])
def test_a_training_continues_through_an_upgrade_and_a_rollback(
    clusters: Clusters, old: Path, tool: str, tmp_path: Path
) -> None:
    """The earlier release writes lock, caches, approval and budget, and this one uses them."""
    operators, injector = Operators(clusters, tool, old), faults.Injector(clusters, TRAINING)
    client, project = injector.client, tmp_path / "project"
    operators.install_hub()
    on_edges(operators.install_edge)
    test_deaths.train(clusters, "undisturbed", EDGES)
    write_project(project)
    held = {f"held-{test_deaths.FIRST + number}": True for number in range(3)}
    clusters.offer(
        BY_JOIN, TRAINING, held, rules=[{"name": "asks", "datasets": [TRAINING], "approval": "Manual"}]
    )
    clusters.offer(BY_TOOL, TRAINING)
    with package_index.running() as index:
        index.add(PACKAGE)
        variables = index.variables(tmp_path / "cache")
        apply = ("apply", str(project), "--no-watch", "--yes")
        operators.hanse(old, HUB, *apply, variables=variables)
    lock = (project / "app" / "pylock.toml").read_bytes()
    clusters.until(TRAINING, lambda status: of_cluster(status, BY_JOIN).get("reason") == "ApprovalNeeded")
    eventually(lambda: TRAINING in operators.hanse(old, BY_JOIN, "approve"), "the request")
    operators.hanse(old, BY_JOIN, "approve", f"{NAMESPACE}/{TRAINING}", "--yes")
    reference = test_deaths.outcome(clusters.ended("undisturbed"), EDGES)
    test_private.declare(clusters, PRIVATE, test_private.TABLE)
    spend_budget(clusters, "3")
    if tool == "kubectl":
        operators.examine(HUB)
        operators.examine(BY_JOIN)

    def change_to(version: str, round_number: int) -> None:
        test_deaths.works_on(client, round_number, "the round before")
        operators.change(HUB, version)
        operators.change_edges(version)
        test_deaths.works_on(client, round_number, f"the change to {version}")
        clusters.release(TRAINING, [BY_JOIN])

    first_unpacking = unpacked_at(client)
    change_to(release.VERSION, test_deaths.FIRST)

    test_deaths.works_on(client, test_deaths.FIRST + 1, "the upgrade")
    injector.aggregator_pod()
    injector.client_pod()
    test_deaths.works_on(client, test_deaths.FIRST + 1, "the loss of its pod")
    assert unpacked_at(client) == first_unpacking, "the edge's cache is still in use"
    spend_budget(clusters, "4.47")
    # The index is gone, so the wheel can come only from a cache.
    operators.hanse(ROOT, HUB, *apply, variables=variables)
    assert (project / "app" / "pylock.toml").read_bytes() == lock
    clusters.release(TRAINING, [BY_JOIN])

    change_to(OLD, test_deaths.FIRST + 2)
    assert test_deaths.outcome(clusters.ended(TRAINING), EDGES) == reference
    if tool == "helm":
        uninstall_beside_a_client(clusters, operators)
    for edge in EDGES:
        (claim,) = clusters.get(edge, "pvc", "hanse", "--field-selector=metadata.name=hanse-gate")
        assert "deletionTimestamp" not in claim["metadata"], "the audit log stays"
