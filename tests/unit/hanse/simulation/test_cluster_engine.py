"""A simulation on clusters that ends early waits for the last model."""

import asyncio
from pathlib import Path

from federation.kube import client, object_watch
from hanse.results import live_status
from hanse.simulation.clusters import engine
from tests.fakes import api_server
from tests.process import federations

NAMESPACE, NAME = federations.NAMESPACE, federations.NAME
STOPPED = {"phase": "Stopped", "model": {"round": 7}}


async def coordinate(api: client.Client) -> None:
    """Report a running training until its spec asks for the end."""
    await api.patch(engine.TRAINING, NAME, NAMESPACE, {"status": {"phase": "Running"}}, subresource="status")
    async with object_watch.following(api, engine.TRAINING, NAMESPACE) as changes:
        async for trainings in changes:
            if any(training["spec"].get("stop") for training in trainings.values()):
                break
    await api.patch(engine.TRAINING, NAME, NAMESPACE, {"status": STOPPED}, subresource="status")


async def test_a_stopped_training_reports_its_model(tmp_path: Path) -> None:
    server, status_file = api_server.ApiServer(tmp_path), live_status.Writer(tmp_path)
    async with server, await client.Client.connect(server.kubeconfig) as api, asyncio.TaskGroup() as tasks:
        await api.create(federations.training_manifest())
        tasks.create_task(coordinate(api))

        statuses = [status.stored() async for status in engine.stop(api, NAMESPACE, NAME, status_file)]

    status_file.close()
    assert statuses == [STOPPED]
