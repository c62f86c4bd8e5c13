"""The arguments of `hanse.Hub` and `hanse.Edge` that a small API server in memory can show."""

import asyncio
import base64
import datetime as dt
import json
import threading

import pytest

import hanse
from coordinator.operator.aggregators import aggregator_workloads
from coordinator.operator.enrollment import authority
from coordinator.operator.planning import run_identity
from federation.runtime import pods
from hanse.edge.membership import join_progress
from tests.fakes import api_server, resources, stored_models, terminal

HOSPITALS = "FederatedTraining", "hospitals", "cardiology"


@pytest.fixture
def cluster(tmp_path, monkeypatch):
    """The server has its own thread, because each method under test blocks."""
    monkeypatch.chdir(tmp_path)
    server = api_server.ApiServer(tmp_path)
    with asyncio.Runner(loop_factory=asyncio.new_event_loop) as runner:
        runner.run(server.__aenter__())
        loop = runner.get_loop()
        thread = threading.Thread(target=loop.run_forever)
        thread.start()
        yield terminal.Terminal(server.kubeconfig)
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        runner.run(server.__aexit__())


@pytest.fixture
def hub(cluster):
    return hanse.Hub(cluster.kubeconfig, namespace="cardiology", hub_namespace="center")


@pytest.fixture
def edge(cluster):
    return hanse.Edge(cluster.kubeconfig, namespace="site")


def build_manifest(kind: str, name: str, namespace: str, **parts) -> dict:
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "namespace": namespace}, **parts}


def test_trainings_are_filtered_and_sorted(cluster, hub):
    for name, auc in (("a", "0.7"), ("b", "0.9"), ("c", "0.6")):
        metrics = [{"round": 1, "phase": "Evaluate", "values": {"auc": auc}}]
        cluster.put(resources.training(name, status={"phase": "Completed", "metrics": metrics}))
    assert [run.metrics["auc"] for run in hub.runs(where="auc>0.65")] == [0.7, 0.9]
    assert [run.metrics["auc"] for run in hub.runs(sort="auc")] == [0.9, 0.7, 0.6]
    assert [run.metrics["auc"] for run in hub.runs(sort="auc", reverse=True)] == [0.6, 0.7, 0.9]


def test_a_log_is_limited_to_its_tail_and_to_one_process(cluster, hub):
    cluster.put(resources.training(status={"phase": "Completed"}))
    job = aggregator_workloads.workload_name(run_identity.read_run(cluster.get(*HOSPITALS)).id)
    cluster.put(build_manifest("ConfigMap", pods.log_name(job), "cardiology", data={pods.LOG_KEY: "a\nb\n"}))
    assert [row["line"] for row in hub.logs("hospitals")] == ["a", "b"]
    assert [row["line"] for row in hub.logs("hospitals", tail=1)] == ["b"]
    with pytest.raises(hanse.Refused, match=r"no line of bern\.client"):
        hub.run("hospitals").logs("bern.client")


def test_a_served_training_starts_over_only_with_replace(cluster, hub):
    service = resources.resource("ModelService", "risk", "cardiology", {"model": {"training": "hospitals"}})
    cluster.put(resources.training(status={"phase": "Completed"}), service)
    with pytest.raises(hanse.Refused, match="Pass replace=True"):
        hub.apply(stored_models.HOSPITALS, watch=False)
    assert hub.run("hospitals").state == "Completed"
    assert hub.apply(stored_models.HOSPITALS, watch=False, replace=True).state == "Pending"


def test_datasets_are_selected_by_their_labels(cluster, hub):
    for name, region in (("bern", "alps"), ("kiel", "coast")):
        status = {"datasets": [{"name": f"{name}-rows", "labels": {"region": region}}]}
        cluster.put(resources.resource("EdgeCluster", name, "", {"acceptance": "Accepted"}, status))
    assert len(hub.datasets()) == 2
    assert [row["name"] for row in hub.datasets("region=coast")] == ["kiel-rows"]


def test_a_token_has_the_given_lifetime_and_approval(cluster, hub):
    before = dt.datetime.now(dt.UTC).replace(microsecond=0)
    files = authority.new_ca("hanse.local", before).files
    encoded_files = {name: base64.b64encode(pem).decode() for name, pem in files.items()}
    cluster.put(build_manifest("Secret", "hanse-ca", "center", data=encoded_files))
    token = hub.create_token(expires="2h", approve=True, address="hub.invalid:443")
    created_at = dt.datetime.fromisoformat(token["expiresAt"]) - dt.timedelta(hours=2)
    assert before <= created_at <= dt.datetime.now(dt.UTC)
    assert token["approves"]


@pytest.mark.parametrize("method", ["model", "report"])
def test_a_run_looks_for_the_hub_in_its_namespace(cluster, hub, method):
    model = {"uri": "pvc://models/hospitals/1", "round": 1, "sha256": "0" * 64}
    cluster.put(resources.training(status={"phase": "Completed", "model": model}))
    with pytest.raises(hanse.Refused, match=r"no Deployment \S+ in center"):
        getattr(hub.run("hospitals"), method)()


def test_a_report_waits_for_its_comparison_until_the_timeout(cluster, hub, tmp_path, capsys):
    directory = stored_models.of_hospitals(tmp_path / "store", version=1)
    card = json.loads((directory / "card.json").read_text())
    reply = {"outcome": "Reported", "metrics": {"auc": 0.8}}
    card["kept_metrics"] = {"Evaluate": {"clusters": {"bern": reply, "kiel": reply}}}
    (directory / "card.json").write_text(json.dumps(card))
    model = {"uri": directory.as_uri(), "round": 1, "sha256": card["sha256"]}
    cluster.put(resources.training(status={"phase": "Completed", "model": model}))
    run = hub.run("hospitals")

    run.report()
    assert len(hub.runs()) == 1
    run.report(compare=True, timeout=0.1)  # no coordinator runs the comparison
    assert "stopped waiting after 0.1 s" in capsys.readouterr().err


def test_a_stop_is_undone_for_one_training(cluster, edge):
    edge.stop("lab/a")
    edge.stop("lab/b")
    edge.stop("lab/a", undo=True)
    (policy,) = cluster.do(lambda api: api.list("EdgePolicy", "site")).items
    (rule,) = policy["spec"]["rules"]
    assert (rule["effect"], rule["trainings"]) == ("Deny", [{"namespace": "lab", "name": "b"}])


def test_a_training_that_the_agent_has_not_described_is_listed_but_not_approved(cluster, edge):
    cluster.put(
        resources.resource("EdgePolicy", "owner", "site", {}, {"awaitingApproval": ["lab/a", "lab/b"]})
    )
    assert [row["training"] for row in edge.waiting()] == ["lab/a", "lab/b"]
    with pytest.raises(hanse.Refused, match="lab/b is not among them"):
        edge.approve("lab/b")
    assert not list(edge.decided())


def test_budgets_are_those_of_the_edges_namespace(cluster, edge):
    for namespace, epsilon in (("site", "3"), ("hanse", "8")):
        spec = {"name": "rows", "privacy": {"unit": "Record", "epsilon": epsilon, "delta": "1e-6"}}
        cluster.put(resources.resource("EdgeDataset", "rows", namespace, spec))
    assert [(row["dataset"], row["epsilon"]) for row in edge.budgets()] == [("rows", "3")]


@pytest.mark.slow
def test_leaving_waits_for_the_pods_until_the_timeout(cluster, edge):
    agent = build_manifest("Deployment", "hanse-agent", "site", apiVersion="apps/v1")
    pod = build_manifest("Pod", "agent", "site", spec={"containers": []}, status={"phase": "Running"})
    pod["metadata"]["labels"] = dict(label.split("=") for label in join_progress.AGENT_PODS.split(","))
    cluster.put(resources.namespace("site"), agent, pod)
    with pytest.raises(hanse.Failed, match="still run after 1 s"):
        edge.leave(timeout=1)
