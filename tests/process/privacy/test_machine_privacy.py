"""A machine takes part in masks with a reviewed trainer, is killed in a round, and follows a new CA."""

from __future__ import annotations

import contextlib
import signal

import pytest
from safetensors.numpy import load_file

from edge_agent.gate import gate_key
from federation.apps import bundle
from federation.trust import directory
from tests.fakes import ca_changes, private_data, trainers
from tests.process import federations, hubs, masked
from tests.process import machines as sites

pytestmark = [pytest.mark.process, pytest.mark.slow, pytest.mark.machine]

EDGES = ("edge-1", "edge-2", "edge-3")


@pytest.mark.full
@pytest.mark.promise("The CA is rotated during a training")
@pytest.mark.promise("A machine takes part in masks, and the kill of its agent leaves the model as it is")
def test_masks_through_a_kill_and_a_rotation_of_the_ca(tmp_path_factory: pytest.TempPathFactory) -> None:
    place = tmp_path_factory.mktemp("m")
    scenario = sites.write_training(place / "scenario", rounds=3, hold=2, edges=3, privacy=masked.PRIVACY)
    with sites.federation(place, scenario, EDGES) as (hub, site), contextlib.ExitStack() as agents:
        site.join(hub.invitation())
        keys = {edge: gate_key.fingerprint(place / f"{edge}-state" / "gate") for edge in EDGES[1:]}
        keys["edge-1"] = site.hanse("gate", "key").strip()
        members = {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"name": "hanse-known-members"},
            "data": keys,
        }
        for edge in EDGES:
            resources = scenario / "edges" / edge
            federations.write_yaml(resources / "members.yaml", members)
            federations.write_yaml(resources / "policy.yaml", federations.policy([masked.RULE]))
            if edge != "edge-1":
                agent = hub.do(hubs.start_agent(place, resources, hub.endpoints, hub.tokens[edge], place))
                agents.callback(lambda agent=agent: hub.do(agent.stop(10)))
        for manifest in sorted(scenario.glob("edges/edge-1/*.yaml")):
            manifest.replace(site.at.resources / manifest.name)
        (state,) = site.held()

        first = directory.read(site.at.agent.identity)
        hub.do(ca_changes.rotate(hub.coordinator))
        site.until(lambda: directory.read(site.at.agent.identity).chain_pem != first.chain_pem)
        assert directory.read(site.at.agent.identity).bundle_pem != first.bundle_pem
        site.end(signal.SIGKILL)
        site.until(lambda: not site.sandboxes())
        (state / "go").touch()
        site.join()
        site.until(lambda: hub.status()["phase"] in ("Completed", "Failed"))
        assert [entry["state"] for entry in hub.status()["clusters"]] == ["Completed"] * 3
        assert load_file(hub.model())["bias"] == pytest.approx([1 + 2 + 3] * 3, abs=1e-4)
        warning = "apps run with this agent's own rights"
        assert warning in (place / "edge-2.log").read_text() and warning not in site.log.read_text()


@pytest.mark.full
@pytest.mark.promise("A dataset's budget survives its renaming, and leaving and joining")
@pytest.mark.promise("A reviewed trainer runs on a machine")
def test_a_reviewed_trainer_sees_all_persons_and_its_charge_stays(
    tmp_path_factory: pytest.TempPathFactory,
) -> None:
    place = tmp_path_factory.mktemp("m")
    scenario = sites.write_training(place / "scenario", rounds=1, client_app=trainers.CLIENT_APP)
    initial = federations.INITIAL_ARRAYS.replace(', "bias": np.zeros(3, np.float32)', "")
    (scenario / "app" / "tiny" / "server_app.py").write_text(initial)
    (place / "data").mkdir()
    (place / "data" / "visits.csv").write_text(private_data.TABLE)
    dataset = federations.dataset(place / "data", {"table": "$(MOUNT_PATH)/visits.csv"})
    dataset["spec"]["declare"]["examples"] = len(private_data.PERSONS)
    dataset["spec"]["privacy"] = {
        "recordKey": "patient",
        "parts": 2,
        "replyTime": "WhenReady",
        "turnSeconds": 600,
    }
    rule = trainers.RULE | {"apps": {"digests": [bundle.pack(scenario / "app").digest]}}
    with sites.federation(place, scenario, EDGES) as (hub, site):
        site.join(hub.invitation())
        site.declare("data", dataset)
        site.declare("rules", federations.policy([rule]))
        site.until(lambda: hub.status()["phase"] in ("Completed", "Failed"))
        assert hub.status()["phase"] == "Completed"
        (log,) = site.at.agent.logs.glob("client-*-0.log")
        assert f"SEES {len(private_data.PERSONS)} persons" in log.read_text()

        def budget_of(name: str) -> list[tuple[str, str]]:
            budgets = site.document("datasets", "budget")
            return [
                (entry["spentEpsilon"], entry["leftEpsilon"]) for entry in budgets if entry["dataset"] == name
            ]

        charged = [("2.83", "0.83")]  # of epsilon 3, without the share of an evaluation
        site.until(lambda: budget_of(dataset["spec"]["name"]) == charged)
        site.hanse("leave")
        site.end()
        dataset["metadata"]["name"] = dataset["spec"]["name"] = "renamed"
        site.declare("data", dataset)
        site.join(hub.invitation("edge-2"))
        site.until(lambda: budget_of("renamed") == charged)
        assert "is lost" not in site.hanse("datasets", "budget")
