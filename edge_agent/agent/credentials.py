"""The certificates of the agent and of its clients: requests them from the hub and renews them before they
expire.

Keys are generated at the edge and never leave it. Only certificate requests are sent.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import datetime as dt
import functools
import pathlib
import random
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence

import grpc
import grpc.aio
import pydantic

from edge_agent.agent import backends, events, hub_access
from edge_agent.agent import config as configs
from federation.api.statuses import reasons
from federation.api.text import typing_slips
from federation.runtime import processes
from federation.system import backoff, failpoints, tasks, version
from federation.telemetry import logs
from federation.telemetry.log_reasons import LogReason
from federation.trust import (
    bundle,
    certificates,
    connection_errors,
    credentials,
    directory,
    following,
    keys,
    name_filters,
    pinning,
    rotation,
)
from federation.trust import identity as identities
from federation.wire import denials, hanse_pb2, hanse_pb2_grpc
from federation.wire.messages import assignments

_log = logs.get_logger(__name__)

FIRST_BACKOFF_SECONDS = 0.2
LONGEST_BACKOFF_SECONDS = 30.0
"""An agent finds a restarted hub within a second. During a long outage it tries twice a minute."""

CALL_TIMEOUT_SECONDS = 20.0
"""After this time without an answer the hub counts as unreachable."""

DIAGNOSIS_SECONDS = 5.0
"""The timeout for reading a hub's CA certificate when no session opens."""

BACKUP_SECONDS = 60.0
"""How long storing a renewed certificate may take before the renewal is tried again."""

_ENROLLMENT_NAME = "enrollment.json"
_PENDING_KEY_NAME = "pending.key"
_RENEWAL_KEY_NAME = "renewal.key"
"""The key of an unanswered renewal. If only the answer was lost, the hub knows this cluster by that key."""

IDENTITY_FILES = (
    directory.KEY_NAME,
    directory.CHAIN_NAME,
    directory.BUNDLE_NAME,
    _ENROLLMENT_NAME,
    _PENDING_KEY_NAME,
    _RENEWAL_KEY_NAME,
)
"""All files of an agent's membership. They are only valid together."""

Issue = Callable[[bytes], Awaitable[hanse_pb2.CertificateReply]]
"""Sends a certificate request (PEM) to the hub."""


Backup = Callable[[], Awaitable[None]]
"""Copies the files of the identity's directory to storage that survives a loss of this disk. Raises: OSError.
"""

Dial = Callable[[str, Sequence[str], str | None], contextlib.AbstractAsyncContextManager[pinning.PinnedHub]]
"""Lends a channel for joining, given the hub's address, the accepted pins and the trust domain."""


_DETECTED_HERE = frozenset({denials.Reason.CERTIFICATE_EXPIRED})
"""Reasons for a refused renewal that the agent detects itself. It then logs its own message, which says what
to do.
"""


class NotEnrolled(Exception):
    """The agent cannot join or keep its membership. The text has the reason and the next step."""


class OtherServer(NotEnrolled):
    """Something other than this edge's hub answers at its address, such as a captive portal."""


class MembershipEnded(NotEnrolled):
    """The hub refuses to renew the certificate, or the certificate expired. Aggregators reject this cluster's
    clients.
    """


class CertificateExpired(MembershipEnded):
    """The agent joins again with its key at its next start, so its trainings may go on."""


class Enrollment(pydantic.BaseModel):
    """What the agent learned when it joined. It is stored for later starts."""

    model_config = pydantic.ConfigDict(frozen=True)

    control_address: str
    control_server_name: str
    trust_domain: str
    ca_pin: str = ""
    """The CA pin with which the agent joined. The hub may have renewed its CA since."""


@dataclasses.dataclass(frozen=True, slots=True)
class _Membership:
    """Holds the agent's certificate and the hub that issued it.

    enrollment: None if its file is damaged. The agent then joins again with its key.
    has_owners_pin: false if the owner has named another CA since. Then only the key is still of use.
    """

    enrollment: Enrollment | None
    material: directory.Material
    expires_at: dt.datetime
    has_owners_pin: bool


async def no_backup() -> None:
    """Do nothing: the identity's directory is on a disk that survives restarts."""


@contextlib.asynccontextmanager
async def own_channel(
    address: str, pins: Sequence[str], trust_domain: str | None
) -> AsyncIterator[pinning.PinnedHub]:
    """A `Dial` that opens a channel for one join. Raises: as `pinning.dial`."""
    hub = await pinning.dial(address, *pins, trust_domain=trust_domain)
    try:
        yield hub
    finally:
        await hub.channel.close()


async def enroll(
    config: configs.AgentConfig,
    identity_directory: pathlib.Path,
    *,
    rng: random.Random,
    now: Callable[[], dt.datetime],
    backup: Backup = no_backup,
    on_other_ca: Callable[[], None] = lambda: None,
    dial: Dial = own_channel,
    is_refused: bool = False,
) -> Enrollment:
    """Return the stored membership if its certificate is valid. Otherwise join the hub.

    An agent whose certificate has expired, or whose owner has named another CA, joins with its old key. The
    hub knows that key, so it needs no token. If the hub refuses the old key, or has refused the certificate
    (`is_refused`), the agent joins with its token and a new key. `config.ca_pin` must be set.
    `backup` is awaited after each change of the directory. Retries while the hub is unreachable.
    `on_other_ca` removes all else that trusts the old CA, whose key may have leaked.

    Raises: NotEnrolled when a retry cannot help.
    """
    stored = await asyncio.to_thread(_read_membership, config, identity_directory)
    enrollment = stored.enrollment if stored is not None else None
    if stored and enrollment and stored.has_owners_pin and now() < stored.expires_at and not is_refused:
        _log.info(
            "identity reused",
            reason=LogReason.IDENTITY_REUSED,
            cluster=config.cluster,
            address=enrollment.control_address,
        )
        return enrollment
    if stored is not None and not stored.has_owners_pin:
        _log.info(
            "the owner names another CA", sha256=config.ca_pin, previous=enrollment and enrollment.ca_pin
        )
        await asyncio.to_thread(on_other_ca)
    failures = 0
    while True:
        try:
            return await _join_with_any_key(
                config, identity_directory, stored, backup, dial, tries_old_keys=not is_refused
            )
        except (pinning.HubUnreachable, grpc.aio.AioRpcError) as error:
            denial = denials.from_rpc_error(error) if isinstance(error, grpc.aio.AioRpcError) else None
            if denial is not None and not denial.may_retry:
                refusal = MembershipEnded if denial.reason is denials.Reason.EXPELLED else NotEnrolled
                cause = _describe_lost_key(identity_directory) or denial.message
                raise refusal(f"the hub refused to let {config.cluster} join: {cause}") from error
            failures += 1
            delay = backoff_seconds(failures, rng)
            reason = denial.message if denial else describe(error)
            if denial is None and isinstance(error, grpc.aio.AioRpcError):
                reason = f"no hub answers at {config.enrollment_address}: {reason}"
            _log.warning(
                "join failed",
                reason=LogReason.JOIN_FAILED,
                error=reason,
                attempt=failures,
                delay_seconds=round(delay, 3),
            )
        except (pinning.HubNotTrusted, bundle.InvalidPin, bundle.PinNotFound, OSError) as error:
            again = ""
            if stored is None or stored.has_owners_pin:  # otherwise the new pin itself is wrong
                again = await diagnose_connection(config.enrollment_address, identity_directory)
            raise (OtherServer(again) if again else NotEnrolled(str(error))) from error
        await asyncio.sleep(delay)


async def _join_with_any_key(
    config: configs.AgentConfig,
    path: pathlib.Path,
    stored: _Membership | None,
    backup: Backup,
    dial: Dial,
    *,
    tries_old_keys: bool,
) -> Enrollment:
    """Join with the first key that the hub accepts.

    The order is the certificate's key, the key of an unanswered renewal, and a new key, which needs a token.
    If the hub refuses them all, its first refusal is raised, because that one is about the membership.
    """
    read_keys: list[Callable[[], bytes]] = []
    if stored is not None and tries_old_keys:
        read_keys.append(lambda: stored.material.key_pem)
        if await asyncio.to_thread((path / _RENEWAL_KEY_NAME).exists):
            read_keys.append(functools.partial(_pending_key, path, _RENEWAL_KEY_NAME))
    if not read_keys or await asyncio.to_thread(config.token_file.exists):
        # All tries use the same new key, so the hub recognizes a request whose answer was lost.
        read_keys.append(functools.partial(_pending_key, path))
    refusals = []
    for read_key in read_keys:
        try:
            return await _join(config, path, stored, await asyncio.to_thread(read_key), backup, dial)
        except grpc.aio.AioRpcError as error:
            denial = denials.from_rpc_error(error)
            if denial is None or denial.may_retry:
                raise
            _log.info("key not accepted", error=denial.message)
            refusals.append(error)
    raise refusals[0]


async def _join(
    config: configs.AgentConfig,
    identity_directory: pathlib.Path,
    stored: _Membership | None,
    key_pem: bytes,
    backup: Backup,
    dial: Dial,
) -> Enrollment:
    await backup()
    failpoints.reach("agent.key-kept")
    try:
        token = typing_slips.pasted(await asyncio.to_thread(config.token_file.read_bytes))
    except OSError:
        if stored is None:
            raise
        token = ""
    # The CA with which the agent joined may be retired. Its bundle has those that it has followed to.
    pins = bundle.pins(stored.material.bundle_pem) if stored and stored.has_owners_pin else [config.ca_pin]
    async with dial(config.enrollment_address, pins, config.trust_domain) as hub:
        identity = identities.ClusterIdentity(hub.trust_domain, config.cluster)
        stub = hanse_pb2_grpc.EnrollmentStub(hub.channel)
        reply: hanse_pb2.JoinReply = await stub.Join(
            hanse_pb2.JoinRequest(
                token=token,
                cluster=config.cluster,
                csr_pem=keys.request(keys.from_pem(key_pem), identity),
                agent_version=version.version(),
                labels=config.labels,
            ),
            timeout=CALL_TIMEOUT_SECONDS,
        )
    failpoints.reach("agent.join-answered")
    bundle.verify_contains(reply.certificate.trust_bundle_pem, bundle.pins(hub.authority_pem)[0])
    enrollment = Enrollment(
        control_address=reply.control_address,
        control_server_name=reply.control_server_name,
        trust_domain=hub.trust_domain,
        ca_pin=config.ca_pin,
    )
    await asyncio.to_thread(_accept, identity_directory, identity, key_pem, reply.certificate)
    failpoints.reach("agent.identity-written")
    await asyncio.to_thread(
        processes.write_private_file,
        identity_directory / _ENROLLMENT_NAME,
        enrollment.model_dump_json().encode(),
    )
    failpoints.reach("agent.joined")
    for name in (_PENDING_KEY_NAME, _RENEWAL_KEY_NAME):
        await asyncio.to_thread((identity_directory / name).unlink, missing_ok=True)
    await backup()
    _log.info(
        "joined the federation",
        reason=LogReason.JOINED,
        cluster=config.cluster,
        address=enrollment.control_address,
    )
    return enrollment


async def obtain(path: pathlib.Path, identity: identities.Identity, issue: Issue) -> None:
    """Generate a key, request a certificate for `identity`, and store both in `path`.

    Raises: what `issue` raises; NotEnrolled if the certificate is for another identity.
    """
    if isinstance(identity, identities.ClusterIdentity):
        key = keys.from_pem(await asyncio.to_thread(_pending_key, path, _RENEWAL_KEY_NAME))
    else:
        key = await asyncio.to_thread(keys.generate)
    reply = await issue(keys.request(key, identity))
    failpoints.reach("agent.certificate-answered")
    await asyncio.to_thread(_accept, path, identity, keys.to_pem(key), reply)
    await asyncio.to_thread((path / _RENEWAL_KEY_NAME).unlink, missing_ok=True)


async def renew_continually(
    path: pathlib.Path,
    identity: identities.Identity,
    issue: Issue,
    *,
    rng: random.Random,
    now: Callable[[], dt.datetime],
    backup: Backup = no_backup,
    follower: following.Follower | None = None,
) -> None:
    """Renew the certificate in `path` at two thirds of its lifetime, and when the hub's CAs change, each time
    with a new key. Never returns.

    `backup` is awaited after each renewal.
    The request needs this certificate, so it must be renewed before it expires.

    Raises: MembershipEnded if the certificate expired before a renewal succeeded, or if the hub refuses
    the renewal permanently; NotEnrolled if the new certificate is for another identity.
    """
    store, follower = credentials.CredentialDirectory(path), follower or following.Follower()
    answered = ""
    while True:
        await _until_due(path, follower, answered, rng, now)
        failures = 0
        while True:
            answered = follower.announced
            try:
                await obtain(path, identity, issue)
                failpoints.reach("agent.certificate-renewed")
                async with asyncio.timeout(BACKUP_SECONDS):  # a timeout is an OSError
                    await backup()
            except (grpc.aio.AioRpcError, OSError) as error:  # space on a full disk may become free
                denial = denials.from_rpc_error(error) if isinstance(error, grpc.aio.AioRpcError) else None
                if denial is not None and not denial.may_retry and denial.reason not in _DETECTED_HERE:
                    raise MembershipEnded(
                        f"the hub does not renew {identity.uri}: {denial.message}"
                    ) from error
                failures += 1
                if isinstance(error, grpc.aio.AioRpcError) and denial is None:
                    with contextlib.suppress(OSError):  # the renewal's key must outlive this pod
                        await tasks.at_most(BACKUP_SECONDS, backup())
                # the new certificate is in use even if `backup` failed
                summary = await asyncio.to_thread(store.summary)
                again = rotation.retry_at(now(), summary.not_after, failures=failures, jitter=rng.random())
                _log.warning("renewal failed", identity=identity.uri, error=describe(error), attempt=failures)
                if again is None:
                    raise CertificateExpired(
                        f"the certificate of {identity.uri} ended at {summary.not_after:%Y-%m-%d %H:%M} UTC "
                        "before it was renewed; the agent joins again with its key"
                    ) from error
                await tasks.sleep_until(again, now)
            else:
                _log.info("certificate renewed", identity=identity.uri)
                break


def hold(follower: following.Follower, path: pathlib.Path) -> None:
    """Tell the follower which bundle these credentials have. Raises: directory.CredentialsUnusable."""
    follower.hold(str(path), credentials.CredentialDirectory(path).bundle_sha256())


async def _until_due(
    path: pathlib.Path,
    follower: following.Follower,
    answered: str,
    rng: random.Random,
    now: Callable[[], dt.datetime],
) -> None:
    """Wait until stored credentials are to be renewed. answered: see `Follower.until_outdated`."""
    material = directory.read(path)
    follower.hold(str(path), bundle.sha256(material.bundle_pem))
    summary = certificates.summarise(material.chain_pem)
    due = rotation.renew_at(summary.not_before, summary.not_after, jitter=rng.random())
    await tasks.together(tasks.sleep_until(due, now), follower.until_outdated(str(path), answered))


async def diagnose_connection(address: str, path: pathlib.Path) -> str:
    """Return why this address does not lead to the hub of the membership at `path`, for the owner.

    Empty if the same hub can be reached, or if none answers. Anybody who can redirect the connection can
    cause this, so the agent must not end clients because of it.
    """
    try:
        return await probe_hub(address, path)
    except pinning.HubUnreachable:
        return ""


async def probe_hub(address: str, path: pathlib.Path) -> str:
    """Like `diagnose_connection`, but raise pinning.HubUnreachable, which explains the failed step."""
    try:
        material = directory.read(path)
        trusted_pins = set(bundle.pins(material.bundle_pem))
        domain = certificates.summarise(material.chain_pem).identity.trust_domain
        chain = await asyncio.to_thread(pinning.presented_chain, address, DIAGNOSIS_SECONDS)
    except pinning.ProxyRefused as refusal:
        return str(refusal)
    except (
        pinning.HubNotTrusted,
        directory.CredentialsUnusable,
        certificates.InvalidCertificate,
    ):
        return ""
    if no_hub := pinning.not_a_hub(address, chain):
        return no_hub
    presented_pins = [
        bundle.pin(certificate) for certificate in chain if certificates.is_authority(certificate)
    ]
    if not presented_pins:
        return ""
    if trusted_pins.intersection(presented_pins):
        # The hub answers under its host name, so a firewall may have begun to filter other names.
        await name_filters.probe_now(address, identities.CoordinatorIdentity(domain).server_name)
        return ""
    return (
        f"the hub at {address} has another CA, {presented_pins[0]}. Ask its administrator for the CA's "
        "hash, and confirm that with `hanse join --ca-hash HASH --apply`. If the hub was installed again, "
        "join again with the command that `hanse token create` prints"
    )


def has_expired(path: pathlib.Path, now: dt.datetime) -> bool:
    """Whether `path` contains an expired membership certificate, so that the agent must join again."""
    try:
        return now >= credentials.CredentialDirectory(path).summary().not_after
    except (OSError, directory.CredentialsUnusable):
        return False


def backoff_seconds(failures: int, rng: random.Random) -> float:
    """Return the wait after `failures` (1 or more) failures in a row: between a tenth of the ceiling and the
    ceiling, which doubles with each failure. So edges do not retry in step.

    Source: "Exponential Backoff And Jitter", AWS Architecture Blog, 2015.
    """
    ceiling = backoff.seconds(failures - 1, FIRST_BACKOFF_SECONDS, LONGEST_BACKOFF_SECONDS)
    return ceiling * (0.1 + 0.9 * rng.random())


def describe(error: Exception) -> str:
    """Return one line that describes a failed call."""
    if isinstance(error, grpc.aio.AioRpcError):
        if denials.from_rpc_error(error) is None:
            return connection_errors.explain_call(error)
        return f"{error.code().name}: {error.details()}"
    if isinstance(error, TimeoutError) and not str(error):
        return connection_errors.explain_step(connection_errors.Step.WELCOME, "")
    return str(error)


def _accept(
    path: pathlib.Path, identity: identities.Identity, key_pem: bytes, reply: hanse_pb2.CertificateReply
) -> None:
    try:
        issued_identity = certificates.summarise(reply.chain_pem).identity
        if issued_identity != identity:
            raise NotEnrolled(
                f"the hub certified {issued_identity.uri}, but {identity.uri} was requested; ask its "
                "administrator"
            )
        credentials.CredentialDirectory(path).write(key_pem, reply.chain_pem, reply.trust_bundle_pem)
    except (certificates.InvalidCertificate, directory.CredentialsUnusable) as error:
        raise NotEnrolled(f"the hub's certificate cannot be used: {error}; ask its administrator") from error


def list_damaged_files(path: pathlib.Path) -> list[str]:
    """Return the names of the files of a membership that exist and cannot be used."""
    damaged = []
    if not credentials.CredentialDirectory(path).exists():
        damaged += [directory.KEY_NAME, directory.CHAIN_NAME, directory.BUNDLE_NAME]
    if _read_enrollment(path) is None:
        damaged.append(_ENROLLMENT_NAME)
    return [name for name in damaged if (path / name).exists()]


def _describe_lost_key(path: pathlib.Path) -> str:
    if directory.KEY_NAME not in list_damaged_files(path):
        return ""
    return (
        f"its key or certificate in {path} is damaged, as after a power failure; check that disk, and join "
        "again with the command that `hanse token create` prints"
    )


def _read_enrollment(path: pathlib.Path) -> Enrollment | None:
    try:
        return Enrollment.model_validate_json((path / _ENROLLMENT_NAME).read_bytes())
    except (OSError, ValueError):
        return None


def _read_membership(config: configs.AgentConfig, path: pathlib.Path) -> _Membership | None:
    """Return the stored membership of this cluster."""
    enrollment = _read_enrollment(path)
    if enrollment is None and not (path / _ENROLLMENT_NAME).exists():
        return None  # a join was interrupted, and its pending key is still there
    try:
        material = directory.read(path)
        summary = certificates.summarise(material.chain_pem)
        trust_domain = config.trust_domain or (enrollment or summary.identity).trust_domain
        expected_identity = identities.ClusterIdentity(trust_domain, config.cluster)
    except (OSError, ValueError, directory.CredentialsUnusable):
        return None
    if summary.identity != expected_identity:
        return None
    if enrollment is None:
        _log.warning("damaged file is requested from the hub again", path=str(path / _ENROLLMENT_NAME))
        has_owners_pin = config.ca_pin in bundle.pins(material.bundle_pem)
    else:
        has_owners_pin = enrollment.ca_pin in ("", config.ca_pin)
    return _Membership(enrollment, material, summary.not_after, has_owners_pin)


def _pending_key(path: pathlib.Path, name: str = _PENDING_KEY_NAME) -> bytes:
    processes.make_private_directory(path)
    file = path / name
    try:
        return keys.to_pem(keys.from_pem(file.read_bytes()))
    except (OSError, keys.InvalidKey):
        key_pem = keys.to_pem(keys.generate())
        processes.write_private_file(file, key_pem)
        return key_pem


class ClientCredentials:
    """The requests and renewals of all clients, by assignment."""

    def __init__(
        self,
        *,
        cluster: str,
        hub: hub_access.HubAccess,
        backend: backends.Backend,
        rng: random.Random,
        now: Callable[[], dt.datetime],
        follower: following.Follower | None = None,
    ) -> None:
        self._follower = follower or following.Follower()
        self._cluster = cluster
        self._hub = hub
        self._backend = backend
        self._rng = rng
        self._now = now
        self._renewals: dict[str, asyncio.Task[None]] = {}
        self._credential_of: dict[str, str] = {}

    async def request(
        self, assignment: assignments.Checked
    ) -> events.CertificateIssued | events.CertificateNotIssued:
        """Request a certificate for the assignment's client. On success, renew it from then on."""
        refused = reasons.ClusterReason.CREDENTIALS_REFUSED
        not_issued = functools.partial(events.CertificateNotIssued, assignment.uid, assignment.identity)
        path = self._backend.paths.client_credentials(assignment)
        try:
            await self._obtain(assignment)
        except grpc.aio.AioRpcError as error:
            denial = denials.from_rpc_error(error)
            reason = refused if denial else reasons.ClusterReason.LINK_LOST
            message = denial.message if denial else f"the hub is unreachable: {describe(error)}"
            return not_issued(reason, message, denial is None or denial.may_retry)
        except (identities.InvalidIdentity, NotEnrolled) as error:
            return not_issued(refused, str(error), may_retry=False)
        except OSError as error:
            message = f"the client's certificate cannot be stored: {error}; make room at {path}"
            return not_issued(reasons.ClusterReason.STORAGE_FULL, message, may_retry=True)
        self._begin(assignment, is_due=False)
        return events.CertificateIssued(assignment.uid, assignment.identity)

    def take_over(self, assignment: assignments.Checked) -> None:
        """Renew the certificate of a client that an earlier agent started, now and with a new key."""
        self._begin(assignment, is_due=True)

    def end(self, uid: str) -> None:
        """Stop renewing the certificate of this assignment's client."""
        renewal = self._renewals.pop(uid, None)
        if renewal is not None:
            renewal.cancel()
            self._follower.release(self._credential_of.pop(uid))

    def close(self) -> None:
        for uid in tuple(self._renewals):
            self.end(uid)

    def _begin(self, assignment: assignments.Checked, *, is_due: bool) -> None:
        self.end(assignment.uid)
        self._renewals[assignment.uid] = asyncio.create_task(self._renew(assignment, is_due=is_due))
        self._credential_of[assignment.uid] = str(self._backend.paths.client_credentials(assignment))
        if is_due:  # its bundle is not known yet
            self._follower.hold(self._credential_of[assignment.uid], following.MIXED)

    async def _renew(self, assignment: assignments.Checked, *, is_due: bool) -> None:
        # Renew until the assignment ends, even after the certificate has expired: a client resumes once it
        # has a new one. Denials are retried too, because a restarted hub may not know the assignment yet.
        path, failures = self._backend.paths.client_credentials(assignment), 0
        answered = ""
        while True:
            try:
                if not is_due:
                    await _until_due(path, self._follower, answered, self._rng, self._now)
                answered = self._follower.announced
                identity = await self._obtain(assignment)
                failpoints.reach("agent.certificate-renewed")
            except (identities.InvalidIdentity, NotEnrolled) as error:
                _log.warning("client certificate not renewed", uid=assignment.uid, error=str(error))
                return
            except (
                grpc.aio.AioRpcError,
                OSError,
                directory.CredentialsUnusable,
            ) as error:
                is_due, failures = True, failures + 1
                _log.warning("renewal failed", uid=assignment.uid, error=describe(error), attempt=failures)
                delay = dt.timedelta(seconds=backoff_seconds(failures, self._rng))
                await tasks.sleep_until(self._now() + delay, self._now)
            else:
                is_due, failures = False, 0
                _log.info("certificate renewed", identity=identity.uri)

    async def _obtain(self, assignment: assignments.Checked) -> identities.ClientIdentity:
        hub = await self._hub.wait()
        identity = identities.ClientIdentity(
            hub.trust_domain, self._cluster, assignment.namespace, assignment.name, assignment.dataset
        )

        async def issue(csr_pem: bytes) -> hanse_pb2.CertificateReply:
            async with hub.channel.use() as channel:
                stub = hanse_pb2_grpc.ControlStub(channel)
                reply = await stub.IssueClientCertificate(
                    hanse_pb2.IssueClientCertificateRequest(
                        namespace=assignment.namespace,
                        name=assignment.name,
                        dataset=assignment.dataset,
                        csr_pem=csr_pem,
                    ),
                    timeout=CALL_TIMEOUT_SECONDS,
                )
                assert isinstance(reply, hanse_pb2.CertificateReply)
                return reply

        await obtain(self._backend.paths.client_credentials(assignment), identity, issue)
        return identity
