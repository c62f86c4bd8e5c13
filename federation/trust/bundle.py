"""The trust bundle: the CA certificates that a peer trusts, and the pin that identifies a CA for a new
peer.

A bundle contains one CA, or several while one replaces another. A pin is `sha256:<hex>` of a CA certificate's
public key (its SubjectPublicKeyInfo, DER), as in kubeadm's --discovery-token-ca-cert-hash. It stays valid
when the certificate is renewed with the same key.
"""

from __future__ import annotations

import functools
import hashlib
import re
from collections.abc import Iterable

from cryptography import x509

from federation.trust import certificates

_PIN = re.compile(r"sha256:[0-9a-f]{64}")


class InvalidPin(ValueError):
    """Not `sha256:` and 64 hexadecimal digits."""


class PinNotFound(Exception):
    """None of the CA certificates has the pinned key."""


def check_pin(pin: str) -> str:
    """Return the pin in lower case.

    Raises: InvalidPin.
    """
    lower = pin.strip().lower()
    if not _PIN.fullmatch(lower):
        raise InvalidPin(f"CA hash {pin[:100]!r}: want sha256: and 64 hexadecimal digits")
    return lower


def pin(authority: x509.Certificate) -> str:
    """Return the pin of a CA certificate, in kubeadm's format."""
    return "sha256:" + certificates.key_sha256(authority.public_key())


def pins(bundle_pem: bytes) -> list[str]:
    """Return the pin of each CA in a bundle. Raises: certificates.InvalidCertificate."""
    return [pin(authority) for authority in certificates.load(bundle_pem)]


def sha256(bundle_pem: bytes) -> str:
    """Return the hash (hex) by which hub and peers name a bundle. The order of its CAs counts."""
    return hashlib.sha256(bundle_pem).hexdigest()


def find_pinned(candidates: Iterable[x509.Certificate], wanted_pin: str) -> x509.Certificate:
    """Return the CA certificate with the pinned key.

    It must be allowed to sign (CA:TRUE). If it is self-signed, its signature is verified, so that its other
    fields cannot have been changed.

    Raises: InvalidPin; PinNotFound.
    """
    expected_pin = check_pin(wanted_pin)
    presented_pins = []
    for candidate in candidates:
        if not certificates.is_authority(candidate):
            continue
        candidate_pin = pin(candidate)
        presented_pins.append(candidate_pin)
        if candidate_pin == expected_pin and (
            candidate.subject != candidate.issuer or certificates.is_issued_by(candidate, candidate)
        ):
            return candidate
    raise PinNotFound(
        f"the hub shows no CA certificate with hash {expected_pin}, only "
        f"{', '.join(presented_pins) or 'none at all'}; compare the hash with the hub administrator"
    )


@functools.lru_cache(maxsize=8)
def verify_contains(bundle_pem: bytes, wanted_pin: str) -> None:
    """Check that a bundle contains the pinned CA.

    Raises: InvalidPin; PinNotFound; certificates.InvalidCertificate.
    """
    find_pinned(certificates.load(bundle_pem), wanted_pin)
