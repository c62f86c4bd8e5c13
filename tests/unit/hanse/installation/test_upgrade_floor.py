"""`hanse install` and `hanse join` do not skip a minor version, and refuse before they change anything."""

import os

import pytest

from coordinator.operator.kube import memory
from edge_agent.agent.machine import agent_status
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.edge import machines
from hanse.edge.machine import joining as machine_joining
from hanse.edge.membership import installed, joining
from hanse.hub.administration import hub_manifests, installing
from hanse.installation import upgrades
from tests.fakes import sandbox_host

REQUEST = joining.Request("hub.example:443", "hanse_abcdefgh." + "x" * 43, "sha256:" + "ab" * 32, "zurich")
REFUSAL = r"runs Hanse 0\.12\.0, and 0\.14\.\d+ upgrades only 0\.13\.0 or later; first upgrade it to 0\.13\.0"


@pytest.mark.parametrize("tag", ["", "latest", "0.13.0", "0.13.3-3fa9c1d2e4b5-amd64", "0.14.0", "0.15.0"])
def test_new_or_supported_installation_passes(tag: str) -> None:
    assert upgrades.check_installed("hub", tag) is None


def test_much_older_installation_is_told_to_upgrade_step_by_step() -> None:
    with pytest.raises(Refused, match=r"runs Hanse 0\.9\.0,.*one minor version at a time"):
        upgrades.check_installed("edge", "0.9.0-3fa9c1d2e4b5-amd64")


def store_with_older_image(manifests: list[dict]) -> memory.MemoryStore:
    (deployment,) = (manifest for manifest in manifests if manifest["kind"] == "Deployment")
    container = deployment["spec"]["template"]["spec"]["containers"][0]
    container["image"] = f"{container['image'].rpartition(':')[0]}:0.12.0"
    return memory.MemoryStore([deployment, *(item for item in manifests if item["kind"] == "ConfigMap")])


async def test_install_refuses_an_older_hub() -> None:
    options = hub_manifests.Options("registry.example/hanse")
    store = store_with_older_image(hub_manifests.programs(options, hub_manifests.Installed()))
    with pytest.raises(Refused, match=REFUSAL):
        await installing.install(Session().with_api(store), options, None, 1)


async def test_join_refuses_an_older_edge() -> None:
    store = store_with_older_image(joining.plan(REQUEST, installed.Installed()).manifests)
    with pytest.raises(Refused, match=REFUSAL):
        await joining.join(Session().with_api(store), REQUEST, timeout=1, skip_checks=True)


@pytest.mark.machine
def test_join_refuses_an_older_standalone_edge(tmp_path_factory, monkeypatch) -> None:
    sandbox_host.require_bubblewrap()
    monkeypatch.setenv(machines.VARIABLE, str(tmp_path_factory.mktemp("k")))
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    planned = machine_joining.plan(REQUEST, in_foreground=True)
    machine_joining.prepare_foreground(planned)
    status_file = planned.machine.at.agent_status
    status_file.parent.mkdir(parents=True, exist_ok=True)
    status_file.write_text(agent_status.AgentStatus(version="0.12.0").model_dump_json())
    with pytest.raises(Refused, match=REFUSAL):
        machine_joining.plan(REQUEST, in_foreground=True)
