"""What becomes of workloads and watches while an API server refuses, and once it no longer does."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import datetime as dt
import pathlib
from collections.abc import AsyncIterator

import pytest
import structlog.testing

from coordinator.operator.controllers import informer
from edge_agent.agent.clients import client_workloads, kept_logs
from edge_agent.agent.platforms import identity_secret
from federation.kube import client, errors, kinds, stores
from federation.runtime import informer_cache, interface, jobs, pods
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.hub import cluster_logs
from tests.fakes import api_server, kubelet, waiting

NAMESPACE = "hospitals"
WORKLOAD = interface.Workload(
    name="client",
    argv=("python", "-m", "program"),
    directory=pathlib.PurePosixPath("/hanse"),
    image="example.org/client:1",
    files={"config.json": b"{}"},
    pod=interface.Pod(namespace=NAMESPACE, egress=()),
)


@pytest.fixture
async def server(tmp_path: pathlib.Path) -> AsyncIterator[api_server.ApiServer]:
    async with api_server.ApiServer(tmp_path) as running:
        yield running


@pytest.fixture
async def runtime(server: api_server.ApiServer, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[jobs.Jobs]:
    monkeypatch.setattr(informer_cache, "RETRY_SECONDS", 0.01)
    async with await client.Client.connect(server.kubeconfig, patience_seconds=0.5) as api:
        running = jobs.Jobs(api, [NAMESPACE], owner="test")
        yield running
        await running.close(0)


@pytest.fixture
async def node(server: api_server.ApiServer) -> AsyncIterator[kubelet.Kubelet]:
    async with (
        await client.Client.connect(server.kubeconfig) as api,
        kubelet.Kubelet(api, NAMESPACE) as fake_node,
    ):
        yield fake_node


async def until_exited(runtime: interface.Runtime) -> list[interface.WorkloadEvent]:
    received: list[interface.WorkloadEvent] = []
    async with asyncio.timeout(30), contextlib.aclosing(runtime.events()) as events:
        async for event in events:
            received.append(event)
            if isinstance(event, interface.Exited):
                break
    return received


async def test_the_last_lines_of_a_log_outlive_the_job(
    server: api_server.ApiServer, runtime: jobs.Jobs, node: kubelet.Kubelet
) -> None:
    """As long as the object that it was for. Those of the next start take their place."""
    server.logs["client-pod"] = "".join(f"line {number}\n" for number in range(600))
    keep_log = pods.keep_log("hanse.dev/v1alpha1", "FederatedTraining", "heart", "uid-heart")
    workload = dataclasses.replace(WORKLOAD, pod=dataclasses.replace(WORKLOAD.pod, annotations=keep_log))
    async with await client.Client.connect(server.kubeconfig) as api:
        for last in ("line 599", "the end"):
            server.logs["client-pod"] += f"{last}\n"
            await runtime.start(workload)
            await node.run("client")
            await node.end("client", 0)
            exited = (await until_exited(runtime))[-1]
            assert isinstance(exited, interface.Exited)
            assert (len(exited.log_tail), exited.log_tail[-1]) == (interface.LOG_TAIL_LINES, last)
            assert server.names("jobs") == []
            stored = await api.get("ConfigMap", pods.log_name("client"), NAMESPACE)
            lines = stored["data"][pods.LOG_KEY].splitlines()
            assert (len(lines), lines[-1]) == (interface.KEPT_LOG_LINES, last)
            assert [owner["uid"] for owner in stored["metadata"]["ownerReferences"]] == ["uid-heart"]


async def test_the_log_of_an_evicted_pod_is_read_before_its_node_deletes_it(
    server: api_server.ApiServer, runtime: jobs.Jobs, node: kubelet.Kubelet
) -> None:
    server.logs["client-pod"] = "writes all rows\n"
    await runtime.start(WORKLOAD)
    await node.run("client")
    await node.warn("client", "Evicted", "Pod ephemeral local storage usage exceeds the total limit")
    await waiting.until_async(lambda: "client-pod" in server.sent_logs)
    server.logs["client-pod"] = ""
    await node.end("client", 137)
    assert (await until_exited(runtime))[-1].log_tail == ("writes all rows",)


@pytest.mark.promise("The owner of an edge can read the log of a client for a week after its end")
async def test_a_clients_last_lines_stay_at_its_edge_for_a_week(
    server: api_server.ApiServer, runtime: jobs.Jobs, node: kubelet.Kubelet
) -> None:
    """`hanse logs` finds them by the training, on a cluster that knows no trainings."""
    del server.served["federatedtrainings"]
    server.logs["client-pod"] = "epoch 1\nepoch 2\n"
    labels = {**client_workloads.LABELS, "hanse.dev/training": "heart", "hanse.dev/training-namespace": "lab"}
    pod = dataclasses.replace(WORKLOAD.pod, annotations=pods.KEEP_LOG, labels=labels)
    await runtime.start(dataclasses.replace(WORKLOAD, pod=pod))
    await node.run("client")
    await node.end("client", 0)
    await until_exited(runtime)
    async with await client.Client.connect(server.kubeconfig) as api:

        async def shown(training: str) -> list[tuple[str, str]]:
            printed: list[tuple[str, str]] = []
            await cluster_logs.read(
                Session().with_api(api),
                training,
                tail=0,
                follow=False,
                on_line=lambda *line: printed.append(line),
                edge_namespace=NAMESPACE,
            )
            return printed

        assert await shown("lab/heart") == [("client", "epoch 1"), ("client", "epoch 2")]
        with pytest.raises(Refused, match="has no log of a client of lab/other"):
            await shown("lab/other")
        assert "epoch" not in str((await api.list("ConfigMap", NAMESPACE)).items), "the role view reads these"
        created_at = dt.datetime(2026, 3, 1, 12, tzinfo=dt.UTC)  # by this server's clock
        await kept_logs.prune(api, NAMESPACE, created_at + dt.timedelta(days=6))
        assert await shown("lab/heart")
        await kept_logs.prune(api, NAMESPACE, created_at + dt.timedelta(days=8))
        with pytest.raises(Refused, match="the logs of ended clients stay for a week"):
            await shown("lab/heart")
        with pytest.raises(errors.NotFound):
            await api.get("Secret", pods.log_name("client"), NAMESPACE)


@pytest.mark.parametrize("status", [409, 429], ids=["a race for a quota", "too many requests"])
async def test_a_start_that_the_api_server_wants_again_is_made(
    server: api_server.ApiServer, runtime: jobs.Jobs, status: int
) -> None:
    """Of two starts that use one quota at the same time, one is refused in the words for a changed object."""
    server.refuse("POST", "jobs", status, times=1)
    server.refuse("POST", "secrets", status, times=1)
    await runtime.start(WORKLOAD)
    assert server.names("jobs") == ["client"]


async def test_an_older_api_server_is_spared_the_fields_that_it_lacks(
    server: api_server.ApiServer, runtime: jobs.Jobs, node: kubelet.Kubelet
) -> None:
    """Kubernetes 1.33 rejects a Job with a restart rule for its container. The workload runs without the
    rule.
    """
    server.unknown_fields = {"restartPolicyRules"}
    pod = dataclasses.replace(WORKLOAD.pod, restarts_in_place=3)
    await runtime.start(dataclasses.replace(WORKLOAD, pod=pod))
    (container,) = (await node.pod_of("client"))["spec"]["containers"]
    assert "restartPolicy" not in container


async def test_openshift_chooses_the_user_and_groups_of_each_pod(
    server: api_server.ApiServer, runtime: jobs.Jobs, node: kubelet.Kubelet
) -> None:
    """Its constraint `restricted-v2` refuses a pod with a user or fsGroup outside the namespace's range."""
    constraints = kinds.Kind(
        "security.openshift.io", "v1", "SecurityContextConstraints", "constraints", namespaced=False
    )
    server.served[constraints.plural] = constraints
    await runtime.start(WORKLOAD)
    context = (await node.pod_of("client"))["spec"]["securityContext"]
    assert context["runAsNonRoot"]
    assert not {"runAsUser", "runAsGroup", "fsGroup"} & context.keys()


@pytest.mark.parametrize("status", [401, 403, 500])
async def test_the_end_of_a_workload_is_told_once_its_job_may_be_removed(
    server: api_server.ApiServer, runtime: jobs.Jobs, node: kubelet.Kubelet, status: int
) -> None:
    """Until then the runtime reports why the workload has not ended."""
    await runtime.start(WORKLOAD)
    await node.run("client")
    refusal = server.refuse("DELETE", "jobs", status, times=jobs.REPORT_AFTER_ATTEMPTS)
    await node.end("client", 0)
    events = await until_exited(runtime)
    assert [type(event) for event in events] == [interface.Started, interface.Waiting, interface.Exited]
    assert isinstance(events[1], interface.Waiting)
    assert api_server.MESSAGES[status][1] in events[1].message or status == 401
    assert (refusal.times, server.names("jobs"), server.names("secrets")) == (0, [], [])


@pytest.mark.parametrize("status", [401, 403, 500])
async def test_what_began_before_the_api_server_let_it_be_seen_is_found(
    server: api_server.ApiServer, runtime: jobs.Jobs, status: int
) -> None:
    """Roles and tokens of a pod that has just started may not be known yet."""
    server.refuse("GET", "jobs", status, times=3)
    server.refuse("WATCH", "pods", status, times=3)
    assert await runtime.list() == ()


async def until_added(changes: asyncio.Queue[stores.Change], name: str) -> None:
    async with asyncio.timeout(60):
        while (change := await changes.get()).type != "ADDED":
            pass
    assert change.object["metadata"]["name"] == name


@contextlib.asynccontextmanager
async def feeding(
    api: client.Client, server: api_server.ApiServer
) -> AsyncIterator[asyncio.Queue[stores.Change]]:
    sink: asyncio.Queue[stores.Change] = asyncio.Queue()
    running = asyncio.create_task(informer.Informer(api, sink.put_nowait, kubeconfig=server.kubeconfig).run())
    try:
        yield sink
        assert not running.done(), running
    finally:
        running.cancel()
        await asyncio.gather(running, return_exceptions=True)


def cluster(name: str) -> client.Object:
    return {"apiVersion": "hanse.dev/v1alpha1", "kind": "EdgeCluster", "metadata": {"name": name}, "spec": {}}


@pytest.mark.parametrize("times", [1, 3])
async def test_a_refused_token_does_not_end_the_hubs_watches(
    server: api_server.ApiServer, monkeypatch: pytest.MonkeyPatch, times: int
) -> None:
    """While an API server starts it may not know a token that is good."""
    monkeypatch.setattr(informer, "RETRY_SECONDS", 0.01)
    refusal = server.refuse("WATCH", "edgeclusters", 401, times=times)
    async with await client.Client.connect(server.kubeconfig) as api, feeding(api, server) as sink:
        await refusal.was_sent.wait()
        await server.until_asked("WATCH edgeclusters", times=times + 1)
        await api.create(cluster("zurich"))
        await until_added(sink, "zurich")


async def test_definitions_that_come_after_the_coordinator_are_picked_up(
    server: api_server.ApiServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    """People apply manifests in any order, and GitOps tools do."""
    monkeypatch.setattr(informer, "RETRY_SECONDS", 0.01)
    missing = {plural: server.served.pop(plural) for plural in ("edgeclusters", "federatedtrainings")}
    async with await client.Client.connect(server.kubeconfig) as api, feeding(api, server) as sink:
        await server.until_asked("GET edgeclusters", times=2)
        server.served |= missing
        await server.until_asked("WATCH edgeclusters", times=1)
        await api.create(cluster("zurich"))
        await until_added(sink, "zurich")


async def test_an_agent_waits_until_it_may_read_its_identity(
    server: api_server.ApiServer, tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The role of a pod that has just started may not be known yet."""
    monkeypatch.setattr(identity_secret, "RETRY_SECONDS", 0.01)
    refusal = server.refuse("GET", "secrets", 403, times=2)
    async with await client.Client.connect(server.kubeconfig) as api:
        await identity_secret.IdentitySecret(api, NAMESPACE, tmp_path / "identity").fetch()
    assert refusal.times == 0


async def test_a_quiet_watch_is_renewed_without_a_warning_and_a_refused_one_does_not_count_as_open(
    server: api_server.ApiServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(client, "WATCH_SILENCE_SECONDS", 1.1)
    async with await client.Client.connect(server.kubeconfig) as api:
        with structlog.testing.capture_logs() as lines:
            watching = asyncio.ensure_future(anext(api.watch("Event", "1", NAMESPACE, labels="app")))
            await server.until_asked("WATCH events", 2)
        assert not [line for line in lines if line["log_level"] == "warning" and "broke" in line["error"]]
        await waiting.until_async(lambda: api.is_watching("Event", "app"))
        server.refuse("WATCH", "events", 403)
        with pytest.raises(errors.Forbidden):
            await watching
        assert not api.is_watching("Event", "app")
