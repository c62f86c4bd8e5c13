"""An app fills the disk of a machine's agent, and leaves files that are hard to remove."""

from __future__ import annotations

import signal
import socket
from pathlib import Path

import pytest
import safetensors.numpy
import yaml

from edge_agent.agent.machine import agent_status, disk
from federation.api.statuses import reasons
from tests.fakes import disks
from tests.process import federations
from tests.process import machines as sites

pytestmark = [pytest.mark.process, pytest.mark.slow, pytest.mark.machine]

FILLS = """
import os

def look(context):
    place = os.open(HOME, os.O_RDONLY)
    for _ in range(40):
        os.mkdir("x" * 200, dir_fd=place)
        place = os.open("x" * 200, os.O_RDONLY, dir_fd=place)
    filler = os.open("filler", os.O_CREAT | os.O_WRONLY, dir_fd=place)
    try:
        while True:
            os.write(filler, bytes(2**16))
    except OSError:
        time.sleep(3600)
"""


GROWS = """
import os

def look(context):
    with (HOME / "junk").open("ab", buffering=0) as junk:
        while not (HOME / "go").exists():
            disk = os.statvfs(HOME)
            if disk.f_bavail > disk.f_blocks // 20:  # a busy machine must not decide the race with the agent
                junk.write(bytes(2**18))
            else:
                time.sleep(0.05)
"""


def is_listening(path: Path) -> bool:
    with socket.socket(socket.AF_UNIX) as line:
        return line.connect_ex(str(path)) == 0


@pytest.mark.full
@pytest.mark.promise("On a machine, an app that fills the disk does not end the agent")
def test_the_agent_starts_on_a_full_disk_and_frees_it(tmp_path_factory: pytest.TempPathFactory) -> None:
    place = tmp_path_factory.mktemp("m")
    (place / "data").mkdir()
    scenario = sites.write_training(place / "scenario", hold=1, client_app=sites.CLIENT_APP + FILLS)
    with disks.mounted(place, 8) as small, sites.federation(place, scenario) as (hub, site):
        site.directory.symlink_to(small.path)
        site.join(hub.invitation())
        site.declare("data", federations.dataset(place / "data", {}))
        site.declare("rules", federations.policy([federations.allow_all()]))
        site.until(lambda: hub.entry().get("reason") == reasons.ClusterReason.STORAGE_FULL)
        site.until(lambda: not site.sandboxes())
        site.end(signal.SIGKILL)
        part = site.at.agent.data / "client-killed" / "0"
        part.mkdir(parents=True)
        small.fill()

        site.join()
        assert not part.exists()
        findings = {finding["name"]: finding for finding in site.document("doctor", status=1)}
        assert "is full" in findings["disk"]["found"] and findings["hub"]["result"] == "ok"

        hub.do(hub.coordinator.store.delete(*hub.key))
        site.until(lambda: not any(site.at.agent.clients.iterdir()) and not disk.problem(site.at))
        site.until(lambda: is_listening(site.at.socket))
        site.hanse("doctor")


@pytest.mark.promise("On a machine, an app that writes without end stops no other training")
def test_an_app_that_fills_the_disk_waits_alone(tmp_path_factory: pytest.TempPathFactory) -> None:
    place = tmp_path_factory.mktemp("m")
    (place / "data").mkdir()
    scenario = sites.write_training(
        place / "scenario", hold=2, client_app=sites.CLIENT_APP + GROWS, client={"maximumRestarts": 0}
    )
    other = sites.write_training(place / "other", hold=2) / "training.yaml"
    training = yaml.safe_load(other.read_text())
    training["metadata"]["name"] = "other"
    federations.write_yaml(other, training)
    with (
        disks.mounted(place, 64) as small,
        sites.federation(place, scenario, others=[other.parent]) as (hub, site),
    ):
        site.directory.symlink_to(small.path)
        site.join(hub.invitation())
        site.declare("data", federations.dataset(place / "data", {}))
        site.declare("rules", federations.policy([federations.allow_all()]))
        site.until(lambda: "fix the app if it writes without end" in hub.entry().get("message", ""))
        assert hub.entry()["reason"] == reasons.ClusterReason.STORAGE_FULL
        (junk,) = site.at.agent.clients.glob("*/state/junk")

        (other_state,) = site.held()
        (other_state / "go").touch()
        site.until(lambda: hub.status("other").get("phase") == "Completed")
        site.until(lambda: agent_status.read(site.at).filled_directories)
        assert f"{sites.TRAINING} has nearly filled the disk of {junk.parents[1]}," in " ".join(
            finding["found"] for finding in site.document("doctor")
        )

        junk.with_name("go").touch()
        junk.unlink()
        site.until(lambda: hub.status().get("phase") == "Completed")
        assert all((values == 1 + 2).all() for values in safetensors.numpy.load_file(hub.model()).values())
