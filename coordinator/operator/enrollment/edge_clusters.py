"""Reads and writes EdgeCluster resources: membership, certificate, connection and offered datasets.

Several parts of the hub report about a cluster. Each changes only its own part of the status. A certificate
ends by revocation or by time, without any other event, so its condition follows from the resource and the
clock.
"""

from __future__ import annotations

import dataclasses
import functools
from collections.abc import Callable, Collection, Mapping, Sequence
from datetime import datetime
from typing import Any

from coordinator.operator.planning import snapshot
from federation.api import cluster, meta
from federation.api.statuses import conditions, reasons
from federation.kube import errors, stores

KIND = "EdgeCluster"
Status = cluster.EdgeClusterStatus
Condition = reasons.EdgeClusterCondition

RECONNECT_SECONDS = 40.0
"""How long a new leader shows the sessions of the previous one. An agent tries again within 30 seconds."""
STALE_HEARTBEAT_SECONDS = 90.0
"""A new leader does not show a session whose last recorded heartbeat is older."""


def key(name: str) -> stores.Key:
    return stores.Key(KIND, name)


class EdgeClusters:
    """Reads and writes EdgeCluster resources."""

    def __init__(self, store: stores.Store, now: Callable[[], float]) -> None:
        """`now` returns Unix seconds."""
        self._store = store
        self._now = now

    async def find(self, name: str) -> stores.Object | None:
        return await stores.find(self._store, KIND, name)

    async def ensure(self, name: str, acceptance: cluster.Acceptance) -> stores.Object:
        """Return the cluster's resource. A new one, or one that was Pending and is now approved, gets this
        acceptance.
        """
        resource = await self.find(name)
        if resource is None:
            new_cluster = cluster.EdgeCluster(
                metadata=meta.ObjectMeta(name=name), spec=cluster.EdgeClusterSpec(acceptance=acceptance)
            )
            return await self._store.create(new_cluster.manifest())
        if (
            acceptance is cluster.Acceptance.ACCEPTED
            and resource["spec"].get("acceptance") == cluster.Acceptance.PENDING
        ):
            return await self._store.patch(*key(name), {"spec": {"acceptance": str(acceptance)}})
        return resource

    async def end_expulsion(self, name: str) -> None:
        """Let an expelled cluster, which has joined again, wait for the operator's approval."""
        resource = await self.find(name)
        if resource is not None and resource["spec"].get("acceptance") == cluster.Acceptance.EXPELLED:
            await self._store.patch(*key(name), {"spec": {"acceptance": str(cluster.Acceptance.PENDING)}})
            await self.update(name, lambda status: self.set_joined(status, name, is_pending=True))

    async def update(self, name: str, change: Callable[[Status], None]) -> None:
        """Change a part of the cluster's status. Nothing is written if it is unchanged, or the cluster was
        deleted.
        """
        while True:
            resource = await self.find(name)
            if resource is None:
                return
            status = cluster.read_status(resource)
            change(status)
            status.summary = _summary(resource["spec"], status)
            self._observe(resource, status)
            try:
                await self._store.replace_status(
                    *key(name), status.manifest(defaults=False), stores.version_of(resource)
                )
            except errors.Conflict:
                continue
            except errors.NotFound:
                pass
            return

    def _observe(self, edge_cluster: stores.Object, status: Status) -> None:
        """Set what follows from the rest of the status and from the current spec."""
        if _shows_outdated_wait(edge_cluster["spec"], status):
            self.set_joined(status, edge_cluster["metadata"]["name"], is_pending=False)
        generation = edge_cluster["metadata"]["generation"]
        common = common_conditions(edge_cluster["metadata"]["name"], edge_cluster["spec"], status)
        self._replace_conditions(status, conditions.TYPES, common, generation)
        status.observed_generation = generation

    def set_condition(self, status: Status, type_: Condition, value: bool, reason: str, message: str) -> None:
        """Set one condition in a status within `update`."""
        self._replace_conditions(status, {type_}, [conditions.condition(type_, value, reason, message)], None)

    def _replace_conditions(
        self, status: Status, types: Collection[str], new: Sequence[Mapping[str, Any]], generation: int | None
    ) -> None:
        before = [entry.manifest() for entry in status.conditions if entry.type in types]
        merged = map(meta.Condition.model_validate, conditions.merge(before, new, generation, self._now()))
        others = [entry for entry in status.conditions if entry.type not in types]
        status.conditions = tuple(sorted([*others, *merged], key=lambda entry: entry.type))

    def set_joined(self, status: Status, name: str, *, is_pending: bool) -> None:
        """Set the condition Joined in a status within `update`."""
        if is_pending:
            reason = Reason.AWAITING_ACCEPTANCE
            message = f"It joined and waits to be accepted; approve it with `hanse clusters approve {name}`."
        else:
            reason, message = Reason.ENROLLED, "It joined with a token."
        self.set_condition(status, Condition.JOINED, value=True, reason=reason, message=message)

    def set_certificate(self, status: Status, certificate: Certificate) -> None:
        """Set the state of a certificate in a status within `update`."""
        self.set_condition(
            status,
            Condition.CERTIFICATE_VALID,
            certificate.valid,
            certificate.reason,
            certificate.message,
        )


def _shows_outdated_wait(spec: Mapping[str, Any], status: Status) -> bool:
    """Whether the condition Joined asks for a decision that the operator has made."""
    is_decided = spec.get("acceptance", cluster.Acceptance.PENDING) != cluster.Acceptance.PENDING
    return is_decided and status.condition(Condition.JOINED).reason == Reason.AWAITING_ACCEPTANCE


def _summary(spec: Mapping[str, Any], status: Status) -> cluster.EdgeClusterSummary:
    names = ",".join(dataset.name for dataset in status.datasets)
    trainings = sum(team.running for team in status.teams or ())
    maximum = spec.get("maximumTrainings", cluster.DEFAULT_MAXIMUM_TRAININGS)
    return cluster.EdgeClusterSummary(datasets=names[:256], trainings=f"{trainings}/{maximum}")


Reason = reasons.EdgeClusterReason


@dataclasses.dataclass(frozen=True, slots=True)
class Certificate:
    """The condition CertificateValid, and when it changes without an event, in Unix seconds."""

    valid: bool
    reason: Reason
    message: str
    changes_at: float | None = None


def only_heartbeat_changed(previous: Mapping[str, Any] | None, now: Mapping[str, Any]) -> bool:
    """Return whether only the time of the last heartbeat has changed in a cluster's resource."""
    ignored = ("lastHeartbeatAt",)
    return previous is not None and _without(previous, ignored) == _without(now, ignored)


def only_use_changed(previous: Mapping[str, Any] | None, now: Mapping[str, Any]) -> bool:
    """Return whether only the use of its slots has changed in a cluster's resource. No plan reads that."""
    ignored = ("lastHeartbeatAt", "teams", "trainings", "summary")
    return previous is not None and _without(previous, ignored) == _without(now, ignored)


def _without(edge_cluster: Mapping[str, Any], fields: tuple[str, ...]) -> tuple[Any, dict[str, Any]]:
    status = edge_cluster.get("status") or {}
    return edge_cluster["spec"], {name: value for name, value in status.items() if name not in fields}


def common_conditions(name: str, spec: Mapping[str, Any], status: Status) -> list[dict[str, Any]]:
    """Return the conditions Ready, Reconciling and Stalled of a cluster, without times.

    It is ready when trainings can use it.
    """
    joined, connected = status.condition(Condition.JOINED), status.condition(Condition.CONNECTED)
    acceptance = spec.get("acceptance", cluster.Acceptance.PENDING)
    progress = conditions.Progress.RECONCILING
    reason: str
    if acceptance == cluster.Acceptance.EXPELLED:
        progress, reason, message = conditions.Progress.IDLE, Reason.EXPELLED, ""
    elif status.has_left:
        progress, reason, message = (
            conditions.Progress.STALLED,
            Reason.LEFT,
            snapshot.left_message(name),
        )
    elif not joined.type and status.joined_at is None:
        reason = Reason.NOT_JOINED
        message = f"The cluster has not joined; create a token with `hanse token create --cluster {name}`."
    elif acceptance == cluster.Acceptance.PENDING:
        reason = Reason.AWAITING_ACCEPTANCE
        message = f"The cluster waits to be accepted; approve it with `hanse clusters approve {name}`."
    elif not connected.type:
        reason, message = Reason.SESSION_CLOSED, "Its agent has not connected to the hub yet."
    else:
        if status.is_connected:
            progress = conditions.Progress.READY
        reason, message = connected.reason, connected.message
    return conditions.common(progress, reason, message)


def certificate_condition(
    name: str, spec: Mapping[str, Any], status: Status, now: float
) -> Certificate | None:
    """Return the state of a cluster's certificate; None if the cluster never had one."""
    if (record := status.certificate) is None:
        return None
    if spec.get("acceptance") == cluster.Acceptance.EXPELLED:
        message = f"The certificate is revoked, since the cluster was expelled. {snapshot.way_back(name)}"
        return Certificate(valid=False, reason=Reason.EXPELLED, message=message)
    if status.has_left:
        return Certificate(
            valid=False,
            reason=Reason.LEFT,
            message=f"The certificate is no longer valid. {snapshot.left_message(name)}",
        )
    if record.revoked_at:
        message = (
            "The hub has replaced its CA. The owner confirms the new one with the command that `hanse ca "
            "status` prints."
        )
        return Certificate(valid=False, reason=Reason.CA_REPLACED, message=message)
    if now >= record.expires_at.timestamp():
        expires = meta.timestamp(record.expires_at)
        message = (
            f"The certificate expired at {expires}, because the agent was not connected to renew it. It "
            "gets a new one when it connects. If it lost its key, let the cluster join again with a token "
            f"from `hanse token create --cluster {name}`."
        )
        return Certificate(valid=False, reason=Reason.EXPIRED, message=message)
    return issued(record.expires_at)


def issued(expires_at: datetime) -> Certificate:
    message = f"The certificate is valid until {meta.timestamp(expires_at)}; the agent renews it in time."
    return Certificate(valid=True, reason=Reason.ISSUED, message=message, changes_at=expires_at.timestamp())


class StatusWriter:
    """Writes what the controller knows of clusters: their trainings, certificates, and lost sessions.

    `sessions/agents` writes that a cluster has connected. The replica that held the session may have ended
    since, so the disconnection is written here.

    clusters: the known EdgeClusters.
    has_session: whether a cluster has a session with this hub.
    disconnected_at: since when a cluster is disconnected, in Unix seconds.
    """

    def __init__(
        self,
        cluster_store: EdgeClusters,
        clusters: Mapping[stores.Key, stores.Object],
        has_session: Callable[[str], bool],
        disconnected_at: Callable[[str], float],
        now: Callable[[], float],
        link_grace_seconds: float,
    ) -> None:
        self._cluster_store = cluster_store
        self._clusters = clusters
        self._has_session = has_session
        self._disconnected_at = disconnected_at
        self._now = now
        self._link_grace_seconds = link_grace_seconds

    async def write(self, name: str, running_by_team: Mapping[str, int]) -> float | None:
        """Write a cluster's status if it has changed. Return when to check it again, in Unix seconds.

        running_by_team: how many of its slots each namespace holds. Raises: KubernetesError.
        """
        edge_cluster = self._clusters.get(key(name))
        if edge_cluster is None:
            return None
        previous = cluster.read_status(edge_cluster)
        due_at = self._disconnection_due_at(name, previous)
        if due_at is not None and due_at <= self._now():
            await self._cluster_store.update(name, functools.partial(self._set_disconnected, name))
            due_at = None
        certificate = certificate_condition(name, edge_cluster["spec"], previous, self._now())
        condition = previous.condition(Condition.CERTIFICATE_VALID)
        shows_certificate = certificate is None or condition.reason == certificate.reason

        teams = tuple(
            cluster.TeamUse(namespace=team, running=count) for team, count in sorted(running_by_team.items())
        )

        def change(status: Status) -> None:
            status.teams, status.trainings = teams, ()  # earlier versions listed all teams' trainings
            current_certificate = certificate_condition(name, edge_cluster["spec"], status, self._now())
            if current_certificate is not None:
                self._cluster_store.set_certificate(status, current_certificate)

        observed = previous.observed_generation == edge_cluster["metadata"].get("generation")
        is_current = (
            shows_certificate and observed and not _shows_outdated_wait(edge_cluster["spec"], previous)
        )
        if (previous.teams or ()) != teams or previous.trainings or not is_current:
            await self._cluster_store.update(name, change)
        return snapshot.earliest(due_at, None if certificate is None else certificate.changes_at)

    def _disconnection_due_at(self, name: str, status: Status) -> float | None:
        """Return when a cluster counts as disconnected whose status shows a session that does not exist any
        more.
        """
        if not status.is_connected or self._has_session(name):
            return None
        due_at = self._disconnected_at(name) + min(RECONNECT_SECONDS, self._link_grace_seconds)
        if status.last_heartbeat_at is not None:
            return min(due_at, status.last_heartbeat_at.timestamp() + STALE_HEARTBEAT_SECONDS)
        return due_at

    def _set_disconnected(self, name: str, status: Status) -> None:
        if self._has_session(name) or not status.is_connected:
            return
        self._cluster_store.set_condition(
            status,
            Condition.CONNECTED,
            value=False,
            reason=reasons.EdgeClusterReason.SESSION_CLOSED,
            message="Its agent has no session with the hub; if it does not reconnect, read its log.",
        )
