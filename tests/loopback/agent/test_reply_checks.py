"""Which clients the agent tells to check their replies, and which ones an upgrade leaves as they are."""

import hashlib
import json
from dataclasses import replace

from edge_agent.gate import routes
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


async def test_a_training_of_0_12_stays_unchecked_until_its_image_changes(edge: WiredEdge) -> None:
    begun, new = edge.training(image="team:1", maximum_restarts=3), edge.training("oncology", image="team:1")
    async with edge.running():
        edge.assign(begun)
        job = await edge.start(begun)
    file = routes.locate_state(edge.paths.gate_state, job.name) / "data-revision.json"
    code = json.dumps([begun.app_digest, None, "team:1"]).encode()
    exemption_of_0_13 = {"unchecked_code": hashlib.sha256(code).hexdigest()[:32]}
    file.write_text(json.dumps(json.loads(file.read_text()) | exemption_of_0_13))
    await edge.api.delete("Job", job.name, NAMESPACE)

    async with edge.running():
        edge.assign(begun, new)
        assert read_check(await edge.start(new)) == ("refuse", True, False)
        job = await edge.start(begun, after=job)
        assert read_check(job) == ("pass", False, False)
        edge.assign(replace(begun, image="team:2"), new)
        assert read_check(await edge.wait_for_job(job.name, after=job)) == ("refuse", True, False)
