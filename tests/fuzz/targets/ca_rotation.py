"""What changes hands while one CA replaces another. Certificates are in DER, for the mutations.

Parts: `reply`, a chain's leaf and bridge, and the two CAs of a trust bundle, as the hub sends them.
Or `secret`, and the state, the two CAs and the bridge in the CA's Secret.
"""

from __future__ import annotations

import base64
import datetime as dt
import ssl
import warnings
from collections.abc import Iterator

from cryptography import x509
from cryptography.hazmat.primitives import serialization

from coordinator.operator import config
from coordinator.operator.enrollment import authority, ca_rotation, ca_secrets, certificate_authority
from federation.trust import bundle, certificates, directory, identity, rotation
from tests.fuzz import inputs

_NOW = dt.datetime.now(dt.UTC).replace(microsecond=0)
_DOMAIN = "hanse.example"
_OLD = authority.generate(_DOMAIN, _NOW)
_NEW = authority.successor(_OLD, _NOW)
_BRIDGE = certificate_authority.bridge(_OLD, _NEW, now=_NOW, serial=2)
_KEYRING = ca_rotation.Keyring(_OLD, ca_rotation.Phase.SIGNING, _NOW, _NEW, _BRIDGE)
_SECRET = ca_secrets.written({}, _KEYRING, keeps_copy=False)["data"]
_PEER = authority.Authority(_NEW, now=lambda: _NOW, lifetimes=config.CertificateLifetimes()).material(
    identity.ClusterIdentity(_DOMAIN, "zurich")
)


def _der(certificate: x509.Certificate) -> bytes:
    return certificate.public_bytes(serialization.Encoding.DER)


def _pem(*encoded: bytes) -> bytes:
    return "".join(map(ssl.DER_cert_to_PEM_cert, filter(None, encoded))).encode()


def seeds() -> Iterator[list[bytes]]:
    old, new, bridge = map(_der, (_OLD.certificate, _NEW.certificate, _BRIDGE))
    yield [b"reply", _der(certificates.load(_PEER.chain_pem)[0]), bridge, new, old]
    for phase in ca_rotation.Phase:
        state = {"phase": phase, "since": _NOW.isoformat(), "trainings": ["lab/study"]}
        yield [b"secret", inputs.as_json(state), old, new, bridge]


def read(parts: list[bytes]) -> bool:
    kind, *others = inputs.padded(parts, 5)
    with warnings.catch_warnings(action="ignore"):  # about serial numbers and lengths of names
        return _secret(*others) if kind == b"secret" else _reply(_pem(*others[:2]), _pem(*others[2:]))


def _reply(chain_pem: bytes, bundle_pem: bytes) -> bool:
    try:
        summary = certificates.summarise(chain_pem)
        directory.Material(_PEER.key_pem, chain_pem, bundle_pem).check()
    except (certificates.InvalidCertificate, directory.CredentialsUnusable):
        return False
    # What a peer has stored, it reads later without expecting an error.
    rotation.renew_at(summary.not_before, summary.not_after, jitter=0.5)
    bundle.pins(bundle_pem)
    try:
        bundle.verify_contains(bundle_pem, bundle.pin(_NEW.certificate))
    except bundle.PinNotFound:
        return False
    return True


def _secret(state: bytes, old: bytes, new: bytes, bridge: bytes) -> bool:
    files = {
        "rotation.json": state,
        "current.crt": _pem(old),
        "next.crt": _pem(new),
        "bridge.crt": _pem(bridge),
    }
    try:
        stored = ca_secrets.read(
            _SECRET | {name: base64.b64encode(text).decode() for name, text in files.items()}, _DOMAIN
        )
    except ValueError:
        return False
    ca_secrets.written({"data": _SECRET}, stored.keyring, stored.trainings, keeps_copy=False)
    return True
