"""The federation's certificate authority: decides the content of certificates and signs them.

A certificate contains what the authority decided, never what a request contained. Only the public key is
taken from a request, after its signature has proved that the other side has the private key. Times, serial
numbers and keys are arguments, so this module is pure except for the signature's nonce.

Source: RFC 5280 (profile), SPIFFE X.509-SVID (exactly one URI among the names; CA:FALSE; digitalSignature).
"""

from __future__ import annotations

import functools
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from federation.trust import certificates
from federation.trust import identity as identities
from federation.wire import denials

# A request contains a key, a name and a signature, about 500 bytes. Longer ones are rejected without parsing.
MAXIMUM_REQUEST_BYTES: Final = 16 * 1024

# RFC 5280 section 4.1.2.2: positive and at most 20 bytes.
MAXIMUM_SERIAL: Final = 2**159 - 1


class AuthorityUnusable(ValueError):
    """The key and the certificate are not those of a CA that can sign here."""


@dataclass(frozen=True, slots=True)
class CertificateAuthority:
    """A CA certificate and its key. Create it with `create`, or from a Secret's data with `load`."""

    certificate: x509.Certificate
    key: ec.EllipticCurvePrivateKey
    trust_domain: str

    def __repr__(self) -> str:
        return f"CertificateAuthority(trust_domain={self.trust_domain!r})"

    @property
    def certificate_pem(self) -> bytes:
        """The CA certificate, which is the trust bundle of a federation with one CA."""
        return certificates.to_pem(self.certificate)


def create(
    trust_domain: str,
    key: ec.EllipticCurvePrivateKey,
    *,
    now: datetime,
    lifetime: timedelta,
    serial: int,
    constrain_names: bool = False,
    subject: x509.Name | None = None,
) -> CertificateAuthority:
    """Return a self-signed CA for one trust domain. It can only sign leaf certificates (pathlen 0).

    constrain_names: limit it to DNS names and URIs of the trust domain, in case others also trust this CA.
    subject: that of the CA which it is to follow.

    Raises: identity.InvalidIdentity; AuthorityUnusable (key not on P-256); ValueError (serial, lifetime).
    """
    identities.check_trust_domain(trust_domain)
    _check_curve(key.public_key())
    name = subject or x509.Name(
        [
            x509.NameAttribute(NameOID.ORGANIZATION_NAME, "hanse"),
            x509.NameAttribute(NameOID.COMMON_NAME, f"hanse CA {serial:x}"[:64]),
        ]
    )
    builder = (
        _dated(now, lifetime, serial)
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(_key_usage(signs_certificates=True), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        .add_extension(
            x509.SubjectAlternativeName([x509.UniformResourceIdentifier(f"spiffe://{trust_domain}")]),
            critical=False,
        )
    )
    if constrain_names:
        permitted = [x509.DNSName(trust_domain), x509.UniformResourceIdentifier(trust_domain)]
        builder = builder.add_extension(x509.NameConstraints(permitted, None), critical=True)
    return CertificateAuthority(builder.sign(key, hashes.SHA256()), key, trust_domain)


def bridge(
    current: CertificateAuthority, successor: CertificateAuthority, *, now: datetime, serial: int
) -> x509.Certificate | None:
    """Return the successor's certificate as the current CA signs it, for peers that trust only that one.

    None if the current CA has expired or has another name. See `ca_rotation`.
    """
    name, remaining = current.certificate.subject, current.certificate.not_valid_after_utc - now
    if successor.certificate.subject != name or remaining <= timedelta(0):
        return None
    builder = (
        _dated(now, remaining, serial)
        .subject_name(name)
        .issuer_name(name)
        .public_key(successor.key.public_key())
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(_key_usage(signs_certificates=True), critical=True)
        .add_extension(_key_identifier(successor), critical=False)
        .add_extension(_issuer_identifier(current), critical=False)
    )
    return builder.sign(current.key, hashes.SHA256())


def load(
    certificate: x509.Certificate, key: ec.EllipticCurvePrivateKey, trust_domain: str
) -> CertificateAuthority:
    """Use a CA that was created elsewhere (by cert-manager or an operator).

    Raises: AuthorityUnusable if the key does not belong to the certificate or is not on P-256, or if the
    certificate is not a CA's.
    """
    identities.check_trust_domain(trust_domain)
    _check_curve(key.public_key())
    if not certificates.is_authority(certificate):
        raise AuthorityUnusable("the certificate is not a CA's (no CA:TRUE)")
    if not certificates.belongs_to(certificate, key):
        raise AuthorityUnusable("the private key does not belong to the CA certificate")
    certified_domain = certificates.trust_domain_of(certificate)
    if certified_domain is not None and certified_domain != trust_domain:
        raise AuthorityUnusable(
            f"the CA certificate is for trust domain {certified_domain}, want {trust_domain}"
        )
    return CertificateAuthority(certificate, key, trust_domain)


def issue(
    authority: CertificateAuthority,
    csr_pem: bytes,
    identity: identities.Identity,
    *,
    now: datetime,
    lifetime: timedelta,
    serial: int,
    dns_names: Sequence[str] = (),
) -> bytes | denials.Denial:
    """Return a leaf certificate (PEM) for `identity` and the key of the request.

    It is valid from CLOCK_SKEW before `now` until `lifetime` after it, but not longer than the CA. Those of
    the coordinator and of aggregators are for servers and clients, and contain `dns_names` and their
    `server_names`. Those of clusters and clients are only for clients. Only the key of the request is used.

    Returns Denial(CSR_INVALID) if the request is invalid or too long, its signature is wrong, or its key is
    not on P-256.

    Raises: ValueError for wrong arguments: the serial, the lifetime, another trust domain, DNS names for an
    identity that is not a server, or a CA that is not valid at `now`.
    """
    if identity.trust_domain != authority.trust_domain:
        raise ValueError(f"want an identity of {authority.trust_domain}, got {identity.uri}")
    if not authority.certificate.not_valid_before_utc <= now < authority.certificate.not_valid_after_utc:
        raise ValueError("the CA certificate is not in force; put a new CA in place")
    key = _requested_key(csr_pem)
    if isinstance(key, denials.Denial):
        return key
    names: list[x509.GeneralName] = [x509.UniformResourceIdentifier(identity.uri)]
    usages = [ExtendedKeyUsageOID.CLIENT_AUTH]
    if isinstance(identity, identities.CoordinatorIdentity | identities.AggregatorIdentity):
        usages.insert(0, ExtendedKeyUsageOID.SERVER_AUTH)
        names += [x509.DNSName(name) for name in dict.fromkeys((*identity.server_names, *dns_names))]
    elif dns_names:
        raise ValueError(f"{identity.uri} serves nothing and gets no DNS names")
    remaining = authority.certificate.not_valid_after_utc - now
    builder = (
        _dated(now, min(lifetime, remaining), serial, not_before=authority.certificate.not_valid_before_utc)
        .subject_name(
            x509.Name(
                [
                    x509.NameAttribute(NameOID.ORGANIZATION_NAME, "hanse"),
                    x509.NameAttribute(NameOID.COMMON_NAME, identity.kind),
                ]
            )
        )
        .issuer_name(authority.certificate.subject)
        .public_key(key)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(_key_usage(signs_certificates=False), critical=True)
        .add_extension(x509.ExtendedKeyUsage(usages), critical=False)
        .add_extension(x509.SubjectAlternativeName(names), critical=False)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key), critical=False)
        .add_extension(_issuer_identifier(authority), critical=False)
    )
    return certificates.to_pem(builder.sign(authority.key, hashes.SHA256()))


def requested_key_sha256(csr_pem: bytes) -> str | denials.Denial:
    """Return the SHA-256 (hex) of the key in a request. Its signature has proved that the sender has the
    private key.

    Returns Denial(CSR_INVALID) in the same cases as `issue`.
    """
    key = _requested_key(csr_pem)
    return key if isinstance(key, denials.Denial) else certificates.key_sha256(key)


def _requested_key(csr_pem: bytes) -> ec.EllipticCurvePublicKey | denials.Denial:
    if len(csr_pem) > MAXIMUM_REQUEST_BYTES:
        return _invalid(f"it has {len(csr_pem)} bytes, at most {MAXIMUM_REQUEST_BYTES} are read")
    return _verified_key(csr_pem)


@functools.lru_cache(maxsize=64)  # a join needs the key before it issues the certificate
def _verified_key(csr_pem: bytes) -> ec.EllipticCurvePublicKey | denials.Denial:
    try:
        request = x509.load_pem_x509_csr(csr_pem)
        key = request.public_key()
    except Exception:  # a parser of untrusted bytes may raise anything
        return _invalid("it is not a certificate request in PEM")
    if not isinstance(key, ec.EllipticCurvePublicKey) or not isinstance(key.curve, ec.SECP256R1):
        return _invalid("its key is not an ECDSA P-256 key")
    if not request.is_signature_valid:
        return _invalid("its signature does not fit its key")
    return key


def _key_identifier(authority: CertificateAuthority) -> x509.SubjectKeyIdentifier:
    """TLS tells CAs of one name apart by this value, and other programs derive it in other ways."""
    try:
        return authority.certificate.extensions.get_extension_for_class(x509.SubjectKeyIdentifier).value
    except x509.ExtensionNotFound:
        return x509.SubjectKeyIdentifier.from_public_key(authority.key.public_key())


def _issuer_identifier(authority: CertificateAuthority) -> x509.AuthorityKeyIdentifier:
    return x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(_key_identifier(authority))


def _invalid(detail: str) -> denials.Denial:
    return denials.denial(denials.Reason.CSR_INVALID, detail=detail)


def _dated(
    now: datetime, lifetime: timedelta, serial: int, *, not_before: datetime | None = None
) -> x509.CertificateBuilder:
    if lifetime <= timedelta(0):
        raise ValueError(f"want a lifetime above zero, got {lifetime}")
    if not 0 < serial <= MAXIMUM_SERIAL:
        raise ValueError("want a serial number from 1 to 2^159 - 1")
    start = now - certificates.CLOCK_SKEW
    return (
        x509.CertificateBuilder()
        .serial_number(serial)
        .not_valid_before(max(start, not_before) if not_before else start)
        .not_valid_after(now + lifetime)
    )


def _key_usage(*, signs_certificates: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=not signs_certificates,
        key_cert_sign=signs_certificates,
        crl_sign=signs_certificates,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )


def _check_curve(key: ec.EllipticCurvePublicKey) -> None:
    if not isinstance(key.curve, ec.SECP256R1):
        raise AuthorityUnusable(f"want a CA key on P-256, got {key.curve.name}")
