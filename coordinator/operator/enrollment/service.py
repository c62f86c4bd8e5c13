"""Handles the gRPC calls of Enrollment: Join with a one-time token, and Renew with the current certificate.

A cluster whose certificate has expired, or whose CA was replaced, joins with its key, without a token.

If an edge did not receive the answer, it repeats the request with the same key and gets the same result,
because the token and the name are bound to that key. If the cluster was removed or has left, or its name now
belongs to another key, the token counts as used.

An expelled cluster returns with a new key and a token for its name. That revokes all its earlier certificates
before the operator approves it again, so a copy of its old key never gets back in.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from datetime import datetime, timedelta
from typing import Any, TypeVar

from coordinator.access import interceptors
from coordinator.operator.enrollment import (
    authority,
    ca_rotation,
    certificate_authority,
    certificate_records,
    edge_clusters,
    token_store,
    tokens,
)
from coordinator.operator.planning import snapshot
from federation.api import cluster as api
from federation.api import meta
from federation.kube import stores
from federation.system import failpoints
from federation.telemetry import logs
from federation.trust import certificates
from federation.trust import identity as identities
from federation.wire import denials
from federation.wire import hanse_pb2 as pb
from federation.wire import hanse_pb2_grpc as pb_grpc

_log = logs.get_logger(__name__)
_T = TypeVar("_T")


class Enrollment(pb_grpc.EnrollmentServicer):
    """Serves Join on the enrollment listener and Renew on the control listener."""

    def __init__(
        self,
        tokens: token_store.TokenStore,
        issuer: authority.Authority,
        cluster_store: edge_clusters.EdgeClusters,
        control_address: Callable[[], str],
        now: Callable[[], datetime],
        running: Callable[[str, str, float], object] = lambda namespace, name, issued_at: None,
    ) -> None:
        """`running(namespace, name, issued_at)` raises Denied for an aggregator that
        should not run.
        """
        self._tokens = tokens
        self._issuer = issuer
        self._cluster_store = cluster_store
        self._joining = asyncio.Lock()
        self._running = running
        self._control_address = control_address
        self._now = now

    async def Join(self, request: pb.JoinRequest, context: Any) -> pb.JoinReply:
        """Redeem the token, sign the certificate, and write the cluster."""
        name = request.cluster
        if self._issuer.keyring.phase is ca_rotation.Phase.REPLACING:
            raise denials.Denied(denials.Reason.BUSY, detail="it is replacing its CA")
        try:
            identity = identities.ClusterIdentity(self._issuer.trust_domain, name)
        except identities.InvalidIdentity as error:
            raise denials.Denied(denials.Reason.CLUSTER_NAME_INVALID, detail=str(error)) from error
        if request.only_checks:
            used = await self._tokens.redeem(request.token, name, "0" * 64, self._now(), is_stored=False)
            check_name_available(await self._cluster_store.find(name), used)
            return pb.JoinReply()
        labels = checked_labels(dict(request.labels))
        key_sha256 = certificate_authority.requested_key_sha256(request.csr_pem)
        if isinstance(key_sha256, denials.Denial):
            raise denials.Denied(key_sha256)
        if await self._has_certified_key(name, key_sha256):
            return self._reply(await self._certify_again(identity, labels, request.csr_pem, key_sha256))
        if not request.token:
            raise denials.Denied(denials.Reason.KEY_UNKNOWN, cluster=name)
        used = await self._tokens.redeem(request.token, name, key_sha256, self._now())
        failpoints.reach("coordinator.token-used")
        # One join at a time: if two tokens are used for one new name, the second one finds the name taken.
        async with self._joining:
            issued = await self._release_on_error(used, self._admit(used, identity, request.csr_pem))
            # From here on the token stays bound to its key. If the hub ends at any line, the edge can repeat
            # the join.
            await self._store_cluster(used, name, labels, issued)
            failpoints.reach("coordinator.member-written")
            await self._tokens.certify(used)
            failpoints.reach("coordinator.member-certified")
            # Last, so that a repeated join cannot apply the approval of a token from before the expulsion.
            await self._cluster_store.end_expulsion(name)
        _log.info("cluster joined", cluster=name, token_id=used.token_id, peer=identity.uri)
        return self._reply(issued)

    async def _has_certified_key(self, name: str, key_sha256: str) -> bool:
        """Whether the hub knows the cluster by this key, and the cluster has neither left nor been expelled.

        The request is signed with that key, which proves as much as a token. So a cluster that was off until
        its certificate expired returns without an operator.
        """
        edge_cluster = await self._cluster_store.find(name)
        status = api.read_status(edge_cluster)
        is_known = certificate_records.knows(status.certificate, key_sha256)
        if edge_cluster is None or not is_known or status.has_left:
            return False
        if edge_cluster["spec"].get("acceptance") == api.Acceptance.EXPELLED:
            raise denials.Denied(denials.Reason.EXPELLED, cluster=name)
        return True

    async def _certify_again(
        self, identity: identities.ClusterIdentity, labels: dict[str, str], csr_pem: bytes, key_sha256: str
    ) -> authority.Issued:
        issued = self._issuer.issue(csr_pem, identity)

        def back(status: edge_clusters.Status) -> None:
            status.agent_labels = labels
            self._record(status, issued, key_sha256)

        await self._cluster_store.update(identity.cluster, back)
        _log.info("cluster is back with its key", cluster=identity.cluster, peer=identity.uri)
        return issued

    def _reply(self, issued: authority.Issued) -> pb.JoinReply:
        return pb.JoinReply(
            certificate=issued.reply,
            control_address=self._control_address(),
            control_server_name=identities.CoordinatorIdentity(self._issuer.trust_domain).server_name,
        )

    async def Renew(self, request: pb.RenewRequest, context: Any) -> pb.CertificateReply:
        """Return a new certificate for the caller's identity."""
        identity, caller = interceptors.peer_identity(context), interceptors.peer(context)
        assert caller is not None  # it has an identity
        if isinstance(identity, identities.ClusterIdentity):
            edge_cluster = await self._cluster_store.find(identity.cluster)
            if edge_cluster is None:
                raise denials.Denied(
                    denials.Reason.UNKNOWN_IDENTITY, detail=f"{identity.cluster} has no EdgeCluster"
                )
            check_membership(edge_cluster, identity, caller)
            record = api.read_status(edge_cluster).certificate
            if record and record.own_keys is not None and caller.key_sha256 not in record.own_keys:
                _log.warning("cluster renews with an unknown key; see `hanse ca status`", peer=identity.uri)
        elif isinstance(identity, identities.AggregatorIdentity):
            issued_at = certificates.issued_at(caller)
            self._running(identity.namespace, identity.training, issued_at)
        issued = self._issuer.issue(request.csr_pem, identity)
        if isinstance(identity, identities.ClusterIdentity):
            await self._cluster_store.update(
                identity.cluster, lambda status: self._record(status, issued, caller.key_sha256)
            )
        failpoints.reach("coordinator.certificate-renewed")
        _log.info("certificate renewed", peer=identity.uri)
        return issued.reply

    async def ReturnToken(self, request: pb.ReturnTokenRequest, context: Any) -> pb.ReturnTokenReply:
        """Mark a join token as used that a cluster received but did not need, so that it becomes invalid."""
        caller = interceptors.peer(context)
        assert caller is not None  # the listener admits no caller without a certificate
        assert isinstance(caller.identity, identities.ClusterIdentity)
        name = caller.identity.cluster
        if (edge_cluster := await self._cluster_store.find(name)) is not None:
            check_membership(edge_cluster, caller.identity, caller)
        try:
            used = await self._tokens.redeem(request.token, name, caller.key_sha256, self._now())
        except denials.Denied as denied:
            if denied.denial.may_retry:
                raise
            return pb.ReturnTokenReply()  # the token is already unusable, or is for another cluster
        if not used.is_certified:  # otherwise the member has joined with it
            _log.info("join token returned", cluster=name, token_id=used.token_id)
            if used.cluster == name:
                await self._cluster_store.update(
                    name, lambda status: certificate_records.vouch(status, caller.key_sha256)
                )
        return pb.ReturnTokenReply()

    async def _admit(
        self, used: tokens.TokenRecord, identity: identities.ClusterIdentity, csr_pem: bytes
    ) -> authority.Issued:
        check_name_available(await self._cluster_store.find(identity.cluster), used)
        return self._issuer.issue(csr_pem, identity)

    async def _store_cluster(
        self, used: tokens.TokenRecord, name: str, labels: dict[str, str], issued: authority.Issued
    ) -> None:
        # The token's approval applies once. Later decisions of the operator take precedence.
        approves = used.approves and not used.is_certified
        await self._cluster_store.ensure(name, api.Acceptance.PENDING)

        certificate = certificates.summarise(issued.chain_pem)

        def joined(status: edge_clusters.Status) -> None:
            # Use the time of its certificate: earlier certificates belong to a previous cluster with this
            # name.
            status.joined_at = snapshot.status_time(certificates.issued_at(certificate))
            status.agent_labels = labels
            # `update` corrects this if the operator has already decided.
            self._cluster_store.set_joined(status, name, is_pending=not approves)
            self._record(status, issued, None)

        await self._cluster_store.update(name, joined)
        if approves:
            # Only now, because a second attempt is denied if the name is accepted and has not joined.
            await self._cluster_store.ensure(name, api.Acceptance.ACCEPTED)

    async def _release_on_error(self, used: tokens.TokenRecord, attempt: Awaitable[_T]) -> _T:
        try:
            return await attempt
        except BaseException:
            await asyncio.shield(self._tokens.release(used))
            raise

    def _record(
        self, status: edge_clusters.Status, issued: authority.Issued, caller_key_sha256: str | None
    ) -> None:
        status.certificate = certificate_records.issued(
            status.certificate,
            certificates.summarise(issued.chain_pem),
            issued.keyring,
            caller_key_sha256=caller_key_sha256,
            client_lifetime=timedelta(seconds=self._issuer.lifetimes.client_seconds),
        )
        self._cluster_store.set_certificate(status, edge_clusters.issued(status.certificate.expires_at))


def check_name_available(edge_cluster: stores.Object | None, used: tokens.TokenRecord) -> None:
    """Deny a join with a name that is taken. Raises: Denied.

    edge_cluster: the existing resource with that name, or None.
    """
    name = used.used_by
    status = api.read_status(edge_cluster)
    if edge_cluster is not None and edge_cluster["spec"].get("acceptance") == api.Acceptance.EXPELLED:
        old_keys = certificate_records.read_cluster_keys(status.certificate)
        if used.cluster != name or used.is_certified or used.used_key_sha256 in old_keys:
            raise denials.Denied(denials.Reason.EXPELLED, cluster=name)
    certified = status.certificate.key_sha256 if status.certificate else None
    if certified == used.used_key_sha256 and not status.has_left:
        return  # this is the same member, which did not receive the answer
    if used.is_certified:
        raise denials.Denied(denials.Reason.TOKEN_USED, token_id=used.token_id)
    # An accepted cluster that has not joined was created by hand, or was restored without its status.
    accepted = edge_cluster is not None and edge_cluster["spec"].get("acceptance") == api.Acceptance.ACCEPTED
    # With a token for exactly this name, the operator has allowed its holder to replace the cluster.
    if (status.joined_at or accepted) and used.cluster != name:
        raise denials.Denied(denials.Reason.CLUSTER_NAME_TAKEN, cluster=name)


def check_membership(
    edge_cluster: stores.Object, identity: identities.ClusterIdentity, caller: certificates.Summary | None
) -> None:
    """Deny a cluster that was expelled or has left, and an earlier holder of its name. Raises: Denied.

    This reads the resource and not the guard's list, so that a cluster that has just joined again is admitted
    at once.
    """
    if edge_cluster["spec"].get("acceptance") == api.Acceptance.EXPELLED:
        raise denials.Denied(denials.Reason.EXPELLED, cluster=identity.cluster)
    if api.read_status(edge_cluster).has_left:
        raise denials.Denied(denials.Reason.REVOKED, identity=identity.uri)
    if caller is not None and (denial := superseded(edge_cluster, certificates.issued_at(caller))):
        raise denials.Denied(denial)


def superseded(edge_cluster: stores.Object, issued_at: float) -> denials.Denial | None:
    """Return the denial for a certificate from before the cluster's last join. issued_at: Unix seconds."""
    joined_at = api.read_status(edge_cluster).joined_at
    if joined_at is None or issued_at >= joined_at.timestamp():
        return None
    joined = meta.timestamp(joined_at)
    return denials.Denial(
        denials.Reason.REVOKED,  # with this reason, the agent stops its clients
        f"this certificate is revoked, because another cluster joined as {edge_cluster['metadata']['name']} "
        f"at {joined}; if that was not intended, ask the hub administrator for a token for another name",
    )


def checked_labels(labels: dict[str, str]) -> dict[str, str]:
    """Return the labels, if their format and number are valid in Kubernetes. Raises: Denied(BAD_MESSAGE)."""
    if len(labels) > meta.MAXIMUM_LABELS:
        detail = f"the cluster has {len(labels)} labels, at most {meta.MAXIMUM_LABELS} are allowed"
        raise denials.Denied(denials.Reason.BAD_MESSAGE, detail=detail)
    if not all(meta.is_label(key, value) for key, value in labels.items()):
        raise denials.Denied(denials.Reason.BAD_MESSAGE, detail="a label is not one of Kubernetes' form")
    return labels
