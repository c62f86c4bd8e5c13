"""Two clusters and one machine train together, and get the model of `hanse simulate`.

The machine is in the network of an edge, so it is behind that edge's NAT.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from hanse.simulation.clusters import federation, objects
from hanse.simulation.local import known_members, scenario
from tests.cluster.federation import machine_sites, trainings
from tests.cluster.federation.machine_sites import (
    CLUSTERS,
    HOSPITALS,
    MACHINE,
    NAMESPACE,
    hanse,
    write_example,
)
from tests.cluster.federation.trainings import HUB, Clusters
from tests.fakes import package_index
from tests.process import machines as sites

behind_nat = machine_sites.behind_nat
own_offers = machine_sites.own_offers
site = machine_sites.site

pytestmark = [pytest.mark.cluster, pytest.mark.full]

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


@pytest.mark.promise(
    "Two clusters and a machine give the model of a simulation, also with packages, masks and a kill"
)
@pytest.mark.parametrize(
    "case", ["plain", "packages-proxy", "masks", "packages-masks", "kill", "packages-masks-kill"]
)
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
    clusters.discard("--all", namespace=NAMESPACE)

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
