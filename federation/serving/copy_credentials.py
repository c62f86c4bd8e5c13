"""Mutual TLS between a model's source and the pods that copy from it.

Both ends mount one Secret with a key and its self-signed certificate, and trust nothing else. The Secret is
deleted with its source. The federation's CA plays no part, so an edge's servers start without the hub.
"""

from __future__ import annotations

import datetime as dt
import pathlib
import ssl

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization

from federation.trust import keys

FILE = "key-and-certificate.pem"
"""Both are in one file, because kubelet may replace a Secret's files at any time."""

_VALID_FROM = dt.datetime(2000, 1, 1, tzinfo=dt.UTC)
_NO_EXPIRY = dt.datetime(9999, 12, 31, 23, 59, 59, tzinfo=dt.UTC)  # RFC 5280, 4.1.2.5


def generate() -> dict[str, bytes]:
    """Return the files of a new Secret."""
    key = keys.generate()
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "model-source")])
    certificate = x509.CertificateBuilder(
        issuer_name=name,
        subject_name=name,
        public_key=key.public_key(),
        serial_number=x509.random_serial_number(),
        not_valid_before=_VALID_FROM,
        not_valid_after=_NO_EXPIRY,
    ).sign(key, hashes.SHA256())
    return {FILE: keys.to_pem(key) + certificate.public_bytes(serialization.Encoding.PEM)}


def load_context(directory: pathlib.Path, *, server_side: bool) -> ssl.SSLContext:
    """Read the Secret's files, or raise OSError. A deleted Secret is replaced, so do not keep the result."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if server_side else ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.check_hostname = False  # only one certificate is trusted
    context.verify_mode = ssl.CERT_REQUIRED
    context.load_verify_locations(directory / FILE)
    context.load_cert_chain(directory / FILE)
    return context
