"""A source holds its disk only while a server needs it."""

from __future__ import annotations

import datetime as dt

import pytest

from federation.runtime import interface, pods
from federation.serving import model_sources, server_objects

NOW = dt.datetime(2026, 6, 1, tzinfo=dt.UTC)
DAYS = 3 * 86_400
COPYING = {"initContainerStatuses": [{"name": "preparation", "state": {"running": {}}}]}
READY = {"conditions": [{"type": "Ready", "status": "True"}]}


def resource(age_seconds: float, status: dict | None = None, **metadata: object) -> dict:
    created = (NOW - dt.timedelta(seconds=age_seconds)).isoformat()
    labels = {model_sources.SOURCE_LABEL: "source-a"}
    return {
        "metadata": {"name": "source-a", "creationTimestamp": created, "labels": labels, **metadata},
        "status": status or {},
    }


@pytest.mark.parametrize(
    ("server", "runs"),
    [
        pytest.param(resource(1), True, id="a new pod"),
        pytest.param(resource(DAYS, COPYING), True, id="a pod that got its node after days"),
        pytest.param(resource(DAYS), False, id="a pod that finds no node"),
        pytest.param(resource(1, READY), False, id="a pod that answers"),
        pytest.param(resource(1, {"phase": "Failed"}), False, id="an evicted pod"),
        pytest.param(resource(1, COPYING, deletionTimestamp="now"), False, id="a pod that is drained"),
        pytest.param(resource(1, labels={model_sources.SOURCE_LABEL: "b"}), False, id="another model's pod"),
        pytest.param(resource(1, labels={}), False, id="a pod from before the upgrade"),
    ],
)
def test_a_source_runs_only_for_a_pod_that_waits(server: dict, runs: bool) -> None:
    assert model_sources.must_run(resource(DAYS), [server], NOW.timestamp()) is runs


@pytest.mark.parametrize(
    ("state", "last_exit_code", "runs"),
    [
        ({"waiting": {"reason": "CrashLoopBackOff"}}, model_sources.NO_SOURCE_EXIT_CODE, True),
        ({"waiting": {"reason": "CrashLoopBackOff"}}, 1, False),
        ({"terminated": {"exitCode": model_sources.NO_SOURCE_EXIT_CODE}}, 1, True),
        ({"terminated": {"exitCode": 0}}, model_sources.NO_SOURCE_EXIT_CODE, False),
    ],
)
def test_a_slow_source_runs_on_between_two_waits_of_a_pod(
    state: dict, last_exit_code: int, runs: bool
) -> None:
    (container,) = COPYING["initContainerStatuses"]
    container = container | {"state": state, "lastState": {"terminated": {"exitCode": last_exit_code}}}
    server = resource(DAYS, {"initContainerStatuses": [container]})
    assert model_sources.must_run(resource(DAYS), [server], NOW.timestamp()) is runs


def test_a_new_source_waits_for_the_first_pod() -> None:
    assert model_sources.must_run(resource(1), [], NOW.timestamp())


def test_a_source_reserves_no_gpu_and_has_the_limits_that_a_quota_may_demand() -> None:
    claim = interface.Mount(
        server_objects.MODEL, {"persistentVolumeClaim": {"claimName": "a"}}, one_node=True
    )
    amounts = {"cpu": "8", "memory": "32Gi", "nvidia.com/gpu": "1"}
    server = interface.Workload(
        "heart",
        ("serve",),
        server_objects.SCRATCH,
        resources=interface.Resources(amounts, amounts),
        pod=interface.Pod(mounts=(claim,)),
    )
    spec = model_sources.pod(model_sources.source_of(server, "20", "hanse"), pods.Platform())["spec"]
    assert spec["containers"][0]["resources"] == {
        "requests": {"cpu": "0", "memory": "0"},
        "limits": {"cpu": "500m", "memory": "256Mi"},
    }
    assert list(spec["affinity"]["podAffinity"]) == ["preferredDuringSchedulingIgnoredDuringExecution"]


@pytest.mark.parametrize(
    ("server_pods", "limit"),
    [
        ([resource(1), resource(1), resource(1)], 1),
        ([resource(1, READY), resource(1), resource(1)], 2),
        ([resource(1, READY)], None),
        ([resource(1, READY, labels={"pod-template-hash": "older"}), resource(1), resource(1)], None),
    ],
)
def test_only_waiting_servers_give_their_quota_to_the_source(server_pods: list, limit: int | None) -> None:
    assert model_sources.limit_replicas(server_pods) == limit


def test_a_source_that_never_starts_is_replaced_and_one_that_unpacks_is_not() -> None:
    pending = {"phase": "Pending"}
    assert model_sources.is_stuck(resource(DAYS, pending), NOW.timestamp())
    assert not model_sources.is_stuck(resource(60, pending), NOW.timestamp())
    assert not model_sources.is_stuck(resource(DAYS, pending | COPYING), NOW.timestamp())
