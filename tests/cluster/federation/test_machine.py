"""Two clusters and one machine train together, and get the model of `hanse simulate`.

The machine is in the network of an edge, so it is behind that edge's NAT.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path

import pytest
import yaml

from hanse.lab.bare import provider, system
from hanse.simulation.clusters import federation, objects
from hanse.simulation.local import known_members, scenario
from tests.cluster.federation import trainings
from tests.cluster.federation.trainings import HUB, Clusters
from tests.fakes import package_index
from tests.process import machines as sites
from tests.process import masked

pytestmark = [pytest.mark.cluster, pytest.mark.full]

HOSPITALS = Path(__file__).parents[3] / "simulations" / "hospitals"
CLUSTERS, MACHINE, NAMESPACE = ("budapest", "cleveland"), "zurich", "cardiology"

HELD = '''
"""The hospitals' client. Where the node config has `hold`, it waits in that round for the test."""

import pathlib
import time

from flwr.clientapp import ClientApp

from heart.client_app import app as hospitals

app = ClientApp()


@app.train()
def train(message, context):
    if message.content["config"]["server-round"] == context.node_config.get("hold"):
        (pathlib.Path.home() / "seen.json").touch()
        while not (pathlib.Path.home() / "go").exists():
            time.sleep(0.05)
    return hospitals(message, context)


@app.evaluate()
def evaluate(message, context):
    return hospitals(message, context)
'''

PROXY = """
import asyncio, sys
from tests.fakes import http_proxy

async def main():
    proxy = http_proxy.Proxy(sys.argv[1])
    async with proxy.serving():
        print(proxy.url(), flush=True)
        await asyncio.to_thread(sys.stdin.read)
        print(*proxy.asked, flush=True)

asyncio.run(main())
"""


@pytest.fixture(scope="module", autouse=True)
def own_offers(clusters: Clusters) -> Iterator[None]:
    """Other files offer the hospitals' data too, at more edges and without masks."""
    clusters.withdraw_offers()
    yield
    clusters.kubectl(HUB, "delete", "ft", "--all", "-n", NAMESPACE)
    clusters.withdraw_offers()


@pytest.fixture(scope="module")
def behind_nat(bare: provider.Bare) -> tuple[str, ...]:
    return "nsenter", f"--net={system.NETNS / bare.node(CLUSTERS[0]).cluster.netns}"


@pytest.fixture(scope="module")
def site(
    clusters: Clusters, behind_nat: tuple[str, ...], tmp_path_factory: pytest.TempPathFactory
) -> Iterator[sites.Site]:
    options = ("--machine", "--cluster", MACHINE, "--approve", "--hub", clusters.door)
    line = trainings.hanse("token", "create", *options, kubeconfig=clusters.lab.kubeconfig(HUB))
    *command, word = shlex.split(line)
    assert command == ["sudo", "hanse", "join", "--machine"]
    joined = sites.Site(tmp_path_factory.mktemp("m") / "m", behind_nat)
    try:
        joined.join(word)
        yield joined
        assert joined.document("leave")["hubTold"] is True
    finally:
        joined.end()
        clusters.kubectl(HUB, "delete", "edgecluster", MACHINE, "--ignore-not-found")


@contextlib.contextmanager
def through_a_proxy(clusters: Clusters, site: sites.Site, behind_nat: tuple[str, ...]) -> Iterator[None]:
    command = [*behind_nat, sys.executable, "-c", PROXY, clusters.door]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(command, cwd=HOSPITALS.parents[1], text=True, **pipes) as proxy:
        site.end()
        site.join("--proxy", proxy.stdout.readline().strip())
        yield
        site.end()
        asked = proxy.communicate()[0].split()
    assert set(asked) == {clusters.door} and len(asked) >= 3, "agent, packages and gate connect through it"
    settings = site.directory / "config.json"
    settings.write_text(json.dumps(json.loads(settings.read_text()) | {"proxy": ""}))
    site.join()


def write_example(place: Path, name: str, *, has_packages: bool, has_masks: bool) -> Path:
    example = shutil.copytree(
        HOSPITALS, place / name, ignore=shutil.ignore_patterns("long-beach", "clusters.yaml", "packed")
    )
    project, training = example / "app" / "pyproject.toml", example / "training.yaml"
    (example / "app" / "heart" / "held.py").write_text(HELD + ("import brought\n" if has_packages else ""))
    text = project.read_text().replace("heart.client_app:app", "heart.held:app")
    project.write_text(
        re.sub(r"(?m)^dependencies = .*", 'dependencies = ["brought"]', text) if has_packages else text
    )
    manifest = yaml.safe_load(training.read_text())
    manifest["metadata"]["name"] = name
    manifest["spec"]["app"]["runConfig"]["num-server-rounds"] = 5
    manifest["spec"]["round"]["deadlineSeconds"] = 900
    if has_masks:
        manifest["spec"]["privacy"] = masked.PRIVACY
        for file in example.glob("edges/*/policy.yaml"):
            policy = yaml.safe_load(file.read_text())
            policy["spec"]["rules"][0]["privacy"] = masked.RULE["privacy"]
            file.write_text(yaml.safe_dump(policy))
    training.write_text(yaml.safe_dump(manifest))
    return example


def hanse(variables: Mapping[str, str], *words: object) -> str:
    command = [sys.executable, "-m", "hanse.cli.main", *map(str, words)]
    done = subprocess.run(command, env={**os.environ, **variables}, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.promise(
    "Two clusters and a machine give the model of a simulation, also with packages, masks and a kill"
)
@pytest.mark.parametrize(
    "case", ["plain", "packages-proxy", "masks", "packages-masks", "kill", "packages-masks-kill"]
)
@pytest.mark.release("packages-masks-kill")
def test_the_model_is_that_of_the_simulation(
    clusters: Clusters, site: sites.Site, behind_nat: tuple[str, ...], tmp_path: Path, case: str
) -> None:
    example = write_example(tmp_path, case, has_packages="packages" in case, has_masks="masks" in case)
    edges = scenario.read(example).edges
    for edge in edges[:-1]:
        clusters.apply(edge.name, *objects.edge(edge))
    keys = {edge: asyncio.run(federation.Federation(clusters.lab, print).gate_key(edge)) for edge in CLUSTERS}
    keys[MACHINE] = site.hanse("gate", "key").strip()
    *on_clusters, on_machine = (objects.edge(known_members.with_keys(edge, keys)) for edge in edges)
    for name, manifests in zip(CLUSTERS, on_clusters, strict=True):
        clusters.apply(name, *manifests)
    for manifest in on_machine:
        if manifest["kind"] == "EdgeDataset" and "kill" in case:
            manifest["spec"]["nodeConfig"]["hold"] = 3
    site.declare("all", {"apiVersion": "v1", "kind": "List", "items": on_machine})
    clusters.apply(HUB, {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}})
    clusters.kubectl(HUB, "delete", "ft", "--all", "-n", NAMESPACE)

    with contextlib.ExitStack() as stack:
        index = stack.enter_context(package_index.running())
        index.add("brought")
        variables = index.variables(tmp_path / "cache") if "packages" in case else {}
        if "proxy" in case:
            stack.enter_context(through_a_proxy(clusters, site, behind_nat))
        hanse(
            variables, "apply", example, "--no-watch", "--yes", "--kubeconfig", clusters.lab.kubeconfig(HUB)
        )
        if "kill" in case:
            (state,) = site.held()
            site.end(signal.SIGKILL)
            site.until(lambda: not site.sandboxes())
            (state / "go").touch()
            site.join()
        status = clusters.ended(case, NAMESPACE)
        simulated = json.loads(
            hanse(variables, "simulate", example, "--keep", tmp_path / "kept", "-o", "json")
        )

    assert status["phase"] == "Completed", (status, site.diagnostics())
    assert trainings.participants(status) == dict.fromkeys((*CLUSTERS, MACHINE), "Completed")
    assert status["model"]["sha256"] == simulated["model"]["sha256"]
    if "packages" in case:
        assert list(site.at.packages.glob("environments/*/python/lib/*/site-packages/brought"))
