"""A signature file and the owner's public keys. Parts: the file, and the text with the keys."""

from __future__ import annotations

import base64
import json
import pathlib
from collections.abc import Iterator

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

from federation.api import errors as api_errors
from federation.apps import errors, signatures
from hanse.apps.signatures import signature_files
from tests.fuzz import inputs, scratch

_COSIGN = pathlib.Path(__file__).parents[2] / "golden" / "cosign"
_DIGEST = "sha256:ecbaf3f6dd4c98b5dbaa9859141e67d3736edee0e6a149c2e422475778236685"
_REVIEWER = ed25519.Ed25519PrivateKey.from_private_bytes(bytes(range(32)))
_PEM = serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo
_SSH = serialization.Encoding.OpenSSH, serialization.PublicFormat.OpenSSH


def seeds() -> Iterator[list[bytes]]:
    for name in ("signature", "older-signature", "review"):
        yield [(_COSIGN / f"{name}.json").read_bytes(), (_COSIGN / "cosign.pub").read_bytes()]
    review = signatures.Review(signatures.Result.REJECTED, "Ada", "reads /etc", "2026-01-01T00:00:00Z")
    for key in (_REVIEWER, ec.generate_private_key(ec.SECP256R1()), rsa.generate_private_key(65537, 2048)):
        signature = signatures.sign(_DIGEST, key, 1_700_000_000)
        yield [f'{{"verifications": [{signature}]}}'.encode(), key.public_key().public_bytes(*_SSH)]
        yield [signatures.sign_review(_DIGEST, key, review).encode(), key.public_key().public_bytes(*_PEM)]


def read(parts: list[bytes]) -> bool:
    content, key_text = inputs.padded(parts, 2)
    keys = {"owner.pub": key_text.decode(errors="replace")}
    signatures.verify(_DIGEST, [content.decode(errors="replace")], keys)  # as an edge gets it from a hub
    try:
        documents = signature_files.read(scratch.file("signature.json", content))
    except (errors.UnusableSignature, api_errors.ManifestError):
        return False
    verified = signatures.verify(_DIGEST, [*documents, *map(_signed_again, documents[:2])], keys)
    assert all(signature.description.isprintable() for signature in verified)
    return bool(verified)


def _signed_again(document: str) -> str:
    try:
        envelope = json.loads(document)["dsseEnvelope"]
        payload = base64.b64decode(envelope["payload"])
    except (ValueError, LookupError, TypeError):
        return ""
    signature = _REVIEWER.sign(b"DSSEv1 28 application/vnd.in-toto+json %d %b" % (len(payload), payload))
    envelope["signatures"] = [{"sig": base64.b64encode(signature).decode()}]
    return json.dumps({"dsseEnvelope": envelope})
