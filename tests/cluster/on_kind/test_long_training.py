"""One training of two clusters and a machine begins on the version before, and meets one event in each round.

The first edge's client waits in each of these rounds until the event is over. The model has 4 MB. Each
update depends on its edge's data, and on the client's state: the number of calls, and the update before. So a
missing edge, a repeated call or a lost state changes the model.
"""

from __future__ import annotations

import dataclasses
import hashlib
import json
import re
import shutil
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path

import pytest

from hanse.simulation.lab import interface
from hanse.simulation.lab.together import together
from tests.cluster import engine
from tests.cluster.conftest import print_step
from tests.cluster.federation import counting, faults, private_tables, projects, trainings
from tests.cluster.federation.trainings import HUB, NAMESPACE, Clusters, condition, eventually, of_cluster
from tests.cluster.on_kind import wiping
from tests.cluster.on_kind.administrators import BY_CHART, BY_JOIN, Administrators, Release
from tests.fakes import earlier_releases, guests, helm, package_index, release_files, resources
from tests.process import federations
from tests.process.agent import service_guests

pytestmark = pytest.mark.full

place = service_guests.place

MACHINE = "budapest"
TABLES = {BY_JOIN: "0.3", BY_CHART: "5.7", MACHINE: "110.9"}
NODE_CONFIG = {"offset": "$(MOUNT_PATH)/data.csv"}
NAME = "long"
TRAINING = f"{NAMESPACE}/{NAME}"
FIRST_EVENT_ROUND = 2
PACKAGE = "brought"
MODEL_BYTES = 4_000_000
"""Arrays of this size travel in several chunks, and the journal keeps them in files."""
SERVER_APP = federations.SERVER_APP.replace(
    "np.zeros((4, 3), np.float32)", f"np.random.RandomState(0).rand({MODEL_BYTES // 4}).astype(np.float32)"
)
WITH_MOMENTUM = """
def average_with_last_update(message, context, call_next):
    reply = call_next(message, context)
    arrays = reply.content["arrays"]
    for name, last in context.state.get("last-update", {}).items():
        arrays[name] = Array((arrays[name].numpy() + last.numpy()) / np.float32(2))
    context.state["last-update"] = ArrayRecord(dict(arrays))
    return reply


@app.train(mods=[average_with_last_update])"""
CLIENT_APP = counting.CLIENT_APP.replace("@app.train()", WITH_MOMENTUM)
SHOWS_PACKAGE = f"""
import {PACKAGE}

print("unpacked at", os.stat({PACKAGE}.__file__).st_ctime_ns, flush=True)
"""


@dataclasses.dataclass(frozen=True)
class Federation:
    """index_variables: they name the index from which the app's package came."""

    administrators: Administrators
    guest: guests.Guest
    project: projects.Project
    index_variables: Mapping[str, str]

    @property
    def clusters(self) -> Clusters:
        return self.administrators.clusters

    @property
    def injector(self) -> faults.Injector:
        return faults.Injector(self.clusters, NAME)

    def hanse(self, cluster: str, *arguments: object) -> str:
        return self.administrators.hanse(self.administrators.new, cluster, *arguments)

    def apply_project(self, release: Release) -> None:
        apply = ("apply", self.project.directory, "--no-watch", "--yes")
        self.administrators.hanse(release, HUB, *apply, variables=self.index_variables)

    def until_held(self, number: int) -> None:
        """Wait until the first client works on this round, with the state of the rounds before."""

        def is_held(status: trainings.Manifest) -> bool:
            assert not trainings.over(status), status
            client = self.injector.client
            # A deleted pod keeps its log until its Job has noticed the deletion.
            return bool(client.uid()) and f"works on round {number} after {number - 1} calls" in client.log()

        self.clusters.until(NAME, is_held, every=2)

    def until_connected(self) -> None:
        self.clusters.until(
            NAME, lambda status: of_cluster(status, BY_JOIN).get("state") == "Training", every=2
        )

    def read_unpacking_time(self) -> str:
        return re.findall(r"unpacked at (\d+)", self.injector.client.log())[0]


def write_project(directory: Path) -> projects.Project:
    package = directory / "app" / "tiny"
    package.mkdir(parents=True)
    (package / "__init__.py").touch()
    (package / "server_app.py").write_text(f"{SERVER_APP}\nimport {PACKAGE}\n")
    (package / "client_app.py").write_text(CLIENT_APP + SHOWS_PACKAGE)
    pyproject = federations.PYPROJECT.replace('"flwr>=1.22", "numpy>=1.26"', f'"{PACKAGE}"')
    (package.parent / "pyproject.toml").write_text(pyproject)
    run_config = {"rounds": FIRST_EVENT_ROUND + len(EVENTS), "fraction-evaluate": 0.0}
    spec = {"client": {}, "round": {"deadlineSeconds": 3600}}
    project = projects.Project(directory, TABLES, spec, run_config, NODE_CONFIG)
    project.write()
    return project


def begin_on_the_version_before(federation: Federation) -> None:
    """That version writes the lock, the caches, two approvals and a budget."""
    administrators, clusters, guest = federation.administrators, federation.clusters, federation.guest
    old = administrators.old
    administrators.install_old()
    held_rounds = {f"held-{FIRST_EVENT_ROUND + index}": True for index in range(len(EVENTS))}
    rule = {"name": "asks", "datasets": [NAME], "approval": "Manual"}
    clusters.offer(
        BY_JOIN, NAME, NODE_CONFIG | held_rounds, files={"data.csv": TABLES[BY_JOIN]}, rules=[rule]
    )
    federation.project.offer(clusters, BY_CHART)
    private_tables.declare(clusters, private_tables.NAME, private_tables.TABLE)
    private_tables.train(clusters, private_tables.NAME)

    shutil.copy(old.files.site_archive, guest.path("/srv/site.run"))
    shutil.copytree(federation.project.directory / "edges" / MACHINE / "data", guest.path("/srv/data"))
    guest.run(f"sudo sh /srv/site.run {administrators.invite(MACHINE, '--machine').split()[-1]}")
    guest.run(f"sudo hanse datasets offer {NAME} /srv/data --node-config 'offset={NODE_CONFIG['offset']}'")

    federation.apply_project(old)
    clusters.until(NAME, lambda status: of_cluster(status, BY_JOIN).get("reason") == "ApprovalNeeded")
    eventually(lambda: TRAINING in administrators.hanse(old, BY_JOIN, "approve"), "the request")
    administrators.hanse(old, BY_JOIN, "approve", TRAINING, "--yes")
    eventually(lambda: list(guest.path("/var/lib/hanse/reviews").glob("*.fab")), "the machine's review")
    guest.run(f"sudo hanse approve {TRAINING} --yes")
    until_spent(clusters, "3")


def until_spent(clusters: Clusters, epsilon: str) -> None:
    """Wait until the private training has ended, and its dataset shows this total."""

    def read_row() -> str:
        return clusters.kubectl(BY_JOIN, "get", "edgedatasets", private_tables.NAME, "-n", "hanse")

    status = clusters.ended(private_tables.NAME)
    assert status["phase"] == "Completed", status
    eventually(lambda: read_row().split()[-2] == epsilon, read_row)


def upgrade_the_hub_first(federation: Federation) -> None:
    administrators = federation.administrators
    together(administrators.examine, (HUB, BY_JOIN))
    federation.hanse(HUB, "install")
    administrators.wait_for(HUB, administrators.new)
    administrators.change_edges(administrators.new)


def lose_aggregator_and_client(federation: Federation) -> None:
    federation.injector.aggregator_pod()
    federation.injector.client_pod()


def roll_back(federation: Federation) -> None:
    administrators = federation.administrators
    administrators.apply_hub_manifest(administrators.old)
    administrators.change_edges(administrators.old)


def upgrade_the_edges_first(federation: Federation) -> None:
    administrators, guest = federation.administrators, federation.guest
    shutil.copy(administrators.new.files.site_archive, guest.path("/srv/site.run"))
    guest.run("sudo sh /srv/site.run")
    administrators.wait_until_listed(MACHINE, administrators.new)
    administrators.change_edges(administrators.new)
    administrators.apply_hub_manifest(administrators.new)


def use_the_earlier_lock_and_budget(federation: Federation) -> None:
    """The index is gone, so the wheel can come only from a cache."""
    private_tables.train(federation.clusters, private_tables.NAME)
    lock = federation.project.directory / "app" / "pylock.toml"
    before = lock.read_bytes()
    federation.apply_project(federation.administrators.new)
    assert lock.read_bytes() == before
    until_spent(federation.clusters, "4.47")


def kill_aggregator_agent_and_coordinator(federation: Federation) -> None:
    federation.injector.other_processes()


def kill_the_client(federation: Federation) -> None:
    client = federation.injector.client
    before = client.pod()["status"]["containerStatuses"][0]["containerID"]
    client.kill()

    def has_restarted() -> bool:
        containers = client.pod().get("status", {}).get("containerStatuses", [])
        return any(container.get("containerID", before) != before for container in containers)

    eventually(has_restarted, "the next client")


def lose_aggregator_agent_and_coordinator(federation: Federation) -> None:
    federation.injector.other_pods()


def lose_a_link(federation: Federation) -> None:
    clusters = federation.clusters
    federation.until_connected()
    clusters.lab.cut(BY_JOIN)
    try:
        clusters.until(NAME, lambda status: of_cluster(status, BY_JOIN).get("reason") == "LinkLost", every=2)
    finally:
        clusters.lab.restore(BY_JOIN)
    federation.until_connected()


def rotate_the_ca(federation: Federation) -> None:
    def read_trusted() -> list[str]:
        return json.loads(federation.hanse(HUB, "ca", "status", "-o", "json"))["trusted"]

    (old_hash,) = read_trusted()
    federation.hanse(HUB, "ca", "rotate")
    eventually(lambda: old_hash not in read_trusted(), lambda: federation.hanse(HUB, "ca", "status"))


def recover_from_an_export(federation: Federation) -> None:
    """The steps of docs/operate/disaster.md. Of the old hub, only the export and the team's volume remain."""
    administrators, clusters = federation.administrators, federation.clusters
    export, passphrase = (
        federation.project.directory.with_name(name) for name in ("hub.hanse", "passphrase")
    )
    passphrase.write_text("salt and herring")
    federation.hanse(HUB, "export", export, "--passphrase-file", passphrase)
    claim = resources.claim("hanse-models", NAMESPACE)
    (old_claim,) = clusters.get(HUB, "pvc", NAMESPACE, "--field-selector=metadata.name=hanse-models")
    claim["spec"] = old_claim["spec"]
    patch_volume = ("patch", "pv", claim["spec"]["volumeName"], "-p")
    clusters.kubectl(HUB, *patch_volume, '{"spec": {"persistentVolumeReclaimPolicy": "Retain"}}')

    wiping.wipe(clusters, HUB)

    chart = administrators.new.files.chart("hub")
    elsewhere = f"--set=door.type=NodePort,door.nodePort={interface.HUB_NODE_PORT + 1}"
    administrators.helm(HUB, "install", "hanse", chart, "-n", "hanse-system", "--create-namespace", elsewhere)
    administrators.wait_for(HUB, administrators.new)
    clusters.kubectl(HUB, *patch_volume, '{"spec": {"claimRef": null}}')
    clusters.apply(HUB, resources.namespace(NAMESPACE), claim)
    federation.hanse(HUB, "teams", "create", NAMESPACE)
    federation.hanse(HUB, "import", export, "--passphrase-file", passphrase)
    administrators.publish_hub()
    eventually(lambda: clusters.get(HUB, "pods", NAMESPACE), lambda: str(clusters.status(NAME)))
    federation.until_connected()


EVENTS = (
    upgrade_the_hub_first,
    lose_aggregator_and_client,
    roll_back,
    upgrade_the_edges_first,
    use_the_earlier_lock_and_budget,
    kill_aggregator_agent_and_coordinator,
    kill_the_client,
    lose_aggregator_agent_and_coordinator,
    lose_a_link,
    rotate_the_ca,
    recover_from_an_export,
)


def check_the_result(federation: Federation, directory: Path) -> None:
    status = federation.clusters.ended(NAME)
    assert status["phase"] == "Completed" and not condition(status, "Diverged"), status
    assert [of_cluster(status, edge)["state"] for edge in TABLES] == ["Completed"] * 3
    simulate = ("simulate", federation.project.directory, "--keep", directory / "simulated", "-o", "json")
    simulation = federation.administrators.new.run(*simulate, variables=federation.index_variables)
    federation.hanse(HUB, "models", TRAINING, "--to", directory / "model")
    model = (directory / "model" / "model.safetensors").read_bytes()
    assert len(model) > MODEL_BYTES
    sha256 = hashlib.sha256(model).hexdigest()
    assert sha256 == status["model"]["sha256"] == json.loads(simulation.stdout)["model"]["sha256"]
    for edge in federation.clusters.edges:
        federation.hanse(edge, "audit", "verify")
    federation.guest.run("sudo hanse audit verify")


def uninstall_beside_a_client(federation: Federation) -> None:
    """`helm uninstall` ends the edge's client, and keeps its audit log."""
    clusters = federation.clusters
    clusters.offer(BY_CHART, "left", {"held-1": True})
    clusters.train("left", rounds=1, client_app=counting.CLIENT_APP, clusters={"minimum": 1})
    client = counting.Victim(clusters, BY_CHART, "left")
    eventually(lambda: "works on round 1" in client.log(), lambda: str(clusters.status("left")))

    federation.administrators.helm(BY_CHART, "uninstall", "hanse", "-n", "hanse")

    eventually(lambda: not client.pod(), "the end of the client")
    for edge in clusters.edges:
        (claim,) = clusters.get(edge, "pvc", "hanse", "--field-selector=metadata.name=hanse-gate")
        assert "deletionTimestamp" not in claim["metadata"]


@pytest.fixture
def old(dist: release_files.Files, tmp_path: Path) -> Release:
    source = earlier_releases.checkout(earlier_releases.PREVIOUS, tmp_path)
    command = ("env", f"PYTHONPATH={source}", sys.executable, "-P", "-m", "hanse.cli.main")
    return Release(release_files.build_previous(dist.registry), command)


@pytest.fixture
def new(dist: release_files.Files, installed_wheel: Path) -> Release:
    return Release(dist, ("env", "--unset=PYTHONPATH", str(installed_wheel / "bin" / "hanse")))


@pytest.fixture
def guest(docker: engine.Engine, place: Path) -> Iterator[guests.Guest]:
    debian = guests.Guest(place, ("bubblewrap",))
    with debian.booted(docker.enter):
        yield debian


@pytest.mark.promise("The files of a release train a model")
@pytest.mark.promise("A training continues while its hub and edges are upgraded and rolled back")
@pytest.mark.promise("On real clusters the model is the same, whichever process or pod is killed")
@pytest.mark.promise("The CA is rotated during a training")
@pytest.mark.promise("A hub that is imported after a disaster continues its trainings")
def test_it_ends_with_the_model_of_a_simulation(
    old: Release,
    new: Release,
    guest: guests.Guest,
    docker: engine.Engine,
    empty_clusters: Clusters,
    tmp_path: Path,
) -> None:
    helm.program()  # it cannot be fetched from Docker's network
    administrators, project = Administrators(empty_clusters, old, new), write_project(tmp_path / NAME)
    with docker.entered(), empty_clusters.logs_after_a_failure():
        with package_index.running() as index:
            index.add(PACKAGE)
            federation = Federation(administrators, guest, project, index.variables(tmp_path / "cache"))
            begin_on_the_version_before(federation)

        unpacking_times = set()
        for number, event in enumerate(EVENTS, FIRST_EVENT_ROUND):
            federation.until_held(number)
            print_step(f"round {number}", event.__name__)
            event(federation)
            federation.until_held(number)
            unpacking_times.add(federation.read_unpacking_time())
            federation.clusters.release(NAME, [BY_JOIN])

        check_the_result(federation, tmp_path)
        assert len(unpacking_times) == 1, "each client has used the cache of the version before"
        uninstall_beside_a_client(federation)
