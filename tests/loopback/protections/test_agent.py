"""The fields that decide what the whole agent starts, and what it tells the hub."""

import asyncio
import json
import pathlib
import textwrap
from typing import Any

import pytest

from edge_agent.parts import division_files, partitioning, person_lines
from federation.api import gate_terms
from federation.api.fields import queues
from federation.api.owner_rules import app_packages
from federation.api.statuses import kept_models
from federation.apps import bundle
from federation.apps import lock as locks
from federation.runtime import queued_jobs
from federation.wire import hanse_pb2
from federation.wire.messages import assignments, served_models
from tests.fakes import agent_link, owned_edge, waiting, wheels, wired_edge
from tests.fakes.wired_edge import WiredEdge, name_client
from tests.process import federations

hub, edge, sets = agent_link.hub, wired_edge.edge, pytest.mark.sets


@pytest.fixture
async def agent(edge: WiredEdge, request: pytest.FixtureRequest) -> WiredEdge:
    """Give an edge with the fields of the test's mark `sets`."""
    fields = owned_edge.read_marked(request)
    await edge.declare(**fields.pop("dataset", {}))
    rule = {"name": "research", "approval": "Automatic", **fields.pop("rule", {})}
    await edge.apply("EdgePolicy", "owner", spec={"rules": [rule], **fields.pop("policy", {})})
    assert not fields
    return edge


@sets(
    policy={"publish": "Nothing"},
    rule={"appOutput": "Allow"},
    dataset={
        "columns": {"person": "patient", "allow": ["age", "name"], "deny": ["name"]},
        "disclosure": {"minimumPersons": 11, "personsPerTerm": 7},
    },
)
async def test_what_the_client_and_the_hub_are_told(agent: WiredEdge) -> None:
    training = agent.training(maximum_restarts=0)
    agent.server.logs[f"{name_client(training)}-pod"] = "epoch 3\n"
    async with agent.running():
        agent.assign(training)
        job = await agent.start(training)
        assert agent.read_route(training).sends_output
        await agent.end(job, 3)
        assert (await agent.hear(training, "FAILED")).log_tail == ["epoch 3"]
    (offer,) = agent.offered
    assert not offer.rules and not offer.requirements_json
    node_config = job.config["node_config"]
    assert json.loads(node_config["hanse.columns"]) == {
        "person": "patient",
        "allow": ["age", "name"],
        "deny": ["name"],
    }
    assert (node_config["minimum-persons"], node_config["persons-per-term"]) == (11, 7)


@sets(rule={"queue": {"name": "night", "priorityClass": "low"}})
async def test_a_client_enters_the_owners_queue(agent: WiredEdge) -> None:
    agent.server.served["workloads"], training = queued_jobs.WORKLOAD_KINDS[0], agent.training()
    async with agent.running():
        agent.assign(training)
        job = await wired_edge.until(
            lambda: agent.find("Job", name_client(training)),
            lambda job: job and job["metadata"]["labels"].get(queues.NAME_LABEL) == "night",
        )
    assert list(queues.labels_in(job["metadata"]["labels"]).values()) == ["night", "low"]


@sets(rule={"packages": {"fromHub": ["sha256:" + "a" * 64]}})
async def test_the_job_for_packages_takes_only_listed_wheels_from_the_hub(
    agent: WiredEdge, tmp_path: pathlib.Path
) -> None:
    (app := tmp_path / "bringing").mkdir()
    package = wheels.package(tmp_path / "blobs", "brought")
    (app / "pyproject.toml").write_text(textwrap.dedent(federations.PYPROJECT))
    (app / locks.FILE).write_bytes(locks.dump(locks.Lock("3.11", locks.MACHINES, (package,))))
    agent.hub.app = bundle.pack(app)
    async with agent.running():
        agent.assign(agent.training(packages=app_packages.Summary(("brought",), package.wheels[0].size)))
        await waiting.until_async(lambda: agent.server.names("jobs"))
        job = await agent.wait_for_job(*agent.server.names("jobs"))
    assert json.loads(job.files["order.json"])["hub_wheels"] == ["sha256:" + "a" * 64]


async def serve_model(agent: WiredEdge) -> dict:
    """Let a running agent evaluate a model and serve it. Return its Deployment."""
    model = served_models.ServedModel(
        "cardiology",
        "risk",
        "study",
        "5",
        "heart",
        agent.hub.app.digest,
        minimum_replicas=1,
        maximum_replicas=9,
    )
    evaluated = assignments.EvaluatedModel("risk", "study", "5")
    training = agent.training(name="risk-5", strategy="Evaluation", rounds=1, evaluates=evaluated)
    stored = {"metric": "", "value": "0.7", "beside": "", "beside_value": "nan", "stored": ["study.5"]}
    served = hanse_pb2.ServedModels(models=[served_models.to_wire(model)])
    agent.hub.to_say.put_nowait(hanse_pb2.HubMessage(served=served))
    agent.assign(training)
    await agent.end(await agent.start(training), 0, message=kept_models.to_words(stored))
    return await wired_edge.until(lambda: agent.find("Deployment", "model-cardiology-risk"))


@sets(rule={"limits": {"idleSeconds": 60}})
async def test_only_a_training_whose_client_stops_when_idle_gets_a_client(agent: WiredEdge) -> None:
    holding, yielding = agent.training("cardiology"), agent.training("oncology", idle_seconds=60)
    async with agent.running():
        agent.assign(holding, yielding)
        await agent.hear(holding, "REFUSED", "stopAfterIdleSeconds")
        await agent.start(yielding)
        route = await wired_edge.until(lambda: asyncio.to_thread(agent.read_route, yielding))
        assert route.idles and name_client(holding) not in agent.server.names("jobs")


@sets(rule={"serve": "Allow", "serveTls": {"secretName": "ward"}, "limits": {"replicas": 2}})
async def test_a_model_server_has_the_owners_certificate_and_number_of_pods(agent: WiredEdge) -> None:
    async with agent.running():
        spec = (await serve_model(agent))["spec"]
        scaler = await wired_edge.until(
            lambda: agent.find("HorizontalPodAutoscaler", "model-cardiology-risk")
        )
        await agent.allow()
        await waiting.until_async(lambda: "model-cardiology-risk" not in agent.server.names("deployments"))
    pod = spec["template"]["spec"]
    assert scaler["spec"]["maxReplicas"] == 2 and "--tls" in pod["containers"][0]["command"]
    assert "ward" in [volume.get("secret", {}).get("secretName") for volume in pod["volumes"]]


@sets(rule={"serve": "Allow"})
async def test_pods_without_tls_do_not_wait_for_their_successors_once_the_owner_requires_it(
    agent: WiredEdge,
) -> None:
    name = "model-cardiology-risk"
    async with agent.running():
        plain = (await serve_model(agent))["spec"]
        metadata = plain["template"]["metadata"] | {"name": f"{name}-1", "namespace": wired_edge.NAMESPACE}
        await agent.api.create(plain["template"] | {"apiVersion": "v1", "kind": "Pod", "metadata": metadata})

        await agent.allow(serve="Allow", serveTls={"secretName": "ward"}, limits={"replicas": 2})

        secured = await wired_edge.until(
            lambda: agent.find("Deployment", name), lambda found: "--tls" in str(found)
        )
        await wired_edge.until(
            lambda: agent.find("HorizontalPodAutoscaler", name),
            lambda found: found["spec"]["maxReplicas"] == 2,
        )
    limits = [spec["strategy"]["rollingUpdate"]["maxUnavailable"] for spec in (plain, secured["spec"])]
    assert limits == [0, "100%"]


async def trust_trainer(edge: WiredEdge) -> None:
    await edge.allow(apps={"digests": [edge.hub.app.digest]}, privacy={"trainer": "Reviewed"})


async def divide(edge: WiredEdge, place: pathlib.Path, files: dict[str, str]) -> list[dict[str, Any]]:
    """Carry out the order of the agent's Job on these files, and return the persons that a trainer gets."""
    await trust_trainer(edge)
    async with edge.running():
        edge.assign(training := edge.training())
        job = await edge.wait_for_job(f"{name_client(training)}-data")
    for name, text in files.items():
        (place / "source" / name).parent.mkdir(parents=True, exist_ok=True)
        (place / "source" / name).write_text(text)
    order = division_files.PartitionRequest.model_validate_json(job.files["order.json"])
    partitioning.divide(order.model_copy(update={"source": place / "source", "targets": {0: place / "part"}}))
    return list(map(json.loads, (place / "part" / person_lines.FILE).read_text().splitlines()))


@sets(
    dataset={
        "privacy": {
            "recordKey": "code",
            "keys": "Exact",
            "personFolders": ["scans"],
            "sharedFiles": ["icd.txt"],
        }
    }
)
async def test_a_person_has_the_rows_and_files_of_one_key(agent: WiredEdge, tmp_path: pathlib.Path) -> None:
    files = {"rows.csv": "code,age\na7,50\nb7,60\na7,51\n", "scans/b7.png": "", "icd.txt": "I21"}
    persons = await divide(agent, tmp_path, files)
    assert [(len(person["rows"]), person["files"]) for person in persons] == [(2, []), (1, ["scans/b7.png"])]
    assert (tmp_path / "part/icd.txt").read_text() == "I21"


@sets(dataset={"privacy": {"unit": "Record", "headerLines": 2}, "columns": {"person": "code"}})
async def test_the_unit_record_protects_rows_and_the_owner_is_warned(
    agent: WiredEdge, tmp_path: pathlib.Path
) -> None:
    assert len(await divide(agent, tmp_path, {"rows.csv": "code,age\nnumber,years\n7,50\n7,51\n"})) == 2
    async with agent.running():
        await agent.read_status(
            "EdgeDataset", "heart", lambda status: "epsilon 3 holds per row" in str(status)
        )


@sets(dataset={"privacy": {"epsilon": "2"}, "columns": {"person": "code"}})
async def test_the_named_person_is_the_default_unit(agent: WiredEdge, tmp_path: pathlib.Path) -> None:
    assert len(await divide(agent, tmp_path, {"rows.csv": "code,age\n7,50\n7,51\n"})) == 1


@pytest.mark.promise("A withdrawn consent does not change the divisor of a running training")
@sets(dataset={"privacy": {"recordKey": "code"}})
async def test_a_trainer_keeps_the_count_of_its_start(agent: WiredEdge) -> None:
    await trust_trainer(agent)
    async with agent.running():
        agent.assign(training := agent.training())
        await agent.end(await agent.wait_for_job(f"{name_client(training)}-data"), 0, message="{}")
        await waiting.until_async(lambda: agent.read_route(training))
        await agent.declare(declare={"examples": 293})
        await waiting.until_async(lambda: agent.offered[0].examples == 293)
        await agent.settle()
        route = agent.read_route(training)
        await agent.declare(privacy={"keys": "Exact"})
        await agent.hear(training, "REFUSED", "no longer divided")
    assert (route.privacy.divisor, route.examples) == (294, 294)


@sets(rule={"privacy": {"secureAggregation": {"knownMembers": 3}}}, dataset={"privacy": {"unit": "Record"}})
async def test_the_datasets_status_tells_the_owner_how_to_share_noise(agent: WiredEdge) -> None:
    keys = {name: "sha256:" + name * 64 for name in "ab"}
    await agent.apply("ConfigMap", gate_terms.KNOWN_MEMBERS, data=keys)
    advice = "set spec.privacy.noise: Shared"
    async with agent.running():
        agent.assign(agent.training(privacy=json.dumps({"secureAggregation": "Required"})))
        await agent.read_status("EdgeDataset", "heart", lambda status: advice in str(status))
        await agent.declare(privacy={"unit": "Record", "noise": "Shared"})
        await agent.read_status(
            "EdgeDataset", "heart", lambda status: "reserved" in str(status) and advice not in str(status)
        )


@sets(dataset={"privacy": {"recordKey": "code", "keys": "Exact"}})
async def test_exact_keys_are_compared_with_the_declared_count_without_a_trainer_too(
    agent: WiredEdge,
) -> None:
    async with agent.running():
        agent.assign(training := agent.training())
        job = await agent.wait_for_job(f"{name_client(training)}-data")
    order = division_files.PartitionRequest.model_validate_json(job.files["order.json"])
    assert (order.is_for_trainer, order.declared_persons) == (False, 294)
