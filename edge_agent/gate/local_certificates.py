"""Passes: the certificates with which clients connect to their gate, and the edge's authority for them.

Only this edge's gate trusts the authority, so an app that reads its pass gains nothing. A pass has the files
of any credential directory, so clients of older images can use it. A pass does not expire: it is valid while
its route exists.
"""

from __future__ import annotations

import dataclasses
import datetime as dt
import hashlib
import pathlib
import re

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from federation.trust import certificates, directory, keys
from federation.wire.network import addresses

SERVER_NAME = addresses.GATE_SERVER_NAME

_URI = re.compile(r"hanse://pass/([a-z0-9-]+)/([0-9]+)/([0-9a-f]+)")
_AUTHORITY = "Hanse edge authority"
_NOT_BEFORE = dt.datetime(1970, 1, 1, tzinfo=dt.UTC)
_NOT_AFTER = dt.datetime(9999, 12, 31, 23, 59, 59, tzinfo=dt.UTC)  # "no expiration" in RFC 5280


@dataclasses.dataclass(frozen=True, slots=True)
class Pass:
    """What a client's certificate says.

    route: the route's name.
    copy: which copy of the app the client is, from 0.
    purpose: see `compute_purpose`.
    """

    route: str
    copy: int
    purpose: str


def compute_purpose(dataset: str, app_digest: str, data_revision: int = 0) -> str:
    """Return what binds a pass to data and app. A client that outlives a change of either has no route."""
    revision = f" {data_revision}" if data_revision else ""  # passes of 0.6.0 stay valid
    return hashlib.sha256(f"{dataset} {app_digest}{revision}".encode()).hexdigest()


def read(certificate_pem: bytes) -> Pass | None:
    """Return the pass in a certificate that TLS has verified; None if the certificate is no pass."""
    for extension in certificates.load(certificate_pem)[0].extensions:
        if isinstance(extension.value, x509.SubjectAlternativeName):
            for uri in extension.value.get_values_for_type(x509.UniformResourceIdentifier):
                if match := _URI.fullmatch(uri):
                    return Pass(match[1], int(match[2]), match[3])
    return None


class Authority:
    """Signs the passes of one edge and the certificate of its gate."""

    def __init__(self, path: pathlib.Path) -> None:
        """Read the authority in this directory, or create one there. Raises: OSError."""
        try:
            material = directory.read(path)
        except directory.CredentialsUnusable:
            key = keys.generate()
            certificate_pem = _sign(key, key, _AUTHORITY, x509.BasicConstraints(ca=True, path_length=0))
            material = directory.Material(keys.to_pem(key), certificate_pem, certificate_pem)
            directory.write(path, material)
        self._key = keys.from_pem(material.key_pem)
        self._certificate_pem = material.chain_pem

    def issue(self, client: Pass) -> directory.Material:
        uri = f"hanse://pass/{client.route}/{client.copy}/{client.purpose}"
        return self._issue_leaf(x509.UniformResourceIdentifier(uri), ExtendedKeyUsageOID.CLIENT_AUTH)

    def issue_for_gate(self) -> directory.Material:
        return self._issue_leaf(x509.DNSName(SERVER_NAME), ExtendedKeyUsageOID.SERVER_AUTH)

    def _issue_leaf(self, name: x509.GeneralName, usage: x509.ObjectIdentifier) -> directory.Material:
        key = keys.generate()
        chain_pem = _sign(
            self._key,
            key,
            "Hanse edge",
            x509.BasicConstraints(ca=False, path_length=None),
            x509.SubjectAlternativeName([name]),
            x509.ExtendedKeyUsage([usage]),
        )
        return directory.Material(keys.to_pem(key), chain_pem, self._certificate_pem)


def _sign(
    signer: ec.EllipticCurvePrivateKey,
    key: ec.EllipticCurvePrivateKey,
    subject: str,
    *extensions: x509.ExtensionType,
) -> bytes:
    builder = x509.CertificateBuilder(
        issuer_name=x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, _AUTHORITY)]),
        subject_name=x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, subject)]),
        public_key=key.public_key(),
        serial_number=x509.random_serial_number(),
    )
    builder = builder.not_valid_before(_NOT_BEFORE).not_valid_after(_NOT_AFTER)
    for extension in extensions:
        builder = builder.add_extension(extension, critical=isinstance(extension, x509.BasicConstraints))
    return certificates.to_pem(builder.sign(signer, hashes.SHA256()))
