"""A machine with a stand-in for NVIDIA's driver gives a client its GPU, or says why not."""

from __future__ import annotations

from pathlib import Path

import pytest

from federation.api.statuses import reasons
from tests.fakes import gpus
from tests.process import federations
from tests.process import machines as sites

pytestmark = [pytest.mark.process, pytest.mark.slow, pytest.mark.machine]


@pytest.mark.full
@pytest.mark.promise("A client whose GPU does not work says why, and does not train on the CPU")
def test_a_workstation_after_a_boot(tmp_path_factory: pytest.TempPathFactory) -> None:
    place = tmp_path_factory.mktemp("m")
    (place / "data").mkdir()
    client = {"resources": {"limits": {"nvidia.com/gpu": "1"}}}
    hub = sites.Hub(place / "hub", sites.write_training(place / "scenario", hold=1, client=client))
    site = sites.Site(place / "m", gpus.workstation_after_a_boot(place / "gpu"))

    def is_unusable(words: str) -> bool:
        entry = hub.entry()
        return entry.get("reason") == reasons.ClusterReason.GPU_NOT_USABLE and words in entry["message"]

    try:
        site.join(hub.invitation())
        (finding,) = (finding for finding in site.document("doctor") if finding["name"] == "GPUs")
        assert finding["result"] == "warning" and "nvidia-modprobe -u -c 0" in finding["toDo"]
        site.declare("data", federations.dataset(place / "data", {}))
        site.declare("rules", federations.policy([federations.allow_all()]))
        site.until(lambda: is_unusable("/dev/nvidia-uvm is missing"))
        assert not site.sandboxes()

        module = Path(f"/proc/{site.agent.pid}/root/dev/nvidia-uvm")
        module.touch()
        site.held()

        # The agent's own trial has passed. Now only the client can notice.
        module.unlink()
        site.declare("data", federations.dataset(place / "data", {"changed": True}))
        site.until(lambda: is_unusable("/dev/nvidia-uvm is missing"))
    finally:
        site.end()
        hub.close()
