"""The owner of a machine joins, offers data, approves, stops, audits and leaves, with the commands of a
cluster.
"""

from __future__ import annotations

import asyncio
import json
import os
import signal
import socket
from pathlib import Path

import numpy as np
import pytest
import yaml
from safetensors.numpy import load_file

from federation.api.statuses import reasons
from federation.audit import events
from hanse.apps.analytics import offered_columns
from hanse.common.session.session import Session
from hanse.edge import access, machine_access, machines
from hanse.edge.datasets import proposals
from hanse.ui import owner_views
from tests.process import federations, running
from tests.process import machines as sites
from tests.process.machines import TRAINING

pytestmark = [pytest.mark.process, pytest.mark.slow, pytest.mark.machine]

Reason = reasons.ClusterReason


@pytest.fixture
def place(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("m")


@pytest.fixture
def data(place: Path) -> Path:
    (place / "data").mkdir()
    (place / "data" / "rows.csv").write_text("age\n63\n")
    return place / "data"


def faults(site: sites.Site) -> dict[str, str]:
    findings = site.document("doctor", status=1)
    return {finding["name"]: finding["found"] for finding in findings if finding["result"] == "failed"}


def page_problems(site: sites.Site) -> str:
    edge = machine_access.OnMachine(Session(), machines.in_directory(site.directory))
    views = [
        *map(owner_views.policy, asyncio.run(edge.objects(access.POLICY))),
        *map(owner_views.dataset, asyncio.run(edge.objects(access.DATASET))),
    ]
    return " ".join(view["problem"] for view in views).strip()


@pytest.mark.promise("The audit log survives restarts, deleted trainings and leaving")
@pytest.mark.promise(
    "A machine without Kubernetes trains after its owner's approval, and resumes after a kill"
)
def test_an_owner_from_joining_to_leaving(place: Path, data: Path) -> None:
    scenario = sites.write_training(place / "scenario", rounds=3, hold=2)
    with sites.federation(place, scenario) as (hub, site):
        site.join(hub.invitation())
        assert "This creates or updates" in site.log.read_text()
        assert "$(MOUNT_PATH)/rows.csv" in site.hanse("datasets", "offer", "numbers", data)
        manifests = (site.at.resources / "numbers.yaml").read_text()
        site.until(lambda: site.document("approve"))
        assert site.document("policy", "test", "-f", scenario)["decision"] == "Waiting"
        site.until(lambda: "tiny/client_app.py" in site.hanse("approve", TRAINING, "--show"))
        assert not site.sandboxes()

        site.hanse("approve", TRAINING, "--yes")
        (state,) = site.held()
        assert [verdict["result"] for verdict in site.document("approve", "--decided")] == ["Approved"]
        assert (site.at.resources / "numbers.yaml").read_text() == manifests
        assert {finding["result"] for finding in site.document("doctor")} <= {"ok", "warning"}

        (state / "seen.json").unlink()
        site.end(signal.SIGKILL)
        site.until(lambda: not site.sandboxes())
        assert "does not run" in faults(site)["agent"]
        site.join()
        site.held()
        (state / "go").touch()
        site.until(lambda: hub.status()["phase"] == "Completed")
        assert np.all(load_file(hub.model())["bias"] == 1 + 2 + 3)
        hub.do(hub.coordinator.store.delete(*hub.key))
        site.until(lambda: not any(site.at.agent.clients.iterdir()))
        assert "client app loaded" in site.hanse("logs", TRAINING)
        assert "has no log of a client" in site.hanse("logs", "lab/absent", status=2)

        key = site.hanse("gate", "key").strip()
        replaced = site.document("gate", "replace-keys")
        assert replaced["gateKey"] != key
        site.until(lambda: site.hanse("gate", "key").strip() == replaced["gateKey"])
        site.hanse("audit", "verify")

        left = site.document("leave")
        assert left["hubTold"] is True
        assert (
            not any(map(os.path.exists, left["deleted"])) and str(site.at.agent.identity) in left["deleted"]
        )
        assert site.agent.wait() == 3
        lines = site.hanse("audit", "show", "-o", "json").splitlines()
        audited = [events.from_line(line.encode()).event for line in lines]
        replies = [event for event in audited if (event.kind, event.message_type) == ("Sent", "train")]
        assert {(event.training, event.round) for event in replies} == {(TRAINING, n) for n in (1, 2, 3)}
        site.hanse("audit", "verify")
        assert "add --yes" in site.hanse("leave", "--purge", status=2)
        assert (site.at.resources / "numbers.yaml").exists()
        site.hanse("leave", "--purge", "--yes")
        assert not list(site.at.resources.iterdir()) and (data / "rows.csv").exists()
        assert TRAINING in site.hanse("audit", "show")


@pytest.mark.promise("On a machine, no earlier rule stays in force because a manifest is invalid")
def test_an_invalid_manifest_and_a_stop_each_end_the_client(place: Path, data: Path) -> None:
    with sites.federation(place, sites.write_training(place / "scenario", hold=2)) as (hub, site):
        site.join(hub.invitation())
        site.declare("data", federations.dataset(data, {}))
        site.declare("rules", federations.policy([federations.allow_all()]))
        site.held()

        site.declare("rules", federations.policy([federations.allow_all() | {"efect": "Deny"}]))
        site.until(
            lambda: not site.sandboxes() and "manifests have a fault" in hub.entry().get("message", "")
        )
        assert "rules.yaml" in faults(site)["manifests"] and "efect" in faults(site)["manifests"]
        assert "efect" in page_problems(site)
        assert "efect" not in json.dumps(hub.status())

        site.hanse("policy", "stop", TRAINING)
        site.declare("rules", federations.policy([federations.allow_all()]))
        site.until(lambda: "stopped-by-owner" in hub.entry().get("message", ""))
        assert not site.sandboxes()
        site.until(lambda: not page_problems(site))


def test_what_a_machine_cannot_do_is_refused_before_an_approval(place: Path, data: Path) -> None:
    scenario = sites.write_training(place / "scenario", client={"image": "example.org/own:1"})
    rule = federations.allow_all() | {"approval": "Manual"}
    with sites.federation(place, scenario) as (hub, site):

        def is_refused(reason: Reason, words: str) -> None:
            site.until(lambda: words in hub.entry().get("message", ""))
            assert hub.entry()["reason"] == reason
            assert not site.sandboxes()

        site.join(hub.invitation())
        site.declare("data", federations.dataset(data, {}))
        site.declare("rules", federations.policy([rule]))
        is_refused(Reason.IMAGE_NOT_ALLOWED, "runs no images")
        assert site.document("approve") == []
        assert "runs no images" in site.hanse("policy", "test", "-f", scenario, status=1)

        site.declare("rules", federations.policy([rule | {"limits": {"memory": "1Gi"}}]))
        hub.change(client=None)
        is_refused(Reason.LIMIT_EXCEEDED, "limits memory, and this machine cannot enforce that")


@pytest.mark.promise("A machine gives no client a dataset with a socket in it")
def test_a_socket_in_the_data_set_keeps_the_client_from_starting(place: Path, data: Path) -> None:
    with (
        sites.federation(place, sites.write_training(place / "scenario")) as (hub, site),
        socket.socket(socket.AF_UNIX) as listener,
    ):
        site.join(hub.invitation())
        listener.bind(str(data / "anna.sock"))
        assert "anna.sock is a socket" in site.hanse("datasets", "offer", "numbers", data, status=2)
        site.declare("data", federations.dataset(data, {}))
        site.declare("rules", federations.policy([federations.allow_all()]))
        site.until(lambda: hub.entry().get("reason") == Reason.DATASET_UNAVAILABLE)
        assert "anna" not in json.dumps(hub.status())
        assert "anna.sock is a socket" in faults(site)["manifests"]
        site.until(lambda: "anna.sock is a socket" in page_problems(site))
        assert not list(site.at.agent.logs.glob("client-*"))


def test_a_corrected_directory_replaces_the_client_in_the_same_round(place: Path, data: Path) -> None:
    reading = 'def look(context):\n    return pathlib.Path(context.node_config["data"]).read_text()'
    app = sites.CLIENT_APP.replace("def look(context):\n    return {}", reading)
    clean = place / "clean"
    clean.mkdir()
    (clean / "rows.csv").write_text("age\n60\n")
    scenario = sites.write_training(place / "scenario", rounds=3, hold=2, client_app=app)
    with sites.federation(place, scenario) as (hub, site):
        site.join(hub.invitation())
        site.hanse("datasets", "offer", "numbers", data)
        site.declare("rules", federations.policy([federations.allow_all()]))
        (state,) = site.held()
        assert json.loads((state / "seen.json").read_text()) == "age\n63\n"
        manifest = site.at.resources / "numbers.yaml"
        (place / "edited").write_text(manifest.read_text().replace(str(data), str(clean)))
        (place / "edited").replace(manifest)
        site.until(lambda: json.loads((state / "seen.json").read_text()) == "age\n60\n")
        (state / "go").touch()
        site.until(lambda: hub.status().get("phase") == "Completed")
        assert np.all(load_file(hub.model())["bias"] == 1 + 2 + 3)


def test_an_owner_takes_the_file_of_a_handout_and_the_other_owners_keys(place: Path, data: Path) -> None:
    masks = {"secureAggregation": {"knownMembers": 3}}
    rule = {"name": "trial", "datasets": ["trial"], "approval": "Manual", "privacy": masks}
    proposed = {"nodeConfig": {"data": "$(MOUNT_PATH)"}, "columns": {"allow": ["age", "sex"]}}
    documents = proposals.Proposal("trial", proposed, rule).to_manifests()
    (place / "columns.json").write_text('{"label": "age", "target": [60, 9], "numbers": {"sex": [0, 1]}}')
    documents[0]["metadata"]["annotations"] = offered_columns.annotate(place / "columns.json", {"person": ""})
    (place / "edge-1.yaml").write_text(yaml.safe_dump_all(documents))
    with sites.federation(place, sites.write_training(place / "scenario")) as (hub, site):
        site.join(hub.invitation())

        offered = site.document(
            "datasets", "offer", "trial", data, "--from", place / "edge-1.yaml", "--examples", 90
        )
        site.hanse("gate", "trust", f"bern=sha256:{'a' * 64}")
        assert "knows bern, chur" in site.hanse("gate", "trust", f"chur=sha256:{'b' * 64}")

        assert offered["gateKey"] == site.hanse("gate", "key").strip()
        about_list, about_model = offered["warnings"]
        assert about_list == "spec.columns names sex, and no table has that column"
        assert about_model.startswith("this edge will refuse") and "sex is missing" in about_model
        dataset, policy = (item["spec"] for item in yaml.safe_load_all(Path(offered["file"]).read_text()))
        assert (dataset["volume"], dataset["declare"]) == (
            {"hostPath": {"path": str(data)}},
            {"examples": 90},
        )
        assert policy["rules"] == [rule]


def test_an_edge_on_the_machine_hides_no_simulated_model(place: Path) -> None:
    scenario = sites.write_training(place / "scenario")
    (work := place / "work").mkdir()
    running.complete(work, "simulate", scenario)
    with sites.federation(place, scenario) as (hub, site):
        site.join(hub.invitation())

        def fetch(target: str) -> np.ndarray:
            environment = {machines.VARIABLE: str(site.directory)}
            words = ("models", "fetch", federations.NAME, "--to", target)
            run = running.complete(work, *words, environment=environment)
            assert run.process.returncode == 0, run.stderr
            return load_file(work / target / "model.safetensors")["bias"]

        assert "this edge has no shared model" in site.hanse("models", "fetch", federations.NAME, status=2)
        assert np.all(fetch("with-agent") == 1 + 2)
        site.end()
        assert "the agent does not run" in site.hanse("models", "fetch", federations.NAME, status=2)
        assert np.all(fetch("without-agent") == 1 + 2)
