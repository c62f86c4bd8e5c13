"""Which clients the agent tells to check their replies, and which ones an upgrade leaves as they are."""

import json
from dataclasses import replace

import pytest

from edge_agent.agent.clients import setups
from edge_agent.gate import routes
from federation.runtime import processes
from tests.fakes import agent_link, wired_edge
from tests.fakes.wired_edge import NAMESPACE, Job, WiredEdge

hub, edge = agent_link.hub, wired_edge.edge


def read_check(job: Job) -> tuple[str, bool, bool]:
    has_option = "--checks-replies" in job.container["command"]
    return job.config["undeclared_records"], has_option, job.config["sends_error_text"]


async def test_a_running_client_follows_the_owners_rule(edge: WiredEdge) -> None:
    training = edge.training()
    await edge.allow(appOutput="Allow")
    async with edge.running():
        edge.assign(training)
        job = await edge.start(training)
        assert read_check(job) == ("refuse", True, True)
        await edge.allow()
        job = await edge.start(training, after=job)
        assert read_check(job) == ("refuse", True, False)
        await edge.allow(release={"arrays": ["weights"]})
        assert read_check(await edge.wait_for_job(job.name, after=job)) == ("pass", False, False)


async def test_an_image_of_0_12_is_refused_with_the_step(edge: WiredEdge) -> None:
    training = edge.training(image="team:1", maximum_restarts=0)
    async with edge.running():
        edge.assign(training)
        job = await edge.start(training)
        complaint = "python -m edge_agent.client: error: unrecognized arguments: --checks-replies\n"
        edge.server.logs[f"{job.name}-pod"] = complaint
        await edge.end(job, 2)
        await edge.hear(training, "FAILED", "Rebuild the image")


async def test_a_simulated_cluster_shows_errors_and_only_notes_records(edge: WiredEdge) -> None:
    async with edge.running(is_simulated=True):
        edge.assign(edge.training())
        assert read_check(await edge.start(edge.training())) == ("note", False, True)


@pytest.mark.parametrize("lost", ["pod", "records"])
async def test_a_training_of_0_12_stays_unchecked_until_its_image_changes(edge: WiredEdge, lost: str) -> None:
    begun, new = edge.training(image="team:1", maximum_restarts=3), edge.training("oncology", image="team:1")
    async with edge.running():
        edge.assign(begun)
        job = await edge.start(begun)
    directory = routes.locate_state(edge.paths.gate_state, job.name)
    if lost == "records":
        processes.remove_tree(directory)
        setup = json.loads(job.manifest["metadata"]["annotations"][setups.ANNOTATION])
        del setup["error text"], setup["undeclared records"]
        annotations = {setups.ANNOTATION: json.dumps(setup)}
        await edge.api.patch("Job", job.name, NAMESPACE, {"metadata": {"annotations": annotations}})
    else:
        revision = json.loads((directory / "data-revision.json").read_text())
        del revision["unchecked_code"]
        (directory / "data-revision.json").write_text(json.dumps(revision))
        await edge.api.delete("Job", job.name, NAMESPACE)

    async with edge.running():
        edge.assign(begun, new)
        assert read_check(await edge.start(new)) == ("refuse", True, False)
        if lost == "records":
            assert await edge.is_untouched(job)
            await edge.end(job, 1)
        job = await edge.start(begun, after=job)
        assert read_check(job) == ("pass", False, False)
        edge.assign(replace(begun, image="team:2"), new)
        assert read_check(await edge.wait_for_job(job.name, after=job)) == ("refuse", True, False)
