"""Signs an app or a review of it, and checks signatures as an edge does."""

from __future__ import annotations

import dataclasses
import datetime as dt
import os
from collections.abc import Callable, Sequence
from pathlib import Path

from federation.apps import bundle, signatures
from federation.system import durable
from hanse.apps.signatures import private_keys, signature_files
from hanse.common.session.errors import Refused


def _check_target(path: Path, app: Path) -> None:
    if os.path.lexists(path):
        raise Refused(f"--to {path} exists; remove it, or choose another name")
    parents = path.resolve().parents
    if app.resolve() in parents and signature_files.directory_of(app).resolve() not in parents:
        raise Refused(f"--to {path} would change the app that it signs; omit --to")


def _digest(app: Path) -> str:
    if app.is_dir():
        return bundle.pack(app).digest
    archive = bundle.read_file(app, "")
    bundle.read(archive)
    return bundle.digest(archive)


@dataclasses.dataclass(frozen=True)
class Verification:
    """Holds the result of checking an app's signatures.

    problem: completes a sentence that begins with the app's path; empty if the app is verified.
    """

    digest: str
    verified: Sequence[signatures.Verified]
    problem: str


def sign(
    app: Path,
    key: Path,
    password: Callable[[], bytes],
    *,
    review: signatures.Result | None = None,
    reviewer: str = "",
    note: str = "",
    to: Path | None = None,
) -> tuple[Path, str]:
    """Write a signature, and return its file and the app's digest. Raises: Refused.

    password: is called if the key is encrypted.
    """
    if bool(review) != bool(reviewer) or (note and not review):
        raise Refused("a review needs both --review and --reviewer")
    if max(len(reviewer), len(note)) > signatures.MAXIMUM_NOTE_CHARACTERS:
        raise Refused(f"--reviewer and --note have at most {signatures.MAXIMUM_NOTE_CHARACTERS} characters")
    if to is not None:
        _check_target(to, app)
    digest = _digest(app)
    private_key = private_keys.load(signature_files.read_text(key), str(key), password)
    now = dt.datetime.now(dt.UTC)
    if review is None:
        document = signatures.sign(digest, private_key, int(now.timestamp()))
    else:
        statement = signatures.Review(review, reviewer, note, f"{now:%Y-%m-%dT%H:%M:%SZ}")
        document = signatures.sign_review(digest, private_key, statement)
    key_id = signatures.fingerprint(private_key.public_key()).hex()[:16]
    path = to or signature_files.directory_of(app) / f"{key_id}.json"
    path.parent.mkdir(parents=True, exist_ok=True)
    durable.replace(path, f"{document}\n".encode())
    return path, digest


def verify(app: Path, keys: Sequence[Path], signature_paths: Sequence[Path] = ()) -> Verification:
    """Check the app's own signatures, and those in further files. Raises: Refused."""
    digest = _digest(app)
    key_texts = {str(path): signature_files.read_text(path) for path in keys}
    for name, text in key_texts.items():
        if not signatures.public_keys(text):
            raise Refused(f"{name} has no public key; want {signatures.KINDS_OF_KEYS}, as PEM or of OpenSSH")
    paths = [*signature_files.of_app(app), *signature_paths]
    documents = [document for path in paths for document in signature_files.read(path)]
    verified = signatures.verify(digest, documents, key_texts)
    if not documents:
        problem = f"has no signature in {signature_files.directory_of(app)}; pass one with --signature"
    elif not any(signatures.may_be_about(digest, document) for document in documents):
        problem = "has changed since it was signed; have this version signed"
    elif not verified:
        problem = f"is not signed with {' or '.join(key_texts)} in this version"
    else:
        problem = "" if all(signature.approves for signature in verified) else "was rejected in a review"
    return Verification(digest, verified, problem)
