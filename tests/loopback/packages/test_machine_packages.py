"""A machine builds an app's environment in one sandbox, and its client uses it in another."""

from __future__ import annotations

import asyncio
import dataclasses
import shutil
import sys
from pathlib import Path

import pytest

from edge_agent.agent import bandwidth, config
from edge_agent.agent.clients import app_environments
from edge_agent.agent.datasets import offers
from edge_agent.agent.platforms import machine_backend
from edge_agent.policy import decision
from edge_agent.sandboxes import runtime
from federation.api.statuses import reasons
from federation.apps import bundle, lock_summary
from federation.system import tasks
from federation.wire.bandwidth import throttling
from federation.wire.messages import assignments
from tests.fakes import exchange as fakes
from tests.fakes import sandbox_host
from tests.loopback.packages import delivered_app as delivery

pytestmark = pytest.mark.machine

app, federation = delivery.app, delivery.federation

USES_THEM = """
import os
from federation.apps import environment
environment.activate()
import brought
table = environment.current() / "files" / "table.bin"
print(brought.VERSION, table.stat().st_size, os.access(table.parent, os.W_OK), os.listdir(table.parents[3]))
"""


@pytest.mark.promise("On a machine, an app gets its locked packages, and sees no other part of the cache")
@pytest.mark.parametrize("download_limit", ["none", "1Gbit"])
def test_a_client_gets_its_environment(
    app: delivery.App, federation: fakes.Federation, tmp_path: Path, download_limit: str
) -> None:
    sandbox_host.require_bubblewrap()
    for name in ("run", "data"):
        (tmp_path / name).mkdir()
    settings = config.AgentConfig(
        cluster="zurich",
        enrollment_address=federation.address,
        token_file=tmp_path / "token",
        ca_pin="unused",
        resource_directory=tmp_path / "etc" / "resources",
        state_directory=tmp_path / "state",
        machine=config.MachineConfig(owner_directory=tmp_path / "etc", socket_directory=tmp_path / "run"),
    )
    packed = bundle.pack(app.directory)
    assignment = assignments.Assignment(
        *("uid", "lab", "tiny", "numbers", packed.digest, None, federation.address, fakes.SERVER_NAME),
        packages=lock_summary.summarize(app.lock),
    )

    (tmp_path / "etc" / "bandwidth").mkdir(parents=True)
    (tmp_path / "etc" / "bandwidth" / "download").write_text(download_limit)

    async def run(throttle: throttling.Throttle) -> None:
        backend = machine_backend.MachineBackend(settings, runtime.SandboxSettings(), throttle)
        backend.bundle_store.put(packed.digest, packed.data)
        credentials = federation.credentials_of(fakes.identity("zurich")).path
        shutil.copytree(credentials, backend.paths.client_credentials(assignment), symlinks=True)
        is_refused = asyncio.Event()

        def report(reason: reasons.ClusterReason, _: str) -> None:
            if reason is reasons.ClusterReason.PACKAGES_NOT_ALLOWED:
                is_refused.set()

        with pytest.raises(app_environments.NoEnvironment, match="than the hub has announced"):
            await backend.provide_environment(
                dataclasses.replace(assignment, packages=None), report, lambda: None
            )
        await tasks.together(backend.provide_environment(assignment, report, lambda: ()), is_refused.wait())
        assert is_refused.is_set(), "the owner's rule takes no wheel from the hub"
        await backend.provide_environment(assignment, report, lambda: None)

        offer = offers.Offer("numbers", directory=tmp_path / "data")
        client = await backend.workload("hub", assignment, decision.Allowed("rule"), offer)
        await backend.runtime.start(dataclasses.replace(client, argv=(sys.executable, "-c", USES_THEM)))
        ended = await backend.runtime.next_exit()
        assert ended.log_tail == (f"1.0 {len(delivery.TABLE)} False ['environments']",)

    with bandwidth.share(settings) as throttle:
        assert bool(throttle) == (download_limit != "none")
        asyncio.run(run(throttle))
