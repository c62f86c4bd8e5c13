"""The lab that all cluster tests of a session share: a hub and two edges.

`HANSE_TEST_LAB=NAME` uses a running lab and keeps it, which saves half a minute. If a lab cannot run, these
tests are skipped with a reason; in CI they fail. If both providers work, the tests use the bare one, because
some of them inspect its nodes.
"""

from __future__ import annotations

import hashlib
import itertools
import os
import sys
import time
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest

from federation.kube import client
from federation.runtime import jobs
from hanse.simulation.lab import choose, interface, programs
from hanse.simulation.lab.bare import busybox
from tests.cluster import labs, places
from tests.fakes import controlplane, release_files

EDGES = 2
MINOR = os.environ.get(controlplane.MINOR_VARIABLE) or programs.quickest_minor()
"""The minor version of Kubernetes of all labs, unless a test is about another one."""
CHECKOUT = hashlib.sha256(bytes(Path(__file__).resolve())).hexdigest()[:6]
"""Ends the name of each lab. Two checkouts may test at once, and what a killed run left is found again."""
TIMEOUT_SECONDS = 3600
"""Any test may be the first that needs a program or an image, and building those can take half an hour."""
_places = itertools.count(1)


def print_step(subject: str, step: str) -> None:
    """Progress of bringing a lab up, for who runs pytest with -s."""
    print(f"  {time.strftime('%X')} {subject}: {step}", file=sys.stderr, flush=True)


def pytest_collection_modifyitems(items: list[pytest.Function]) -> None:
    """Mark all tests in this directory as cluster tests, and give each at least TIMEOUT_SECONDS.

    Tests that create their own clusters run first, before the shared lab exists.
    """
    ours = [item for item in items if item.path.is_relative_to(Path(__file__).parent)]
    for item in ours:
        item.add_marker("cluster")
        own_limits = [mark.args[0] for mark in item.iter_markers("timeout")]
        item.add_marker(pytest.mark.timeout(max([TIMEOUT_SECONDS, *own_limits])), append=False)
        if _uses_a_shared_lab(item):
            item.add_marker("shared_lab")
    first = iter(sorted(ours, key=_uses_a_shared_lab))
    items[:] = [next(first) if item in ours else item for item in items]


def _uses_a_shared_lab(item: pytest.Function) -> bool:
    """A file that defines the fixture `clusters` has its own lab."""
    has_federation = "clusters" in item.fixturenames and not hasattr(item.module, "clusters")
    return has_federation or "lab" in item.fixturenames


@pytest.fixture(scope="session")
def machine() -> choose.Machine:
    """This machine, where a lab can run on it."""
    host = choose.inspect_machine()
    try:
        choose.provider(host, None)
    except interface.LabError as error:
        pytest.skip(str(error))
    return host


@pytest.fixture(scope="session")
def kubectl(machine: choose.Machine) -> Path:
    return programs.ensure(MINOR, lambda line: print_step("programs", line)).path("kubectl")


@pytest.fixture(scope="session")
def dist(tmp_path_factory: pytest.TempPathFactory) -> release_files.Files:
    return release_files.find() or release_files.build(tmp_path_factory.mktemp("dist"))


@pytest.fixture(scope="session")
def small_image(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """An archive with the image `labs.IMAGE`: a shell and a few tools."""
    path = tmp_path_factory.mktemp("image") / "busybox.tar"
    path.write_bytes(busybox.small_image(busybox.read(lambda line: print_step("busybox", line)), labs.IMAGE))
    return path


@pytest.fixture(scope="session")
def lab(machine: choose.Machine, kubectl: Path, small_image: Path) -> Iterator[labs.TestLab]:
    """A hub and two edges, ready, with the small image on every node."""
    existing_name = os.environ.get("HANSE_TEST_LAB")
    name = existing_name or f"test-{CHECKOUT}"
    bare = existing_name is None and not machine[interface.Provider.BARE]
    chosen = choose.lab(name, requested=interface.Provider.BARE if bare else None)
    if existing_name is None:
        chosen.down(print_step)
        chosen.up(interface.LabSpec(name, interface.numbered(EDGES), MINOR), print_step)
    try:
        lab_status = chosen.status()
        assert lab_status is not None, f"HANSE_TEST_LAB names no lab: {name}"
        assert lab_status.ready, lab_status
        clusters = [
            labs.Cluster(cluster.name, cluster.kubeconfig, kubectl) for cluster in lab_status.clusters
        ]
        chosen.load([small_image], [cluster.name for cluster in clusters])
        yield labs.TestLab(chosen, clusters[0], clusters[1:])
    finally:
        if existing_name is None:
            chosen.down(print_step)


@pytest.fixture
def restarts_in_place() -> None:
    if MINOR == "1.34":
        pytest.skip("restarts in place need Kubernetes 1.35 or newer, which make test-all has")


@pytest.fixture
async def place(lab: labs.TestLab) -> AsyncIterator[places.Place]:
    """A namespace of the hub that admits only restricted pods, and a runtime of Jobs in it."""
    name = lab.hub.namespace(f"jobs-{next(_places)}")
    async with await client.Client.connect(lab.hub.kubeconfig) as api:
        restricted = {"labels": {"pod-security.kubernetes.io/enforce": "restricted"}}
        await api.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, **restricted}})
        runtime = jobs.Jobs(api, [name], owner=places.OWNER)
        yield places.Place(lab.hub, api, name, runtime)
        await runtime.close(0)
        await api.delete("Namespace", name)
