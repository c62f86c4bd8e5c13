"""`hanse.Hub` and `hanse.Edge` against a real API server."""

import asyncio
import datetime as dt
import json

import pytest

import hanse
from coordinator.operator.enrollment import authority
from coordinator.operator.planning import runs
from federation.api import training
from federation.kube import client, errors
from hanse.common.installed import bundled
from tests.fakes import controlplane, terminal
from tests.loopback.agent import join_steps

pytestmark = pytest.mark.controlplane

HOSPITALS = bundled.SIMULATIONS / "hospitals"


@pytest.fixture(scope="module")
def control_plane():
    """An API server of its own, because a join installs policies for the whole cluster."""
    if lacking := controlplane.missing():
        pytest.skip(lacking)
    plane = controlplane.start()
    yield plane
    plane.stop()


@pytest.fixture
def request_api(control_plane):
    """Call a method of the Kubernetes client, without an event loop of the test."""

    def call(method, *arguments):
        async def work():
            async with await client.Client.connect(control_plane.kubeconfig) as api:
                return await getattr(api, method)(*arguments)

        return asyncio.run(work())

    return call


def resource(kind, name, namespace=None, version="hanse.dev/v1alpha1", **parts):
    metadata = {"name": name, **({"namespace": namespace} if namespace else {})}
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **parts}


@pytest.mark.promise("Python suspends, resumes and deletes a training as the commands do")
def test_a_training_is_applied_suspended_resumed_and_deleted(control_plane, request_api, capsys):
    hub = hanse.Hub(control_plane.kubeconfig, namespace="from-python")
    run = hub.apply(HOSPITALS, watch=False)
    assert (run.id, run.state) == ("from-python/hospitals", "Pending")

    for change, is_suspended in ((hub.suspend, True), (hub.resume, False)):
        change("hospitals")
        assert (
            request_api("get", "FederatedTraining", "hospitals", "from-python")["spec"]["suspend"]
            is is_suspended
        )
    with pytest.raises(hanse.Refused, match="is Pending and its aggregator has no pod"):
        hub.logs("hospitals")
    with pytest.raises(hanse.Refused, match="from-python/hospitals is Pending, and only a failed training"):
        hub.retry("hospitals")
    with pytest.raises(hanse.Refused, match="there is no training from-python/other"):
        hub.delete("hospitals", "other")
    assert len(hub.runs()) == 1  # a wrong name deletes nothing

    hub.delete(run.id)
    assert "configmap from-python/hospitals-app, its packed app" in capsys.readouterr().err
    assert not hub.runs()
    with pytest.raises(errors.NotFound):
        request_api("get", "ConfigMap", "hospitals-app", "from-python")


def test_clusters_are_listed_approved_and_expelled(control_plane, request_api):
    hub = hanse.Hub(control_plane.kubeconfig)
    cluster = resource("EdgeCluster", "from-python", spec={"acceptance": "Pending"})
    request_api("apply", cluster)
    request_api(
        "replace_status",
        "EdgeCluster",
        "from-python",
        "",
        {"datasets": [{"name": "snakes", "labels": {"region": "python"}}]},
    )

    for change, acceptance in ((hub.approve, "Accepted"), (hub.expel, "Expelled")):
        change("from-python")
        assert [row["acceptance"] for row in hub.clusters() if row["name"] == "from-python"] == [acceptance]
    assert [row["name"] for row in hub.datasets("region=python")] == ["snakes"]
    with pytest.raises(hanse.Refused, match="nobody has not joined yet"):
        hub.approve("nobody")
    request_api("delete", "EdgeCluster", "from-python", "")


def test_a_token_is_created_listed_and_revoked(control_plane, request_api):
    request_api("apply", resource("Namespace", "python-hub", version="v1"))
    hub = hanse.Hub(control_plane.kubeconfig, hub_namespace="python-hub")
    with pytest.raises(hanse.Refused, match="the hub has no CA yet"):
        hub.create_token("zurich", address="hub.example.org:443")
    files = authority.new_ca("hanse.local", dt.datetime.now(dt.UTC)).files
    texts = {name: pem.decode() for name, pem in files.items()}
    request_api("apply", resource("Secret", "hanse-ca", "python-hub", "v1", stringData=texts))

    created = hub.create_token("zurich", expires="1h", approve=True, address="hub.example.org:443")
    assert f"--token {created['token']} --ca-hash {created['caHash']} --name zurich" in created["command"]
    (listed,) = hub.tokens()
    assert (listed["id"], listed["cluster"], listed["state"]) == (created["id"], "zurich", "Fresh")
    assert created["token"] not in json.dumps(listed)
    hub.revoke_token(listed["id"])
    assert not hub.tokens()

    edge = hanse.Edge(control_plane.kubeconfig, namespace="python-edge")
    with pytest.raises(hanse.Refused, match="missing --token"):
        edge.join(created["hub"], ca_hash=created["caHash"], name="zurich")
    with pytest.raises(hanse.Failed, match="the agent is not connected after 1 s"):  # no node runs its pod
        edge.join(
            created["hub"],
            token=created["token"],
            ca_hash=created["caHash"],
            name="zurich",
            skip_checks=True,
            timeout=1,
        )
    assert request_api("get", "Deployment", "hanse-agent", "python-edge")
    edge.leave()
    with pytest.raises(errors.NotFound):
        request_api("get", "Deployment", "hanse-agent", "python-edge")


@pytest.mark.parametrize(("kind", "method"), [(hanse.Hub, "clusters"), (hanse.Edge, "halt")])
def test_a_context_is_chosen_by_its_name(control_plane, kind, method):
    with pytest.raises(hanse.Error, match="elsewhere"):
        getattr(kind(control_plane.kubeconfig, context="elsewhere"), method)()


def test_each_argument_for_a_training_reaches_the_hub(control_plane, request_api, tmp_path, capsys):
    key = "FederatedTraining", "hospitals", "arguments"
    hub = hanse.Hub(control_plane.kubeconfig, namespace="arguments")
    with pytest.raises(hanse.Refused, match=r"absent\.sigstore\.json"):
        hub.apply(HOSPITALS, signatures=[tmp_path / "absent.sigstore.json"])
    settings = {"spec.retrainPolicy": "OnChange"}
    with pytest.raises(hanse.Error, match="after 1 s"):  # no coordinator runs it
        hub.apply(HOSPITALS, settings=settings, timeout=1, quiet=True)
    with pytest.raises(hanse.Error, match="after 1 s"):
        hub.watch("hospitals", timeout="1s", quiet=True)
    assert capsys.readouterr() == ("", "")

    hanse.Hub(control_plane.kubeconfig, namespace="arguments-2").apply(HOSPITALS, rounds=99, watch=False)
    assert [run.id for run in hub.runs()] == ["arguments/hospitals"]
    everywhere = hub.runs(all_namespaces=True, sort="num-server-rounds", reverse=True)
    assert everywhere[0].id == "arguments-2/hospitals"

    spec = training.read_spec(request_api("get", *key)["spec"])[0]
    digests = {"specDigest": runs.digest(spec), "fixedSpecDigest": runs.digest_fixed_fields(spec)}
    ended = {"phase": "Failed", "completedAt": "2027-01-01T02:00:00Z", "observedGeneration": 1}
    request_api("replace_status", *key, ended | digests)
    with pytest.raises(hanse.Error, match="alarm"):
        hub.retrain("hospitals", service="alarm", replace_failed=True)
    with pytest.raises(hanse.Error, match="replace"):
        hub.retrain("hospitals")
    assert hub.retrain("hospitals", replace_failed=True).started
    hanse.Hub(control_plane.kubeconfig).delete("arguments/hospitals", "arguments-2/hospitals")


def test_each_argument_of_a_join_reaches_the_edge(control_plane, request_api, capsys):
    def join(hub: str, **arguments) -> None:
        invitation = {
            "token": "hanse_abcdefgh." + "x" * 43,
            "ca_hash": "sha256:" + hub[0] * 64,
            "name": "bern",
        }
        edge.join(f"{hub}.invalid:443", **invitation, skip_checks=True, timeout=1, quiet=True, **arguments)

    edge = hanse.Edge(control_plane.kubeconfig, namespace="python-options")
    options = {
        "registry": "registry.invalid/team",
        "image_tag": "tag-7",
        "storage_class": "quick-disks",
        "proxy": "http://proxy.invalid:3128",
        "pull_secret": "pull-7",
    }
    with pytest.raises(hanse.Failed, match="not connected"):  # no node runs its pod
        join("a", labels={"region": "alps"}, client_state="claim", **options)
    assert capsys.readouterr() == ("", "")
    kinds = "Deployment", "ConfigMap", "PersistentVolumeClaim"
    installed = json.dumps([request_api("list", kind, "python-options").items for kind in kinds])
    assert [value for value in (*options.values(), "alps") if value not in installed] == []
    with pytest.raises(hanse.Refused, match="want claim or pod"):
        join("a", client_state="disk")
    join_steps.become_member(terminal.Terminal(control_plane.kubeconfig), "python-options")
    with pytest.raises(hanse.Refused, match="replace-hub"):
        join("b")
    with pytest.raises(hanse.Failed, match="not connected"):
        join("b", replace_hub=True, upload_limit="1Mbit", download_limit="2Mbit", client_state="pod")
    limits = request_api("get", "ConfigMap", "hanse-bandwidth", "python-options")["data"]
    assert limits == {"upload": "1Mbit", "download": "2Mbit"}
    assert '"client_state": "pod"' in str(request_api("list", "ConfigMap", "python-options").items)

    edge.halt()
    assert request_api("list", "EdgePolicy", "python-options").items
    edge.halt(undo=True)
    assert not request_api("list", "EdgePolicy", "python-options").items
    with pytest.raises(hanse.Refused, match="absent-rows"):
        edge.reload("absent-rows")
    with pytest.raises(hanse.Refused, match="soon"):
        edge.leave(timeout="soon")
    edge.leave()
