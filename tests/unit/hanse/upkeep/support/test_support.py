"""A support bundle has what explains a fault, and none of the secrets that were planted for it."""

import base64
import json
import operator
import pathlib
import tarfile
from typing import Any

import pytest

from edge_agent.agent.machine import agent_status
from hanse.upkeep.support import data_texts, redaction
from tests.fakes import api_server, resources, terminal
from tests.unit.hanse.cli.training import hub_terminals

hub = hub_terminals.hub

KEY = "-----BEGIN PRIVATE KEY-----\nPLANTED1\n-----END PRIVATE KEY-----"
LINES = [
    "joined with hanse_abcdefgh.PLANTED2" + "x" * 35,
    "GET https://ann:PLANTED3@proxy.example/x?X-Amz-Signature=PLANTED4",
    json.dumps({"event": "asked", "header": "Bearer PLANTED5abc", "api_key": "PLANTED6"}),
    "the store answers with PLANTED7-in-a-secret",
    KEY,
    json.dumps({"event": "client output", "level": "info", "timestamp": "", "line": "PLANTED9"}),
]
OF_A_LOG = {"app.kubernetes.io/component": "client-log"}
ROW = "63,male,angina"


def core(kind: str, name: str, namespace: str, labels: dict[str, str], **fields: Any) -> dict[str, Any]:
    metadata = {"name": name, "namespace": namespace, "labels": {"app.kubernetes.io/name": "hanse", **labels}}
    return {
        "apiVersion": "apps/v1" if kind == "Deployment" else "v1",
        "kind": kind,
        "metadata": metadata,
        **fields,
    }


def pod(name: str, namespace: str, component: str, last_words: str = "") -> dict[str, Any]:
    container = {"name": "main", "env": [{"name": "WANDB", "value": "PLANTED8"}]}
    status = {"containerStatuses": [{"name": "main", "state": {"terminated": {"message": last_words}}}]}
    labels = {"app.kubernetes.io/component": component, "hanse.dev/training": "risk"}
    return core("Pod", name, namespace, labels, spec={"containers": [container]}, status=status)


def secret(namespace: str) -> dict[str, Any]:
    return core(
        "Secret", "key", namespace, {}, data={"a": base64.b64encode(b"PLANTED7-in-a-secret").decode()}
    )


def bundle_of(server: api_server.ApiServer, path: pathlib.Path, *words: str) -> dict[str, str]:
    options = ("--to", path, "--kubeconfig", server.kubeconfig)
    result = terminal.hanse("support-bundle", *words, *options)
    assert result.exit_code == 0, (result.output, result.exception)
    with tarfile.open(path) as archive:
        return {entry.name.partition("/")[2]: archive.extractfile(entry).read().decode() for entry in archive}


@pytest.mark.promise("A support bundle has no keys or tokens, and an edge's has no logs of apps unless asked")
def test_an_edges_bundle_has_no_secret_and_no_row(
    hub: hub_terminals.ContextTerminal, tmp_path: pathlib.Path
) -> None:
    server = hub.server
    for manifest in (
        core("Deployment", "hanse-agent", "hanse", {}),
        core(
            "ConfigMap",
            "hanse-agent",
            "hanse",
            {},
            data={"config.json": '{"proxy": "http://a:PLANTED9@p"}'},
        ),
        core("ConfigMap", "rows", "hanse", {}, data={"data.csv": ROW}),
        core("ConfigMap", "ended-log", "hanse", OF_A_LOG),
        core("Secret", "ended-log", "hanse", OF_A_LOG, data={"log": base64.b64encode(ROW.encode()).decode()}),
        secret("hanse"),
        pod("agent", "hanse", "agent"),
        pod("client", "hanse", "client", last_words=ROW),
    ):
        hub.do(operator.methodcaller("create", manifest))
    server.logs["agent"] = "\n".join(
        [*LINES, json.dumps({"logger": "edge_agent.gate", "event": "copy ended", "message": ROW})]
    )
    server.logs["client"] = ROW
    usual = bundle_of(server, tmp_path / "usual.tar.gz")
    with_apps = bundle_of(server, tmp_path / "apps.tar.gz", "--app-logs")
    assert "copy ended" in usual["edge/logs/agent/main.log"] and "v1.36.3" in usual["versions.yaml"]
    assert "PLANTED" not in str([usual, with_apps]) and ROW not in str(usual)
    assert ROW in with_apps["edge/logs/client/main.log"] and ROW in with_apps["edge/logs/ended-log.log"]


def test_bundles_of_a_hub_and_a_training_have_no_secret_and_name_what_is_missing(
    hub: hub_terminals.ContextTerminal,
    tmp_path: pathlib.Path,
) -> None:
    app = {"source": {"path": "."}, "runConfig": {"hf-token": "PLANTED0", "rate": "0.1"}}
    server = hub.server
    for manifest in (
        core("Deployment", "hanse-coordinator", "hanse-system", {}),
        resources.training("risk", "heart", app=app, dataset="d"),
        *map(secret, ("hanse-system", "heart")),
        pod("coordinator", "hanse-system", "coordinator"),
        pod("aggregator", "heart", "aggregator"),
    ):
        hub.do(operator.methodcaller("create", manifest))
    server.logs |= dict.fromkeys(("coordinator", "aggregator"), "\n".join(LINES))
    server.refuse("GET", "events", 403)
    of_hub = bundle_of(server, tmp_path / "hub.tar.gz")
    of_training = bundle_of(server, tmp_path / "training.tar.gz", "heart/risk")
    assert "PLANTED" not in str([of_hub, of_training])
    assert "joined with" in of_hub["hub/logs/coordinator/main.log"]
    assert "joined with" in of_training["training/logs/aggregator/main.log"]
    assert "rate: '0.1'" in of_training["training/FederatedTraining.yaml"]
    assert of_hub["left-out.txt"].startswith("Event: ")


def test_the_name_of_a_secret_stays() -> None:
    model = {"credentials": {"secretName": "bucket-key"}}
    assert redaction.Redactor().document(model) == model


PATIENT = "scans/Rosa_Lind/ct.dcm"


def test_an_edges_bundle_names_no_file_of_the_data_and_keeps_hanses_sentences(
    hub: hub_terminals.ContextTerminal, tmp_path: pathlib.Path
) -> None:
    conditions = [
        {"type": "Available", "status": "False", "reason": "FetchFailed", "message": f"{PATIENT} is denied"},
        {"type": "Connected", "status": "False", "reason": "NoSession", "message": "the hub does not answer"},
    ]
    privacy = {"spentEpsilon": "0", "leftEpsilon": "1", "message": f"{PATIENT} has no person"}
    for manifest in (
        core("Deployment", "hanse-agent", "hanse", {}),
        pod("agent", "hanse", "agent"),
        resources.resource("EdgeDataset", "scans", "hanse", {"name": "scans"}),
    ):
        hub.do(operator.methodcaller("create", manifest))
    status = {"conditions": conditions, "privacy": privacy}
    hub.do(operator.methodcaller("replace_status", "EdgeDataset", "scans", "hanse", status))
    lines = [
        {"event": "assignment reported", "reason": "PolicyDenied", "message": "no rule allows it"},
        {"event": "assignment reported", "reason": "DatasetUnavailable", "message": PATIENT},
        {"event": "assignment reported", "reason": "OfALaterVersion", "message": PATIENT},
        {"event": "fetch failed", "detail": PATIENT},
        {"event": "data set not divided", "error": PATIENT},
        {"event": "route failed", "exception": f'Traceback\n  File "gate.py", line 3\nKeyError: {PATIENT}'},
    ]
    hub.server.logs["agent"] = "\n".join(map(json.dumps, lines))
    usual = str(bundle_of(hub.server, tmp_path / "usual.tar.gz"))
    assert "Rosa" not in usual
    assert all(text in usual for text in ("the hub does not answer", "no rule allows it", "gate.py"))
    assert "Rosa" in bundle_of(hub.server, tmp_path / "all.tar.gz", "--app-logs")["edge/EdgeDataset.yaml"]


def test_the_files_of_a_machines_agent_name_no_file_of_the_data() -> None:
    status = agent_status.AgentStatus(dataset_problems={"scans": f"the agent cannot read {PATIENT}"})
    report = {"datasets": [{"metadata": {"name": "scans"}, "status": {"privacy": {"message": PATIENT}}}]}
    for content in (status.model_dump(mode="json"), report):
        cleaned = str(data_texts.from_machine_file(content))
        assert "scans" in cleaned and "Rosa" not in cleaned


def test_a_trainings_bundle_has_the_coordinators_lines_about_it_and_no_others(
    hub: hub_terminals.ContextTerminal, tmp_path: pathlib.Path
) -> None:
    hub.do(operator.methodcaller("create", pod("leader", "hanse-system", "coordinator")))
    training = hub.do(operator.methodcaller("create", resources.training("risk", "heart", dataset="d")))
    lines = [
        {"event": "training changed phase", "training": "heart/risk"},
        {"event": "aggregator not stopped", "workload": f"aggregator-{training['metadata']['uid']}"},
        {"event": "of another training", "training": "heart/risk-2"},
        {"event": "of another team", "training": "open-heart/risk"},
    ]
    hub.server.logs["leader"] = "\n".join(map(json.dumps, lines))
    log = bundle_of(hub.server, tmp_path / "training.tar.gz", "heart/risk")["training/logs/leader.log"]
    assert list(map(json.loads, log.splitlines())) == lines[:2]


@pytest.mark.parametrize(
    "line",
    [
        json.dumps({"logger": "edge_agent.parts", "event": "worded in any way", "error": PATIENT}),
        json.dumps({"logger": "edge_agent.parts", "event": "link lost", "detail": PATIENT}),
        json.dumps({"logger": "federation.kube.client", "event": "read", "path": PATIENT, "new": [PATIENT]}),
        json.dumps({"logger": "asyncio", "event": f"Task exception was never retrieved: {PATIENT}"}),
        json.dumps(PATIENT),
        f"FileNotFoundError: {PATIENT}",
    ],
)
def test_only_what_is_known_to_be_safe_stays_in_a_log(line: str) -> None:
    assert "Rosa" not in data_texts.from_log_line(line)


def test_the_error_of_a_connection_stays_in_a_log() -> None:
    line = json.dumps(
        {"logger": "edge_agent.agent.hub_link", "event": "any words", "error": "no route", "round": 2}
    )
    assert data_texts.from_log_line(line) == line
