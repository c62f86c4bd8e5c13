"""Reads certificates: their identity, validity and fingerprint.

Reading does not verify. TLS verifies the chain during the handshake. Use these functions only for a
certificate that passed it, or that comes from this hub's own CA.
"""

from __future__ import annotations

import functools
import hashlib
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, types

from federation.trust import identity as identities

# A chain has a leaf and a few CAs. A longer one is rejected.
MAXIMUM_CHAIN_LENGTH = 8


# The clocks of hub and edges differ. A new certificate must already be valid on a machine whose clock is
# slightly behind.
CLOCK_SKEW: Final = timedelta(minutes=5)

_DAMAGED = (
    ValueError,
    TypeError,
    KeyError,
    UnsupportedAlgorithm,
    x509.DuplicateExtension,
    x509.UnsupportedGeneralNameType,
)


class InvalidCertificate(ValueError):
    """Not a certificate, or not one of a federation."""


@dataclass(frozen=True, slots=True)
class Summary:
    """The content of a leaf certificate. Times are in UTC with a time zone.

    fingerprint: sha256:<hex> of the certificate's DER.
    key_sha256: the hex hash of its public key.
    """

    identity: identities.Identity
    serial: int
    not_before: datetime
    not_after: datetime
    fingerprint: str
    key_sha256: str
    dns_names: tuple[str, ...]


def load(pem: bytes) -> list[x509.Certificate]:
    """Read all certificates in a PEM text, in order.

    Raises: InvalidCertificate if there is none, one is damaged, or there are more than MAXIMUM_CHAIN_LENGTH.
    """
    return list(_load(pem))


@functools.lru_cache(maxsize=64)  # several steps in a row read a new chain, and all of them the same bundle
def _load(pem: bytes) -> tuple[x509.Certificate, ...]:
    try:
        chain = x509.load_pem_x509_certificates(pem)
    except (ValueError, x509.InvalidVersion) as error:
        raise InvalidCertificate("not certificates in PEM") from error
    if not 1 <= len(chain) <= MAXIMUM_CHAIN_LENGTH:
        raise InvalidCertificate(f"want 1 to {MAXIMUM_CHAIN_LENGTH} certificates, got {len(chain)}")
    for certificate in chain:
        _check_fields(certificate)
    return tuple(chain)


def _check_fields(certificate: x509.Certificate) -> None:
    """The library parses a field at its first use. A peer would store the certificate, and fail later."""
    try:
        _ = certificate.subject, certificate.issuer, certificate.extensions, certificate.public_key()
        is_ever_valid = certificate.not_valid_before_utc < certificate.not_valid_after_utc
    except _DAMAGED as error:
        raise InvalidCertificate("a certificate has a name, key or extension that cannot be read") from error
    if not is_ever_valid:
        raise InvalidCertificate("a certificate ends before it begins")


def to_pem(*certificates: x509.Certificate) -> bytes:
    """Return the certificates as PEM. In a chain, the leaf is first."""
    return b"".join(certificate.public_bytes(serialization.Encoding.PEM) for certificate in certificates)


@functools.lru_cache(maxsize=4096)  # each call of a peer shows its certificate again
def summarise(pem: bytes) -> Summary:
    """Read the first certificate in a PEM text.

    Raises: InvalidCertificate if it is not a certificate, or does not have exactly one identity.
    """
    leaf = load(pem)[0]
    return Summary(
        identity=identity_of(leaf),
        serial=leaf.serial_number,
        not_before=leaf.not_valid_before_utc,
        not_after=leaf.not_valid_after_utc,
        fingerprint=fingerprint(leaf),
        key_sha256=key_sha256(leaf.public_key()),
        dns_names=tuple(_alternative_names(leaf).get_values_for_type(x509.DNSName)),
    )


def identity_of(certificate: x509.Certificate) -> identities.Identity:
    """Return the SPIFFE ID. An X.509-SVID has exactly one URI in its subject alternative names.

    Raises: InvalidCertificate.
    """
    uris = _alternative_names(certificate).get_values_for_type(x509.UniformResourceIdentifier)
    if len(uris) != 1:
        raise InvalidCertificate(f"want exactly one URI among the alternative names, got {len(uris)}")
    try:
        return identities.parse(uris[0])
    except identities.InvalidIdentity as error:
        raise InvalidCertificate(str(error)) from error


def trust_domain_of(authority: x509.Certificate) -> str | None:
    """Return the trust domain of a CA certificate (its URI spiffe://TD); None if it has none."""
    try:
        uris = _alternative_names(authority).get_values_for_type(x509.UniformResourceIdentifier)
        return identities.check_trust_domain(uris[0].removeprefix("spiffe://")) if len(uris) == 1 else None
    except (InvalidCertificate, identities.InvalidIdentity):
        return None


def is_authority(certificate: x509.Certificate) -> bool:
    """Return whether the certificate is allowed to sign others (CA:TRUE)."""
    try:
        return certificate.extensions.get_extension_for_class(x509.BasicConstraints).value.ca
    except (x509.ExtensionNotFound, ValueError):
        return False


def is_issued_by(certificate: x509.Certificate, authority: x509.Certificate) -> bool:
    try:
        certificate.verify_directly_issued_by(authority)
    except (InvalidSignature, UnsupportedAlgorithm, ValueError, TypeError):
        return False
    return True


def fingerprint(certificate: x509.Certificate) -> str:
    """Return the fingerprint: sha256:<hex of the certificate's DER>."""
    return "sha256:" + hashlib.sha256(certificate.public_bytes(serialization.Encoding.DER)).hexdigest()


def key_sha256(key: types.CertificatePublicKeyTypes) -> str:
    """Return the SHA-256 (hex) of a public key.

    Source: RFC 7469 section 2.4 defines the hashed bytes, the key's SubjectPublicKeyInfo.
    """
    info = key.public_bytes(serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo)
    return hashlib.sha256(info).hexdigest()


def belongs_to(certificate: x509.Certificate, key: ec.EllipticCurvePrivateKey) -> bool:
    public = certificate.public_key()
    return (
        isinstance(public, ec.EllipticCurvePublicKey)
        and public.public_numbers() == key.public_key().public_numbers()
    )


def _alternative_names(certificate: x509.Certificate) -> x509.SubjectAlternativeName:
    try:
        return certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except (x509.ExtensionNotFound, x509.DuplicateExtension, ValueError) as error:
        raise InvalidCertificate("the certificate has no alternative names that can be read") from error


def issued_at(summary: Summary) -> float:
    """Return when this hub's CA issued a certificate, in Unix seconds. Its validity begins
    slightly earlier.
    """
    return (summary.not_before + CLOCK_SKEW).timestamp()
