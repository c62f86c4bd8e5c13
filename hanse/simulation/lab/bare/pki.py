"""Creates a cluster's keys, certificates and tokens. Each cluster has its own CA.

An API server needs a dozen credentials to start. They are valid as long as the lab exists, and are not
suitable for real installations.
"""

from __future__ import annotations

import base64
import dataclasses
import datetime as dt
import ipaddress
import secrets
from collections.abc import Sequence
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from federation.runtime.processes import write_private_file

_MASTERS = ("system:masters",)
_LIFE = dt.timedelta(days=365)
ADMINISTRATOR = "administrator"
FRONT_PROXY = "front-proxy-client"
"""The name with which the API server forwards requests to APIs that run as pods, such as metrics-server."""


@dataclasses.dataclass(frozen=True)
class _Credential:
    key: ec.EllipticCurvePrivateKey
    certificate: x509.Certificate


@dataclasses.dataclass(frozen=True)
class User:
    """One line in the API server's token file."""

    name: str
    groups: tuple[str, ...]


@dataclasses.dataclass(frozen=True)
class Pki:
    """All credentials of a cluster, in one directory."""

    directory: Path

    def file(self, name: str) -> Path:
        return self.directory / name

    def token(self, component: str) -> str:
        return self.file(f"{component}.token").read_text()

    def read(self, name: str) -> str:
        return self.file(name).read_text()


def make(
    directory: Path,
    *,
    users: dict[str, User],
    addresses: Sequence[str],
    names: Sequence[str],
    now: dt.datetime,
) -> Pki:
    """Write a cluster's credentials. `users` has the API user of each component."""
    directory.mkdir(mode=0o700, parents=True)
    pki = Pki(directory)
    authority = _issue(pki.file("ca"), "hanse-lab", now)
    hosts = [
        *(x509.IPAddress(ipaddress.ip_address(address)) for address in addresses),
        *map(x509.DNSName, names),
    ]
    _issue(pki.file("apiserver"), "kube-apiserver", now, authority, hosts=hosts)
    _issue(pki.file("kubelet-client"), "kube-apiserver-kubelet-client", now, authority, groups=_MASTERS)
    _issue(pki.file(ADMINISTRATOR), ADMINISTRATOR, now, authority, groups=_MASTERS)
    # It has its own CA, because the owner of such a certificate can act as any user.
    proxy_authority = _issue(pki.file("front-proxy-ca"), "hanse-lab-front-proxy", now)
    _issue(pki.file(FRONT_PROXY), FRONT_PROXY, now, proxy_authority)
    # The API server can only read the key for tokens in the older format.
    write_private_file(
        pki.file("service-accounts.key"),
        _pem(ec.generate_private_key(ec.SECP256R1()), serialization.PrivateFormat.TraditionalOpenSSL),
    )
    lines = []
    for component, user in users.items():
        token = secrets.token_hex(20)
        write_private_file(pki.file(f"{component}.token"), token.encode())
        lines.append(f'{token},{user.name},{component},"{",".join(user.groups)}"')
    write_private_file(pki.file("tokens.csv"), "\n".join(lines).encode() + b"\n")
    return pki


def inline(text: str) -> str:
    """Return the text in base64, as in a kubeconfig."""
    return base64.b64encode(text.encode()).decode()


def _issue(
    path: Path,
    common_name: str,
    now: dt.datetime,
    authority: _Credential | None = None,
    *,
    groups: Sequence[str] = (),
    hosts: Sequence[x509.GeneralName] = (),
) -> _Credential:
    """Write PATH.crt and PATH.key of a client, or of a server with these hosts.

    Without an authority it is a new CA, whose key is not written.
    """
    key = ec.generate_private_key(ec.SECP256R1())
    authority_key = authority.key if authority else key
    subject = x509.Name(
        [
            *(x509.NameAttribute(NameOID.ORGANIZATION_NAME, name) for name in groups),
            x509.NameAttribute(NameOID.COMMON_NAME, common_name),
        ]
    )
    builder = (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(authority.certificate.subject if authority else subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - dt.timedelta(minutes=5))
        .not_valid_after(now + _LIFE)
        .add_extension(x509.BasicConstraints(ca=authority is None, path_length=None), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        .add_extension(
            x509.AuthorityKeyIdentifier.from_issuer_public_key(authority_key.public_key()), critical=False
        )
        .add_extension(
            x509.KeyUsage(
                digital_signature=True,
                content_commitment=False,
                key_encipherment=False,
                data_encipherment=False,
                key_agreement=False,
                key_cert_sign=authority is None,
                crl_sign=authority is None,
                encipher_only=False,
                decipher_only=False,
            ),
            critical=True,
        )
    )
    if authority is not None:
        usage = ExtendedKeyUsageOID.SERVER_AUTH if hosts else ExtendedKeyUsageOID.CLIENT_AUTH
        builder = builder.add_extension(x509.ExtendedKeyUsage([usage]), critical=False)
        write_private_file(path.with_suffix(".key"), _pem(key))
    if hosts:
        builder = builder.add_extension(x509.SubjectAlternativeName(hosts), critical=False)
    certificate = builder.sign(authority_key, hashes.SHA256())
    write_private_file(path.with_suffix(".crt"), certificate.public_bytes(serialization.Encoding.PEM))
    return _Credential(key, certificate)


def _pem(
    key: ec.EllipticCurvePrivateKey, form: serialization.PrivateFormat = serialization.PrivateFormat.PKCS8
) -> bytes:
    return key.private_bytes(serialization.Encoding.PEM, form, serialization.NoEncryption())
