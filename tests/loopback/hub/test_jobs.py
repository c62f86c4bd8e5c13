"""The runtime over Kubernetes Jobs, against a real API server and its controllers; the node is a fake."""

from __future__ import annotations

import asyncio
import base64
import pathlib

import pytest

from federation.kube import client
from federation.runtime import interface, jobs, pods
from tests.fakes import controlplane, job_runtime, resources, stores
from tests.fakes.job_runtime import Place, nexts

place = job_runtime.place

pytestmark = pytest.mark.controlplane


async def test_a_workload_runs_to_its_end_and_leaves_nothing(place: Place) -> None:
    """The runtime reports Started, and Exited with the exit code. All objects that it created are deleted
    before Exited.
    """
    workload = place.workload(
        "client",
        secret_directories={pathlib.PurePosixPath("/identity"): {"tls.key": b"k"}},
        blobs={pathlib.PurePosixPath("/app"): b"x" * (2 * pods.BLOB_PART_BYTES)},
    )
    await place.runtime.start(workload)
    pod = await place.node.run("client")
    assert await nexts(place.runtime, 1) == [interface.Started("client", pod)]
    assert await place.runtime.list() == (interface.RunningWorkload("client", pod),)
    assert sorted(line.split()[0] for line in await place.left()) == sorted(
        ["Job", "Pod", "NetworkPolicy", "Secret", "Secret", "ConfigMap", "ConfigMap"]
    )
    await place.node.end("client", 3)
    assert await nexts(place.runtime, 1) == [interface.Exited("client", 3, None)]
    assert await place.left() == []
    assert await place.runtime.list() == ()


async def test_everything_stands_before_the_pod_does(place: Place) -> None:
    """The policy and all volumes' sources are older than the pod, so it never runs without them."""
    await place.runtime.start(place.workload("client"))
    pod = await place.node.pod_of("client")
    for kind, name in (("NetworkPolicy", "client"), ("Secret", "client-files")):
        created = await place.api.get(kind, name, place.namespace)
        assert int(created["metadata"]["resourceVersion"]) < int(pod["metadata"]["resourceVersion"])
        assert created["metadata"]["ownerReferences"][0]["kind"] == "Job"


async def test_stop_ends_the_pod_and_tells_how_it_ended(place: Place) -> None:
    """What the program made of the request is its exit status; afterwards nothing is left."""
    place.node.exit_code_when_asked = 0
    await place.runtime.start(place.workload("client"))
    pod = await place.node.run("client")
    await place.runtime.stop("client", 5)
    assert await place.left() == []
    assert await nexts(place.runtime, 2) == [
        interface.Started("client", pod),
        interface.Exited("client", 0, None),
    ]


async def test_a_pod_that_never_ran_is_stopped_too(place: Place) -> None:
    """The runtime reports its end without an exit status."""
    await place.runtime.start(place.workload("client"))
    await place.node.pod_of("client")
    await place.runtime.stop("client", 5)
    assert await nexts(place.runtime, 1) == [interface.Exited("client", None, None)]
    assert await place.left() == []


async def test_a_node_that_does_not_answer_is_not_waited_for(
    place: Place, monkeypatch: pytest.MonkeyPatch
) -> None:
    """After the grace the pod goes by force."""
    monkeypatch.setattr(jobs, "CLEAN_UP_SECONDS", 1.0)
    await place.runtime.start(place.workload("client"))
    await place.node.run("client")
    await nexts(place.runtime, 1)
    place.node.away = True
    await place.runtime.stop("client", 0)
    assert await place.left() == []


async def test_a_second_start_of_a_name_that_goes_on_is_refused(place: Place) -> None:
    """By this runtime and by another that has just come."""
    await place.runtime.start(place.workload("client"))
    with pytest.raises(interface.WorkloadExists):
        await place.runtime.start(place.workload("client"))
    second_runtime = jobs.Jobs(place.api, [place.namespace], owner="test")
    with pytest.raises(interface.WorkloadExists):
        await second_runtime.start(place.workload("client"))
    await second_runtime.close(0)


async def test_who_would_start_what_runs_is_told_how_it_is(place: Place) -> None:
    """A caller that takes over a workload may have missed the first report of its state."""
    await place.runtime.start(place.workload("client"))
    await place.node.run("client")
    started = await nexts(place.runtime, 1)
    with pytest.raises(interface.WorkloadExists):
        await place.runtime.start(place.workload("client"))
    assert await nexts(place.runtime, 1) == started


async def test_a_name_is_used_again_after_its_end(place: Place) -> None:
    """A start right after the end waits for what is left to be gone."""
    events = []
    for _ in range(2):
        await place.runtime.start(place.workload("client"))
        await place.node.run("client")
        await place.node.end("client", 0)
        events += await nexts(place.runtime, 2)
    assert [type(event).__name__ for event in events] == ["Started", "Exited", "Started", "Exited"]


async def test_a_start_does_not_wait_for_a_pod_that_somebody_holds(
    place: Place, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Users with permission to edit pods can add a finalizer to one. It does not delay other workloads."""
    monkeypatch.setattr(jobs, "PREDECESSOR_SECONDS", 0.2)
    await place.runtime.start(place.workload("client"))
    pod = await place.node.run("client")
    finalizer = {"metadata": {"finalizers": ["hanse.dev/held"]}}
    await place.api.patch("Pod", pod, place.namespace, finalizer)
    stopping = asyncio.create_task(place.runtime.stop("client", 0))
    await nexts(place.runtime, 1)
    await asyncio.sleep(0)  # the stop has begun
    with pytest.raises(interface.RuntimeUnavailable, match="remove its pod's finalizers"):
        await place.runtime.start(place.workload("client"))
    await place.api.patch("Pod", pod, place.namespace, {"metadata": {"finalizers": None}})
    await stopping
    assert await place.left() == []


async def test_who_comes_back_takes_over_what_runs(place: Place) -> None:
    """A closed runtime leaves its Jobs. The next runtime reports Started, and for a Job that ended meanwhile
    also Exited.
    """
    for name in ("goes-on", "ends"):
        await place.runtime.start(place.workload(name))
        await place.node.run(name)
    await nexts(place.runtime, 2)
    await place.runtime.close(0)
    await place.node.end("ends", 4)
    again = jobs.Jobs(place.api, [place.namespace], owner="test")
    events = await nexts(again, 3)
    assert {event.name for event in events if isinstance(event, interface.Started)} == {"goes-on", "ends"}
    assert interface.Exited("ends", 4, None) in events
    assert [running.name for running in await again.list()] == ["goes-on"]
    await again.stop("goes-on", 1)
    await again.close(0)
    assert await place.left() == []


async def test_another_owners_workloads_are_left_alone(place: Place) -> None:
    """A hub and an edge in one cluster do not see each other's."""
    await place.runtime.start(place.workload("client"))
    second_runtime = jobs.Jobs(place.api, [place.namespace], owner="coordinator")
    assert await second_runtime.list() == ()
    with pytest.raises(interface.WorkloadNotStarted, match="already exists"):
        await second_runtime.start(place.workload("client"))
    await second_runtime.close(0)
    assert [running.name for running in await place.runtime.list()] == ["client"]


async def test_a_start_whose_answer_was_lost_is_made_again(
    place: Place, control_plane: controlplane.ControlPlane
) -> None:
    """Exactly one pod is created, whether the API server received the request or not. A start that was half
    done is neither taken for a complete one nor an obstacle.
    """
    reached = True
    async with await client.Client.connect(control_plane.kubeconfig, allowed=lambda: reached) as api:
        runtime = jobs.Jobs(api, [place.namespace], owner="test")
        await runtime.list()
        reached = False
        with pytest.raises(interface.RuntimeUnavailable, match="not started yet"):
            await runtime.start(place.workload("unheard"))
        reached = True
        await place.api.create(pods.job(pods.owned(place.workload("heard"), "test")))
        for name in ("unheard", "heard"):
            await start(runtime, place.workload(name))
            await place.node.run(name)
        assert [running.name for running in await runtime.list()] == ["heard", "unheard"]
        await runtime.close(0)


async def start(runtime: interface.Runtime, workload: interface.Workload) -> None:
    """Start the workload, and repeat this while the error says that another attempt may help."""
    while True:
        try:
            return await runtime.start(workload)
        except interface.RuntimeUnavailable:
            await asyncio.sleep(0.1)


async def test_half_a_start_is_removed_by_who_comes_next(place: Place) -> None:
    """Its maker died after the Job and one Secret: neither a pod nor anything else comes of it."""
    workload = pods.owned(place.workload("client"), "test")
    job = await place.api.create(pods.job(workload))
    await place.api.create(pods.dependents(workload, job["metadata"]["uid"])[1])
    assert await place.runtime.list() == ()
    await place.runtime.start(place.workload("client"))
    await place.node.run("client")
    assert [type(event).__name__ for event in await nexts(place.runtime, 1)] == ["Started"]


async def test_what_the_server_refuses_is_said_and_leaves_nothing(place: Place) -> None:
    """A name that is no namespace, a Secret with a bad key: the server's words come through."""
    broken = place.workload("client", secret_directories={pathlib.PurePosixPath("/s"): {"no/slash": b""}})
    with pytest.raises(interface.WorkloadNotStarted, match="no/slash"):
        await place.runtime.start(broken)
    with pytest.raises(interface.WorkloadNotStarted, match="namespace elsewhere is not watched here"):
        await place.runtime.start(place.workload("client", namespace="elsewhere"))
    await place.runtime.start(place.workload("client"))  # waits until the first is gone
    await place.runtime.stop("client", 0)
    assert await place.left() == []


async def test_a_pod_that_comes_as_its_job_goes_is_removed(place: Place) -> None:
    """The Job's controller may create a pod at the same moment. This pod has no owner, so Kubernetes would
    not delete it.
    """
    workload = pods.owned(place.workload("client"), "test")
    template = pods.job(workload)["spec"]["template"]
    stray = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "client-late", "namespace": place.namespace, **template["metadata"]},
        "spec": {**template["spec"], "volumes": [], "nodeSelector": {"no": "node"}},
    }
    for container in stray["spec"]["containers"]:
        container["volumeMounts"] = []

    async def create_late(verb: str, kind: object = None, *_: object) -> None:
        if (verb, kind) == ("delete", "Job"):
            await place.api.create(stray)

    await place.runtime.start(place.workload("client"))
    await place.node.run("client")
    place.runtime_api.after = create_late
    await place.runtime.stop("client", 0)
    assert await place.left() == []


async def test_a_pod_that_pod_security_refuses_is_not_admitted(place: Place) -> None:
    """The reason is in the Job's Events. The runtime reports it with the server's message and a next step."""
    mount = interface.Mount(pathlib.PurePosixPath("/data"), {"hostPath": {"path": "/data"}})
    await place.runtime.start(place.workload("client", mounts=(mount,)))
    (waiting,) = await nexts(place.runtime, 1)
    assert isinstance(waiting, interface.Waiting)
    assert waiting.reason == "NotAdmitted"
    assert 'violates PodSecurity "restricted' in waiting.message
    assert "hostPath" in waiting.message


async def test_the_pod_itself_is_admitted_by_restricted_pod_security(place: Place) -> None:
    """With a claim for its data and everything else that a client has."""
    mount = interface.Mount(pathlib.PurePosixPath("/data"), {"persistentVolumeClaim": {"claimName": "data"}})
    await place.runtime.start(place.workload("client", mounts=(mount,), host_names={"hub": "192.0.2.1"}))
    pod = await place.node.pod_of("client")
    assert pod["spec"]["automountServiceAccountToken"] is False


async def test_why_a_pod_waits_is_told_once_and_then_that_it_runs(place: Place) -> None:
    """Reasons change, repeated ones are not told again."""
    await place.runtime.start(place.workload("client"))
    message = "0/1 nodes are available: 1 Insufficient memory. preemption: 0/1 nodes are available."
    await place.node.unschedulable("client", message)
    (waiting,) = await nexts(place.runtime, 1)
    assert isinstance(waiting, interface.Waiting)
    assert waiting.reason == "Unschedulable"
    assert "No node has enough memory free" in waiting.message
    await place.node.run("client")
    await place.node.say(
        (await place.node.pod_of("client"))["metadata"]["name"], phase="Running", state={"running": {}}
    )
    assert isinstance((await nexts(place.runtime, 1))[0], interface.Started)


async def test_a_workloads_last_words_are_its_reason(place: Place) -> None:
    """What it wrote into its termination log comes with its end."""
    await place.runtime.start(place.workload("client"))
    await place.node.run("client")
    words = (
        '{"reason": "NetworkOpen", "message": "The pod reaches what it must not; check the network plugin."}'
    )
    await place.node.end("client", 7, message=words)
    exited = (await nexts(place.runtime, 2))[1]
    message = "The pod reaches what it must not; check the network plugin."
    assert exited == interface.Exited("client", 7, None, (), "NetworkOpen", message, words)


async def test_a_job_that_somebody_deletes_is_told_as_removed(place: Place) -> None:
    """The runtime did not delete the Job, and reports this."""
    await place.runtime.start(place.workload("client"))
    await place.node.run("client")
    await nexts(place.runtime, 1)
    await place.api.delete("Job", "client", place.namespace)
    (exited,) = await nexts(place.runtime, 1)
    assert isinstance(exited, interface.Exited)
    assert exited.reason in ("", "Removed")
    assert await place.left() == []


async def test_nothing_is_asked_while_nothing_happens(place: Place) -> None:
    """A running workload costs three lists and three watches, once, and then no request."""
    await place.runtime.start(place.workload("client"))
    await place.node.run("client")
    await nexts(place.runtime, 1)
    before = dict(place.api.requests)
    await asyncio.sleep(3)  # longer than any retry or poll would wait
    assert dict(place.api.requests) == before


async def test_close_ends_the_events_and_leaves_the_jobs(place: Place) -> None:
    """After close nothing starts any more."""
    await place.runtime.start(place.workload("client"))
    await place.runtime.close(0)
    assert [event async for event in place.runtime.events()] == []
    assert "Job client" in await place.left()
    with pytest.raises(interface.RuntimeClosed):
        await place.runtime.start(place.workload("late"))


def forged(namespace: str, name: str, workload: str | None) -> dict[str, object]:
    """A Job that another user created with the runtime's labels."""
    labels = {pods.MANAGED_BY: pods.MANAGER, pods.OWNER_LABEL: "of-all"}
    labels |= {pods.WORKLOAD_LABEL: workload} if workload else {}
    container = {"name": "x", "image": "i"}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name, "namespace": namespace, "labels": labels},
        "spec": {
            "suspend": True,
            "template": {
                "metadata": {"labels": labels},
                "spec": {"restartPolicy": "Never", "containers": [container]},
            },
        },
    }


async def test_labels_on_the_objects_of_others_deceive_nobody(
    place: Place, control_plane: controlplane.ControlPlane
) -> None:
    """A user who may create Jobs in one namespace can neither stop a runtime from seeing its workloads nor
    take over workloads elsewhere.
    """
    stranger = f"{place.namespace}-stranger"
    async with await client.Client.connect(control_plane.kubeconfig) as api:
        await api.create(resources.namespace(stranger))
        await api.create(forged(stranger, "says-nothing", None))
        await api.create(forged(stranger, "says-another", "client"))
        runtime = jobs.Jobs(api, None, owner="of-all")
        assert await runtime.list() == ()
        await runtime.start(place.workload("client"))
        pod = await place.node.run("client")
        assert await nexts(runtime, 1) == [interface.Started("client", pod)]
        await api.create(forged(stranger, "client", "client"))
        await api.patch("Job", "client", stranger, {"spec": {"suspend": False}})
        await place.node.end("client", 3)
        assert await nexts(runtime, 1) == [interface.Exited("client", 3, None)]
        assert await api.get("Job", "client", stranger), "it is not ours to remove"
        await runtime.close(0)
        await api.delete("Namespace", stranger)


async def test_a_runtime_that_sees_nothing_any_more_says_so(place: Place) -> None:
    """The reader of its events ends and is restarted, instead of continuing without events."""

    async def fail_to_list(verb: str, *_: object) -> None:
        if verb == "list":
            raise KeyError("labels")

    api = stores.Intercepted(place.api)
    api.before = fail_to_list
    with pytest.raises(interface.RuntimeFailure, match="not seen any more"):
        await nexts(jobs.Jobs(api, [place.namespace], owner="test"), 1)


async def test_a_namesake_of_ours_gives_way_unread(place: Place) -> None:
    """A Secret that an earlier workload of that name left is replaced, and no Secret is read for that."""
    workload = place.workload("client")
    labels = {**pods.labels_of(pods.owned(workload, "test"))}
    left = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": "client-files", "namespace": place.namespace, "labels": labels},
        "data": {"config.json": base64.b64encode(b"old").decode()},
    }
    await place.api.create(left)
    gets = place.api.requests.get("get", 0)
    await place.runtime.start(workload)
    assert place.api.requests.get("get", 0) == gets
    stored = await place.api.get("Secret", "client-files", place.namespace)
    assert base64.b64decode(stored["data"]["config.json"]) == b"{}"


async def test_a_strangers_secret_stays(place: Place) -> None:
    """The runtime neither reads nor replaces a Secret without its labels. The workload does not start."""
    stranger = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": "client-files", "namespace": place.namespace},
        "data": {"password": base64.b64encode(b"theirs").decode()},
    }
    await place.api.create(stranger)
    with pytest.raises(interface.WorkloadNotStarted, match="already exists"):
        await place.runtime.start(place.workload("client"))
    stored = await place.api.get("Secret", "client-files", place.namespace)
    assert base64.b64decode(stored["data"]["password"]) == b"theirs"
