"""The steps in which one CA takes over from another. Pure.

    phase       trusted    signs   ends when
    Stable      A          A       a successor B is prepared: on request, or at two thirds of A's life
    Prepared    A          A       the hub has seen it
    Published   A, B       A       each holder that the hub can tell has both
    Signing     B, A       B       no holder needs A any more; then B is Stable, and A's key is deleted

    Replacing   C          C       the hub has ended all that a leaked key could have forged

Replacing can follow any phase, and forgets the CAs before it.

A *holder* has a certificate or the CA's hash: an edge, an aggregator or a join token. Some cannot be told of
B, because they are switched off. For them the *bridge* certifies B's key with A's, and
each certificate of the phase Signing carries it. B has A's name, so the bridge is self-issued and does not
count against A's path length of zero. A successor with another name has no bridge, and Published then waits
for all holders.

Invariant: outside Replacing, a certificate of one phase and the bundle of another verify each other, unless
the hub has stopped waiting for the holder of the earlier one.

Source: SPIRE's CA manager (prepare, activate, prune); RFC 4210 section 4.4 ("NewWithOld"); RFC 5280 section
6.1.4 (self-issued certificates).
"""

from __future__ import annotations

import dataclasses
import enum
import functools
from collections.abc import Sequence
from datetime import datetime

from cryptography import x509

from coordinator.operator.enrollment import certificate_authority
from coordinator.operator.enrollment.certificate_authority import CertificateAuthority
from federation.trust import bundle, certificates, rotation


class Phase(enum.StrEnum):
    """The value is stored in the CA's Secret."""

    STABLE = "Stable"
    PREPARED = "Prepared"
    PUBLISHED = "Published"
    SIGNING = "Signing"
    REPLACING = "Replacing"


@dataclasses.dataclass(frozen=True, slots=True)
class Holder:
    """One who has not followed the present phase yet.

    is_told: the hub has a session with it, and it follows within seconds.
    until: when the hub stops waiting for it at the latest.
    """

    name: str
    is_told: bool
    until: datetime


@dataclasses.dataclass(frozen=True)
class Keyring:
    """The federation's CAs. `successor` is there in Prepared, Published and Signing.

    since: when the phase began; None for a CA that has never changed.
    """

    current: CertificateAuthority
    phase: Phase = Phase.STABLE
    since: datetime | None = None
    successor: CertificateAuthority | None = None
    bridge: x509.Certificate | None = None

    @property
    def signer(self) -> CertificateAuthority:
        return self.successor if self.successor and self.phase is Phase.SIGNING else self.current

    @functools.cached_property
    def pin(self) -> str:
        """The hash with which an edge joins now."""
        return bundle.pin(self.signer.certificate)

    @property
    def trusted(self) -> tuple[CertificateAuthority, ...]:
        """The signer is first, so the bundle in a holder's credentials also tells who has signed them."""
        if self.successor is None or self.phase is Phase.PREPARED:
            return (self.current,)
        if self.phase is Phase.SIGNING:
            return (self.successor, self.current)
        return (self.current, self.successor)

    @functools.cached_property
    def bundle_pem(self) -> bytes:
        return certificates.to_pem(*(authority.certificate for authority in self.trusted))

    @functools.cached_property
    def bundle_sha256(self) -> str:
        return bundle.sha256(self.bundle_pem)

    @property
    def intermediates_pem(self) -> bytes:
        """What follows a new certificate in its chain."""
        return certificates.to_pem(self.bridge) if self.bridge and self.phase is Phase.SIGNING else b""

    def has(self, authority: CertificateAuthority) -> bool:
        return any(
            candidate and is_same(candidate, authority) for candidate in (self.current, self.successor)
        )


def is_same(first: CertificateAuthority, second: CertificateAuthority) -> bool:
    """Whether each verifies what the other has signed, as a CA does before and after its renewal."""
    return (
        first.certificate.subject == second.certificate.subject
        and first.certificate.public_key() == second.certificate.public_key()
    )


def is_older(first: CertificateAuthority, second: CertificateAuthority) -> bool:
    return first.certificate.not_valid_before_utc < second.certificate.not_valid_before_utc


def due_at(keyring: Keyring) -> datetime:
    """Return when the hub prepares a successor by itself."""
    certificate = keyring.signer.certificate
    return rotation.renew_at(certificate.not_valid_before_utc, certificate.not_valid_after_utc, jitter=0)


def prepare(keyring: Keyring, successor: CertificateAuthority, now: datetime) -> Keyring:
    """Begin a rotation. Nothing changes unless the phase is Stable."""
    if keyring.phase is not Phase.STABLE:
        return keyring
    return Keyring(keyring.current, Phase.PREPARED, now, successor)


def replace(authority: CertificateAuthority, now: datetime) -> Keyring:
    """Trust only this CA from now on."""
    return Keyring(authority, Phase.REPLACING, now)


def adopt(keyring: Keyring, supplied: CertificateAuthority, now: datetime) -> Keyring:
    """Take a CA that another program, such as cert-manager, has put into the Secret.

    A renewed certificate applies at once. Another key is a successor, which has to wait for Stable.
    """
    if is_same(keyring.current, supplied):
        return dataclasses.replace(keyring, current=supplied)
    if keyring.successor is not None and is_same(keyring.successor, supplied):
        return dataclasses.replace(keyring, successor=supplied)
    return prepare(keyring, supplied, now)


def advance(keyring: Keyring, behind: Sequence[Holder], now: datetime, serial: int) -> Keyring:
    """Return the next phase, or the same keyring if it has to wait.

    Replacing ends too, so the caller does that phase's work first.
    behind: the holders that lack the keyring's bundle. serial: for the bridge.
    """
    awaited = [holder for holder in behind if now < holder.until]
    match keyring.phase, keyring.successor:
        case Phase.PREPARED, CertificateAuthority() as successor:
            bridge = certificate_authority.bridge(keyring.current, successor, now=now, serial=serial)
            return dataclasses.replace(keyring, phase=Phase.PUBLISHED, since=now, bridge=bridge)
        case Phase.PUBLISHED, _ if not any(holder.is_told or keyring.bridge is None for holder in awaited):
            return dataclasses.replace(keyring, phase=Phase.SIGNING, since=now)
        case Phase.SIGNING, _ if not awaited:
            return Keyring(keyring.signer, since=now)
        case Phase.REPLACING, _:
            return Keyring(keyring.current, since=now)
    return keyring
