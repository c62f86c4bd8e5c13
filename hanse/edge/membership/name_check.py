"""Asks the hub whether it accepts a new edge's name and token, before anything is installed.

The check does not use up the token. If the hub does not answer within 10 seconds, or the edge uses a proxy,
the name and the token are checked only when the agent joins.
"""

from __future__ import annotations

from federation.trust import connection_errors, pinning
from federation.wire import denials, hanse_pb2, hanse_pb2_grpc
from federation.wire.network import addresses
from hanse.common.api_server import lab_addresses
from hanse.common.session.errors import Failed, Refused
from hanse.edge.membership import installed
from hanse.installation import edge_manifests

import grpc.aio  # isort: skip  (after federation.trust, which sets gRPC's TLS versions)

_OF_THE_NAME = (denials.Reason.CLUSTER_NAME_TAKEN, denials.Reason.EXPELLED)
_OF_THE_TOKEN = (
    denials.Reason.TOKEN_MALFORMED,
    denials.Reason.TOKEN_UNKNOWN,
    denials.Reason.TOKEN_USED,
    denials.Reason.TOKEN_EXPIRED,
    denials.Reason.TOKEN_FOR_OTHER_CLUSTER,
)


async def check(
    invitation: edge_manifests.Invitation, installation: installed.Installed | None = None
) -> str:
    """Refuse an invitation that the hub would refuse. The token stays valid.

    Returns:
        Why the hub did not answer; empty if it did, or if only the agent can ask it. That is no reason to
        stop, because only the agent must reach the hub.

    Raises:
        Refused: The hub rejects the name.
        Failed: The hub rejects the token. Scripts know this exit code from joins in which the agent asks.
    """
    installation = installation or installed.Installed()
    if invitation.is_member or installation.has_key_for(invitation):
        return ""  # the agent has a key for this name, so it may not need the token
    if invitation.proxy or lab_addresses.is_hub(invitation.hub):
        return ""
    if addresses.service_namespace(addresses.split(invitation.hub)[0]):
        return ""  # only pods can resolve it
    try:
        await _ask(invitation)
    except (pinning.HubUnreachable, pinning.HubNotTrusted, OSError) as error:
        return str(error)
    except grpc.aio.AioRpcError as error:
        denial = denials.from_rpc_error(error)
        if denial is None:
            return f"no hub answers at {invitation.hub}: {connection_errors.explain_call(error)}"
        # A site may repeat its own command while its agent, which has used the token, is still starting.
        is_repeated = (
            denial.reason is denials.Reason.TOKEN_USED and installation.cluster == invitation.cluster
        )
        if denial.reason in _OF_THE_TOKEN and not is_repeated:
            raise Failed(f"nothing was installed: {denial.message}") from error
        if denial.reason in _OF_THE_NAME:
            raise Refused(f"nothing was installed: {denial.message}") from error
    return ""


async def _ask(invitation: edge_manifests.Invitation) -> None:
    hub = await pinning.dial(invitation.hub, invitation.ca_hash, trust_domain=None)
    request = hanse_pb2.JoinRequest(token=invitation.token, cluster=invitation.cluster, only_checks=True)
    try:
        await hanse_pb2_grpc.EnrollmentStub(hub.channel).Join(request, timeout=pinning.TIMEOUT_SECONDS)
    finally:
        await hub.channel.close()
