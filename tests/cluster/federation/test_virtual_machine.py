"""The file of `make dist-site` in a virtual machine with AppArmor, which reaches nothing but the hub."""

from __future__ import annotations

import shutil
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import numpy as np
import pytest
import yaml
from safetensors.numpy import load_file

from hanse.simulation.clusters import objects
from hanse.simulation.lab import choose
from hanse.simulation.local import scenario
from tests.cluster.federation import conftest, machine_sites, trainings
from tests.cluster.federation.trainings import HUB, Clusters
from tests.fakes import earlier_releases, guests, package_index, virtual_machines
from tests.fakes.virtual_machines import VirtualMachine
from tests.process import federations
from tests.process import machines as sites
from tests.process.agent import service_guests
from tests.process.installation import site_records

pytestmark = [pytest.mark.cluster, pytest.mark.full, pytest.mark.weekly, pytest.mark.timeout(3 * 3600)]

place, archive, behind_nat = service_guests.place, site_records.archive, machine_sites.behind_nat

CLUSTER = machine_sites.CLUSTERS[0]
PATIENCE = "--timeout 30m"
HOME = f"/home/{guests.OWNER}"

RESTRICTION = """\
# Only Ubuntu's kernel restricts user namespaces. As there, these programs get none without another profile.
abi <abi/4.0>,
profile restricted /usr/bin/{bwrap,unshare} flags=(attach_disconnected) {
  capability,
  file,
  mount,
  umount,
  pivot_root,
  signal,
}
"""
AS_ON_UBUNTU = """\
# Runs a command that sees Ubuntu's setting for the restriction. It needs its own mount namespace.
mount --bind /proc/sys/kernel /mnt
mount -t tmpfs none /proc/sys/kernel
ln -s /mnt/* /proc/sys/kernel
echo 1 > /proc/sys/kernel/apparmor_restrict_unprivileged_userns
exec "$@"
"""
AS_AFTER_PIPX = """\
# Installs the service's copy as `hanse join` does under the system's Python. That needs a package index.
import pathlib
from hanse.machine import service  # its path in the previous release

service.python = lambda: (pathlib.Path("/usr/bin/python3.13"), "3.13")
service.build(service.environment(), print)
"""


@pytest.fixture(scope="module")
def clusters(archive: Path, machine: choose.Machine, kubectl: Path) -> Iterator[Clusters]:
    yield from conftest.federated("virtual", (CLUSTER,), kubectl, conftest.REUSED_LAB)


def new_guest(place: Path, archive: Path, *shared: Path) -> guests.Guest:
    guest = guests.Guest(place, ("bubblewrap", *virtual_machines.PACKAGES), shared, virtual_machines.SUITE)
    for profile in guest.path("/etc/apparmor.d").iterdir():  # of programs that it lacks; they load slowly
        if profile.is_file():
            profile.unlink()
    shutil.copy(archive, guest.path(f"{HOME}/site.run"))
    return guest


def new_hospital(place: Path, archive: Path) -> guests.Guest:
    """Return a guest with a table, no Python, and a stand-in for Ubuntu's restriction of user namespaces."""
    guest = new_guest(place, archive)
    guest.path("/etc/apparmor.d/restricted").write_text(RESTRICTION)
    guest.path(f"{HOME}/as-on-ubuntu").write_text(AS_ON_UBUNTU)
    shutil.copy(guest.path("/usr/bin/unshare"), guest.path(HOME))  # the profile does not attach to a copy
    shutil.copytree(
        machine_sites.HOSPITALS / "edges" / machine_sites.MACHINE / "data", guest.path("/srv/heart")
    )
    return guest


def invite(clusters: Clusters, name: str) -> str:
    options = ("--machine", "--cluster", name, "--approve", "--hub", clusters.door)
    return trainings.hanse("token", "create", *options, kubeconfig=clusters.lab.kubeconfig(HUB)).split()[-1]


def apply(clusters: Clusters, example: Path, variables: dict[str, str] | None = None) -> None:
    namespace = yaml.safe_load((example / "training.yaml").read_text())["metadata"]["namespace"]
    clusters.apply(HUB, {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}})
    options = ("--no-watch", "--yes", "--kubeconfig", clusters.lab.kubeconfig(HUB))
    machine_sites.hanse(variables or {}, "apply", example, *options)


def fetch_model(clusters: Clusters, training: str, directory: Path) -> dict[str, np.ndarray]:
    namespace, name = training.split("/")
    status = clusters.ended(name, namespace)
    assert status["phase"] == "Completed", status
    trainings.hanse("models", training, "--to", directory, kubeconfig=clusters.lab.kubeconfig(HUB))
    return load_file(directory / "model.safetensors")


def wait_for_file(virtual: VirtualMachine | guests.Guest, pattern: str) -> str:
    """Return the first file below the agent's directory that matches, as soon as there is one."""
    return virtual.run(
        f"sudo bash -c 'until compgen -G \"$0\"; do sleep 5; done' '/var/lib/hanse/{pattern}'"
    ).split()[0]


def wait_until_held(virtual: VirtualMachine | guests.Guest) -> str:
    """Return the directory of the client, once it waits in its round."""
    mark = wait_for_file(virtual, "clients/*/state/seen.json")
    virtual.run(f"sudo rm {mark}")
    return str(Path(mark).parent)


def test_it_joins_and_trains_beside_a_cluster(
    clusters: Clusters, behind_nat: tuple[str, ...], archive: Path, place: Path
) -> None:
    example = machine_sites.write_example(place, "beside", has_packages=True, has_masks=False)
    shutil.rmtree(example / "edges" / machine_sites.CLUSTERS[1])
    manifest = example / "training.yaml"
    patient = manifest.read_text().replace("deadlineSeconds: 900", "deadlineSeconds: 86400")
    manifest.write_text(patient.replace("minimum: 3", "minimum: 2"))
    virtual = VirtualMachine(new_hospital(place, archive), clusters.door, behind_nat)

    with virtual.booted(), package_index.running() as index:
        virtual.run("command -v python3", status=1)
        assert not virtual.run("ip route show default")
        assert "denied" in virtual.run("bwrap --unshare-user --dev-bind / / true", status=1)
        began_at = time.monotonic()
        joining = f"sh site.run {invite(clusters, machine_sites.MACHINE)} {PATIENCE}"
        joined = virtual.run(f"sudo ./unshare --mount sh -e as-on-ubuntu {joining}")
        print(f"{archive.stat().st_size / 1e6:.0f} MB, connected after {time.monotonic() - began_at:.0f} s")
        assert joined.index("/etc/apparmor.d/hanse-agent") < joined.index("zurich is connected")
        assert "denied" in virtual.run("bwrap --unshare-user --dev-bind / / true", status=1)

        index.add("brought")
        variables = index.variables(place / "cache")
        clusters.apply(CLUSTER, *objects.edge(scenario.read(example).edges[0]))
        apply(clusters, example, variables)
        node_config = "--node-config 'data=$(MOUNT_PATH)/zurich.csv' --node-config hold=3"
        virtual.run(f"sudo hanse datasets offer heart-disease /srv/heart {node_config}")
        wait_for_file(virtual, "reviews/*.fab")
        virtual.run("sudo hanse approve cardiology/beside --yes")
        wait_until_held(virtual)

        virtual.reboot()
        machine_sites.hanse(variables, "simulate", example, "--keep", place / "kept")
        virtual.run(f"sudo touch {wait_until_held(virtual)}/go")
        profile = "sudo cat /proc/$(sudo systemctl show --value -p MainPID hanse-agent)/attr/current"
        assert virtual.run(profile).strip() == "hanse-agent (enforce)"
        wait_for_file(virtual, "packages/environments/*/python/lib/*/site-packages/brought")
        trained = fetch_model(clusters, "cardiology/beside", place / "model")
        assert "the hub knows that zurich left" in virtual.run("sudo hanse leave")
        virtual.run("! ls -d /opt/hanse && ! sudo grep hanse /sys/kernel/security/apparmor/profiles")

    simulated = place / "kept" / "model.safetensors"
    assert trained.keys() == load_file(simulated).keys()
    for name, values in load_file(simulated).items():
        # The emulated CPU lacks AVX, so numpy adds in another order there.
        np.testing.assert_allclose(trained[name], values, rtol=1e-5, atol=1e-7)


def test_it_upgrades_a_machine_that_joined_with_an_earlier_release(
    clusters: Clusters, behind_nat: tuple[str, ...], archive: Path, place: Path
) -> None:
    guest = new_guest(place, archive, *service_guests.shared_directories())
    guest.variables["UV_CACHE_DIR"] = str(service_guests.uv_cache())
    source = earlier_releases.checkout(earlier_releases.PREVIOUS, guest.path("/srv"))
    guest.path("/srv/build.py").write_text(AS_AFTER_PIPX)
    with guest.booted():
        guest.run("sudo apt-get install -y --no-install-recommends python3")
        guest.run(f"sudo env PYTHONPATH=/srv/{source.name} {sys.executable} -P /srv/build.py")
    (first,) = guest.path("/opt/hanse").iterdir()
    # The service's copy stands in for pipx's here, which also has the locks.
    shutil.copytree(source / "requirements", next(first.glob("lib/*/*/hanse/_bundled")) / "requirements")
    earlier = f"/opt/hanse/{first.name}/bin/hanse"
    guest.path("/srv/numbers").mkdir()
    guest.path("/srv/numbers/rows.csv").write_text("age\n63\n")
    private = site_records.write_private_training(place / "private", guest)

    with guest.booted(behind_nat):  # still as a container, which is much faster
        guest.run(f"sudo {earlier} join --machine {invite(clusters, 'edge-1')}")
        apply(clusters, sites.write_training(place / "held", rounds=3, hold=2))
        guest.run(f"sudo {earlier} datasets offer numbers /srv/numbers")
        wait_for_file(guest, "reviews/*.fab")
        guest.run(f"sudo {earlier} approve {sites.TRAINING} --yes")
        guest.run("sudo cp /srv/visits.yaml /etc/hanse/resources")
        apply(clusters, private)
        assert clusters.ended("private", federations.NAMESPACE)["phase"] == "Completed"
        wait_until_held(guest)
        records = site_records.read_records(guest.run, earlier)

    virtual = VirtualMachine(guest, clusters.door, behind_nat)
    with virtual.booted():
        assert virtual.run("cat /sys/module/apparmor/parameters/enabled").strip() == "Y"
        assert "edge-1 is connected again" in virtual.run(f"sudo sh site.run {PATIENCE}")
        assert earlier not in virtual.run("ls /opt/hanse/*/bin/hanse")
        virtual.run("sudo bash -c 'touch $(echo /var/lib/hanse/clients/client-tiny-*/state)/go'")
        assert np.all(fetch_model(clusters, sites.TRAINING, place / "model")["bias"] == 1 + 2 + 3)
        site_records.check_records(virtual.run, records)
