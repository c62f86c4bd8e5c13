"""Runs the agent in a federation: joins, keeps a session with the hub, and renews certificates.

It is the same for local processes and Kubernetes. The caller provides the backend and the identity's storage.
"""

from __future__ import annotations

import asyncio
import contextlib
import datetime as dt
import functools
import pathlib
import random
from collections.abc import Awaitable, Callable

import grpc
import grpc.aio

from edge_agent.agent import agent as agents
from edge_agent.agent import backends, credentials, hub_access
from edge_agent.agent import config as configs
from edge_agent.agent import hub_link as links
from federation.api.text import typing_slips
from federation.system import tasks, version
from federation.telemetry import logs
from federation.trust import bundle, following, pinning
from federation.trust import credentials as trust
from federation.trust import identity as identities
from federation.wire import denials, hanse_pb2, hanse_pb2_grpc, limits
from federation.wire.bandwidth import throttling
from federation.wire.network import keepalive

_log = logs.get_logger(__name__)

RETRY_SECONDS = 60.0
"""The delay after a failed join that only a person can repair."""

CHANNEL_OPTIONS = (
    ("grpc.max_receive_message_length", limits.MAX_HUB_MESSAGE_BYTES),
    *keepalive.options(20, 10),
)
"""Keepalive pings detect a connection that was lost silently (NAT, a pulled cable) within half a minute."""


_NEEDS_A_TOKEN = (denials.Reason.UNKNOWN_IDENTITY, denials.Reason.REVOKED, denials.Reason.EXPELLED)
"""Denials of a certificate that is still valid. The owner may have restarted the agent with a new token."""


def has_only_expired(error: Exception) -> bool:
    """Whether the agent has stopped for an expired certificate, so that its next start joins again."""
    if isinstance(error, links.PermanentlyDeniedError):
        return error.reason == denials.Reason.CERTIFICATE_EXPIRED
    return isinstance(error, credentials.CertificateExpired)


def utc_now() -> dt.datetime:
    return dt.datetime.now(dt.UTC)


async def take_part(
    config: configs.AgentConfig,
    backend: backends.Backend,
    *,
    backup: credentials.Backup = credentials.no_backup,
    on_connection: Callable[[bool], None] = lambda _: None,
    on_connection_error: Callable[[str], None] = lambda _: None,
    on_copy: Callable[[], None] = lambda: None,
    leaving: asyncio.Event | None = None,
    evicted: asyncio.Event | None = None,
    now: Callable[[], dt.datetime] = utc_now,
    dial: credentials.Dial = credentials.own_channel,
    throttle: throttling.Throttle,
) -> None:
    """Run the agent until cancelled, and connect it to the hub once the edge has joined.

    on_connection: called with True when a session opens and with False when it ends.
    on_connection_error: called with a sentence for users when no session opens, and with "" when one does.
    on_copy: called when the hub refuses a second agent with this edge's certificate.
    leaving: once it is set, the hub is notified that this cluster leaves, and ends its membership.
    evicted: once it is set, the hub is notified that the agent's pod is being evicted.
    """
    rng = random.Random()  # noqa: S311  (spreads retries, not used for security)
    try:
        config = config.model_copy(update={"ca_pin": bundle.check_pin(config.pin())})
    except (OSError, bundle.InvalidPin) as error:
        raise credentials.NotEnrolled(f"the pin of the hub's CA cannot be used: {error}") from error
    connected = asyncio.Event()

    def show_connection(is_open: bool) -> None:
        if is_open:
            connected.set()
            on_connection_error("")
        on_connection(is_open)

    async def explain(last_error: str) -> str:
        failure = f"the hub at {config.enrollment_address} does not answer ({last_error})"
        try:
            if cause := await credentials.probe_hub(config.enrollment_address, backend.paths.identity):
                on_connection_error(cause)
                return cause
        except pinning.HubUnreachable as error:  # unlike gRPC's error, this one knows which step fails
            failure = str(error)
        on_connection_error(
            f"{failure}; the agent tries again. If the hub has moved, run `hanse join HOST:PORT --apply`"
        )
        return failure

    follower = following.Follower()
    agent = agents.Agent(
        agents.AgentSettings(
            cluster=config.cluster,
            backend=backend,
            stop_grace_seconds=config.stop_grace_seconds,
            rng=rng,
            now=now,
            on_connection=show_connection,
            explain=explain,
            leaving=leaving,
            follower=follower,
            evicted=evicted,
            on_duplicate=on_connection_error,
            on_copy=on_copy,
            kept_state_days=config.kept_state_days,
        ),
        agent_version=version.version(),
    )
    enroll = functools.partial(
        credentials.enroll,
        config,
        backend.paths.identity,
        rng=rng,
        now=now,
        backup=backup,
        on_other_ca=backend.gate.remove_credentials,
        dial=dial,
    )

    async def stay_connected(enrollment: credentials.Enrollment) -> None:
        credentials.hold(follower, backend.paths.identity)
        # If the hub names no other control address, it is the address with which the agent joined.
        address = enrollment.control_address or config.enrollment_address
        identity = trust.CredentialDirectory(backend.paths.identity)
        destination = (address, enrollment.control_server_name, CHANNEL_OPTIONS)
        channel = identity.reloading_channel(*destination, throttle=throttling.UNLIMITED)
        paced_channel = identity.reloading_channel(*destination, throttle=throttle) if throttle else None
        hub = hub_access.Hub(channel, enrollment.trust_domain, address, paced_channel)
        async with contextlib.AsyncExitStack() as opened:
            opened.push_async_callback(channel.close)
            if paced_channel is not None:
                opened.push_async_callback(paced_channel.close)
            link = await opened.enter_async_context(agent.link_to(hub))
            renewal = credentials.renew_continually(
                backend.paths.identity,
                identities.ClusterIdentity(enrollment.trust_domain, config.cluster),
                _renewer(channel, link),
                rng=rng,
                now=now,
                backup=backup,
                follower=follower,
            )
            # A simulation makes each token for one join, and its hub ends with it.
            returning = [] if config.is_simulated else [_return_token(channel, config.token_file, connected)]
            await tasks.together(renewal, link.run(), *returning)

    async def stay_member() -> None:
        enrollment = await _enroll_patiently(enroll, config, backend, on_connection_error)
        try:
            await stay_connected(enrollment)
        except links.PermanentlyDeniedError as denied:
            is_new_start = not connected.is_set() and not (leaving is not None and leaving.is_set())
            if not (is_new_start and denied.reason in _NEEDS_A_TOKEN):
                raise
            try:
                enrollment = await enroll(is_refused=True)
            except credentials.NotEnrolled:
                raise denied from None  # there is no new token, so the denial is what the owner must know
            await stay_connected(enrollment)

    await tasks.together(stay_member(), agent.run())


async def _enroll_patiently(
    enroll: Callable[[], Awaitable[credentials.Enrollment]],
    config: configs.AgentConfig,
    backend: backends.Backend,
    on_error: Callable[[str], None],
) -> credentials.Enrollment:
    """Return the result of `enroll`. Keep trying after an error if an exit would do harm.

    Model servers need the agent, which gives a new pod its model and stops the pods when the owner says so.
    On a standalone edge, systemd does not restart an agent that has exited because it could not join.
    """
    while True:
        try:
            return await enroll()
        except credentials.MembershipEnded:
            raise
        except credentials.NotEnrolled as error:
            may_pass = config.machine is not None and isinstance(error, credentials.OtherServer)
            if not may_pass and (backend.servers is None or not await backend.servers.has_models()):
                raise
            _log.error("join failed", error=str(error), delay_seconds=RETRY_SECONDS)
            on_error(str(error))
        await asyncio.sleep(RETRY_SECONDS)


def _renewer(channel: trust.ReloadingChannel, link: links.Link) -> credentials.Issue:
    async def renew(csr_pem: bytes) -> hanse_pb2.CertificateReply:
        if link.is_contested:  # the hub would then know this cluster by the copy's key
            raise ConnectionError("another agent has this cluster's session")
        async with channel.use() as open_channel:
            stub = hanse_pb2_grpc.EnrollmentStub(open_channel)
            reply = await stub.Renew(
                hanse_pb2.RenewRequest(csr_pem=csr_pem), timeout=credentials.CALL_TIMEOUT_SECONDS
            )
            assert isinstance(reply, hanse_pb2.CertificateReply)
            return reply

    return renew


async def _return_token(
    channel: trust.ReloadingChannel, token_file: pathlib.Path, connected: asyncio.Event
) -> None:
    """Return the join token once the hub has accepted this cluster: one that rejoined did not use it.
    Never ends.
    """
    await connected.wait()
    # The hub may be unreachable, and the owner may have deleted the token after joining.
    with contextlib.suppress(OSError, UnicodeDecodeError, grpc.aio.AioRpcError):
        token = typing_slips.pasted(await asyncio.to_thread(token_file.read_bytes))
        async with channel.use() as open_channel:
            stub = hanse_pb2_grpc.EnrollmentStub(open_channel)
            request = hanse_pb2.ReturnTokenRequest(token=token)
            await stub.ReturnToken(request, timeout=credentials.CALL_TIMEOUT_SECONDS)
    await asyncio.get_running_loop().create_future()
