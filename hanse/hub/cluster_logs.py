"""Reads the log of a training on a cluster: of its aggregator at the hub, or of its clients at an edge.

After the end there is no pod. Then it shows the last lines, which the hub keeps in a ConfigMap until the
training is deleted, and an edge in a Secret for a week. The aggregator's log also has the lines that clients
have sent.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Sequence

from coordinator.models.training_view import KIND
from coordinator.operator.storage import previous_logs
from coordinator.telemetry import app_lines
from federation.kube import client, errors
from federation.runtime import pods
from hanse.common.api_server import client_logs, kube_api
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.hub import aggregator_logs, trainings
from hanse.installation import edge_manifests

AGGREGATOR, CLIENT = "aggregator", "client"

OnLine = Callable[[str, str], None]


async def read(
    session: Session,
    training: str,
    *,
    tail: int,
    follow: bool,
    on_line: OnLine,
    process: str = "",
    edge_namespace: str = edge_manifests.NAMESPACE,
    previous: bool = False,
) -> None:
    """Call `on_line(process, line)` for each line. Raises: Refused if there is no log.

    process: AGGREGATOR, CLIENT for all clients, or EDGE.client; empty for all that this cluster has.
    previous: the log of the try before, at the hub.
    """
    if process not in ("", AGGREGATOR, CLIENT) and not process.endswith(f".{CLIENT}"):
        raise Refused(f"--from {process}: on a cluster, want aggregator, client or EDGE.client")
    if not previous and process in ("", CLIENT):
        is_hub = await _has_trainings(session.api, training)
        if process == CLIENT or not is_hub:
            try:
                await _read_clients(session.api, training, edge_namespace, tail, follow, on_line)
                return
            except Refused:
                if not is_hub:  # a hub has the lines that clients have sent, and may be an edge too
                    raise
    await _read_at_hub(session, training, process, tail, on_line, follow=follow, previous=previous)


async def _read_at_hub(
    session: Session, training: str, process: str, tail: int, on_line: OnLine, *, follow: bool, previous: bool
) -> None:
    of_clients: list[tuple[str, str]] = []
    collects = process not in ("", AGGREGATOR) and (previous or not follow)

    def take(line: str) -> None:
        of_client = app_lines.of_client(line)
        origin, text = (
            (AGGREGATOR, line) if of_client is None else (f"{of_client.cluster}.{CLIENT}", of_client.text)
        )
        if process not in ("", origin, origin.rpartition(".")[2]):
            return
        if collects:
            of_clients.append((origin, text))
        else:
            on_line(origin, text)

    if previous:
        await _read_previous(session, training, 0 if collects else tail, take)
    elif follow:
        await aggregator_logs.follow(session, training, take, tail=tail)
    elif collects:
        for line in await aggregator_logs.existing_lines(session, await trainings.get(session, training)):
            take(line)
    else:
        await _read_aggregator(session, training, tail, take)
    if collects and not of_clients:
        raise Refused(
            f"the hub has no line of {process} for {training}. A client sends what its app prints, if its "
            "owner's rule has `appOutput: Allow` and no egress policy. For the client's whole log, ask the "
            "edge's owner"
        )
    for origin, text in of_clients[-tail:]:
        on_line(origin, text)


async def _read_previous(session: Session, training: str, tail: int, on_line: Callable[[str], None]) -> None:
    lines = (await previous_logs.read(session.api, *kube_api.namespaced(training))).splitlines()
    if not lines:
        await trainings.get(session, training)
        raise Refused(f"{training} has no log of a previous attempt; omit --previous")
    for line in lines[-tail:]:
        on_line(line)


async def _read_aggregator(
    session: Session, training: str, tail: int, on_line: Callable[[str], None]
) -> None:
    current = await trainings.get(session, training)
    if listed := await aggregator_logs.pods_of(session.api, current):
        await _read_pods(session.api, listed, tail, False, on_line)
        return
    lines = await aggregator_logs.saved_lines(session.api, current)
    if not lines:
        raise Refused(
            f"{training} is {current.phase} and its aggregator has no pod; its last message is in the "
            f"status: `kubectl -n {current.namespace} describe ft {current.name}`"
        )
    for line in lines[-tail:]:
        on_line(line)


async def _read_pods(
    api: client.Client,
    listed: Sequence[client.Object],
    tail: int,
    follow: bool,
    on_line: Callable[[str], None],
) -> None:
    count = 0

    def take(line: str) -> None:
        nonlocal count
        count += 1
        on_line(line)

    ordered = sorted(listed, key=lambda pod: str(pod["metadata"]["creationTimestamp"]))
    for pod in ordered:
        count = 0
        await aggregator_logs.read_pod(api, pod, take, tail=tail, follows=follow and pod is ordered[-1])
        if not count:
            on_line(f"(pod {pod['metadata']['name']} has written nothing yet)")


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


async def _read_clients(
    api: client.Client, training: str, edge_namespace: str, tail: int, follow: bool, on_line: OnLine
) -> None:
    namespace, name = kube_api.namespaced(training)
    of_training = f"hanse.dev/training={name},hanse.dev/training-namespace={namespace}"
    component = f"{pods.COMPONENT}={CLIENT}"
    try:
        if listed := (await api.list("Pod", edge_namespace, labels=f"{component},{of_training}")).items:
            await _read_pods(api, listed, tail, follow, functools.partial(on_line, CLIENT))
            return
        saved_logs = await client_logs.read(api, edge_namespace, f"{client_logs.LABEL},{of_training}")
    except errors.Forbidden as error:
        raise Refused(
            f"you may not read the log of {training} here. At a hub, ask for the role hanse-data-scientist "
            "in its namespace, which shows the aggregator's log. A client's log can hold data, so ask the "
            f"edge's owner to read it; an owner needs Kubernetes' role edit in namespace {edge_namespace}"
        ) from error
    if not saved_logs:
        raise Refused(
            f"namespace {edge_namespace} has no log of a client of {training}; the logs of ended clients "
            "stay for a week"
        )
    for lines in saved_logs.values():
        for line in lines[-tail:]:
            on_line(CLIENT, line)
