"""Reads the signatures that lie with an app, and adds them to its training.

They are in the app's hidden directory `.signatures`. It is never packed, so signing keeps the digest.
"""

from __future__ import annotations

import json
import pathlib
from collections.abc import Sequence
from typing import Any

from federation.api import training
from federation.api.text import saved_text
from federation.apps import errors, signatures

DIRECTORY = ".signatures"
MAXIMUM_FILE_BYTES = 256 * 1024
_SIGNED_PARTS = ("messageSignature", "dsseEnvelope", "base64Signature", "signature")


def directory_of(app: pathlib.Path) -> pathlib.Path:
    """Return where an app's signatures lie.

    app: a directory, or a packed app.
    """
    return app / DIRECTORY if app.is_dir() else app.with_name(app.name + DIRECTORY)


def of_app(app: pathlib.Path) -> list[pathlib.Path]:
    return sorted(directory_of(app).glob("[!.]*.json"))


def read_text(path: pathlib.Path) -> str:
    """Read a key or a signature. Raises: UnusableSignature, ManifestError, OSError."""
    with path.open("rb") as file:
        content = file.read(MAXIMUM_FILE_BYTES + 1)
    if len(content) > MAXIMUM_FILE_BYTES:
        raise errors.UnusableSignature(
            f"{path} has more than {MAXIMUM_FILE_BYTES} bytes, so it is not a key or signature"
        )
    return saved_text.decode(content, str(path))


def read(path: pathlib.Path) -> list[str]:
    """Return the documents in a file, without the parts that edges ignore. Raises: as `read_text`.

    A file may also have a list, or Flower Hub's answer with `verifications`.
    """
    text = read_text(path)
    try:
        content = json.loads(text)
    except (ValueError, RecursionError):
        content = None
    if isinstance(content, dict):
        content = content.get("verifications", [content])
    if not isinstance(content, list) or not all(
        isinstance(document, dict) and document.keys() & _SIGNED_PARTS for document in content
    ):
        raise errors.UnusableSignature(
            f"{path} is neither a Sigstore bundle nor a signature of Flower; make one with `hanse app sign`"
        )
    if any(map(_signs_another_hash, content)):
        raise errors.UnusableSignature(
            f"{path} signs another hash than the app's SHA-256, as `cosign sign-blob` does with an Ed25519 "
            "key, so an edge cannot check it; sign with `hanse app sign` or `cosign attest-blob`"
        )
    needed_parts = (*_SIGNED_PARTS, "signed_at")
    return [
        json.dumps({name: document[name] for name in needed_parts if name in document})
        for document in content
    ]


def _signs_another_hash(document: dict[str, Any]) -> bool:
    match document:
        case {"messageSignature": {"messageDigest": {"algorithm": str(algorithm)}}}:
            return algorithm != "SHA2_256"
    return False


def attach(spec: dict[str, Any], paths: Sequence[pathlib.Path], app_digest: str = "") -> list[str]:
    """Add signatures to a training's spec. Return a sentence for each that is not about `app_digest`.

    Raises: as `read_text`.
    """
    documents, notes = dict.fromkeys(spec.get("signatures") or ()), []
    for path in paths:
        for document in read(path):
            if app_digest and not signatures.may_be_about(app_digest, document):
                notes.append(f"{path} does not belong to this version of the app; have it signed again")
            elif len(document) > training.MAXIMUM_SIGNATURE_CHARACTERS:
                raise errors.UnusableSignature(
                    f"{path}: a signature has at most {training.MAXIMUM_SIGNATURE_CHARACTERS} characters; "
                    "shorten the review"
                )
            else:
                documents[document] = None
        if len(documents) > training.MAXIMUM_SIGNATURES:
            raise errors.UnusableSignature(
                f"{path}: a training has at most {training.MAXIMUM_SIGNATURES} signatures; remove some"
            )
    if documents:
        spec["signatures"] = list(documents)
    return notes
