"""Reads the log of a training on a cluster: of its aggregator at the hub, or of its clients at an edge.

A restarted aggregator has several pods, and all are shown. After the end there is no pod. Then it shows the
last lines, which are kept in a ConfigMap: at the hub until the training is deleted, at an edge for a week.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Sequence

from federation.kube import client, containers, errors
from federation.models.training_view import KIND
from federation.runtime import pod_states, pods
from hanse.edge.membership import edge_manifests
from hanse.hub import trainings
from hanse.session import kube_api
from hanse.session.errors import Refused
from hanse.session.session import Session

JOB_LABEL = "batch.kubernetes.io/job-name"
AGGREGATOR, CLIENT = "aggregator", "client"
_Sources = tuple[Sequence[client.Object], Sequence[client.Object]]
"""The pods with a log, and without any, the ConfigMaps with their last lines."""


async def read(
    session: Session,
    training: str,
    *,
    tail: int,
    follow: bool,
    on_line: Callable[[str, str], None],
    process: str = "",
    edge_namespace: str = edge_manifests.NAMESPACE,
) -> None:
    """Call `on_line(process, line)` for each line. Raises: Refused if there is no log.

    process: AGGREGATOR or CLIENT; empty for the aggregator at a hub, and for the clients at an edge.
    """
    if process not in ("", AGGREGATOR, CLIENT):
        raise Refused(f"--from {process}: on a cluster, want aggregator at the hub or client at an edge")
    process = process or (AGGREGATOR if await _has_trainings(session.api, training) else CLIENT)
    search = (
        _of_clients(session.api, training, edge_namespace)
        if process == CLIENT
        else _of_aggregator(session, training)
    )
    try:
        running, saved_logs = await search
    except errors.Forbidden as error:
        if process != CLIENT:
            raise
        raise Refused(
            f"you may not read the log of {training} here. At a hub, ask for the role hanse-data-scientist "
            "in its namespace, which shows the aggregator's log. A client's log can hold data, so ask the "
            f"edge's owner to read it; an owner needs Kubernetes' role view in namespace {edge_namespace}"
        ) from error
    for config_map in saved_logs:
        for line in _saved_lines(config_map)[-tail:]:
            on_line(process, line)
    ordered = sorted(running, key=lambda pod: str(pod["metadata"]["creationTimestamp"]))
    for pod in ordered:
        name, namespace = pod["metadata"]["name"], pod["metadata"]["namespace"]
        until_now = not follow or pod is not ordered[-1]
        log = containers.follow_log(
            session.api,
            namespace,
            name,
            container=pod_states.CONTAINER,
            lines=tail or None,
            until_now=until_now,
        )
        has_written = False
        with contextlib.suppress(errors.NotFound, errors.Invalid):
            async with contextlib.aclosing(log) as lines:
                async for line in lines:
                    has_written = True
                    # a progress bar ends its lines with a carriage return
                    for part in line.splitlines() or [""]:
                        on_line(process, part)
        if not has_written:
            on_line(process, f"(pod {name} has written nothing yet)")


async def _has_trainings(api: client.Client, training: str) -> bool:
    """Whether this cluster is a hub. At an edge the kind is unknown, which a user without permissions is not
    told.
    """
    namespace, name = kube_api.namespaced(training)
    try:
        await kube_api.absent_is_none(api.get(KIND, name, namespace))
    except (errors.NotFound, errors.Forbidden):
        return False
    return True


async def _of_clients(api: client.Client, training: str, edge_namespace: str) -> _Sources:
    namespace, name = kube_api.namespaced(training)
    of_training = f"hanse.dev/training={name},hanse.dev/training-namespace={namespace}"
    component = f"{pods.COMPONENT}={CLIENT}"
    listed = (await api.list("Pod", edge_namespace, labels=f"{component},{of_training}")).items
    if listed:
        return listed, ()
    saved_logs = (await api.list("ConfigMap", edge_namespace, labels=f"{component}-log,{of_training}")).items
    if not saved_logs:
        raise Refused(
            f"namespace {edge_namespace} has no log of a client of {training}; the logs of ended clients "
            "stay for a week"
        )
    return (), saved_logs


async def _of_aggregator(session: Session, training: str) -> _Sources:
    # These imports take a quarter of a second, which the logs of a simulation do not need.
    from coordinator.operator.planning import runs
    from coordinator.operator.trainings import aggregator_workloads

    current = await trainings.get(session, training)
    namespace = current.namespace
    job = aggregator_workloads.workload_name(runs.uid(current.resource))
    listed = (await session.api.list("Pod", namespace, labels=f"{JOB_LABEL}={job}")).items
    if listed:
        return listed, ()
    saved_log = await kube_api.absent_is_none(session.api.get("ConfigMap", pods.log_name(job), namespace))
    if saved_log is None or not _saved_lines(saved_log):
        raise Refused(
            f"{training} is {current.phase} and its aggregator has no pod; its last message is in the "
            f"status: `kubectl -n {namespace} describe ft {current.name}`"
        )
    return (), [saved_log]


def _saved_lines(config_map: client.Object) -> list[str]:
    return str((config_map.get("data") or {}).get(pods.LOG_KEY) or "").splitlines()
