"""`hanse app sign` and `hanse app verify`."""

from __future__ import annotations

import dataclasses
import os
import sys
from pathlib import Path
from typing import Annotated

import typer

from federation.apps import signatures
from hanse.apps import packing
from hanse.apps.signatures import signing
from hanse.cli.common import options, output
from hanse.common.session.errors import Failed, Refused

PASSWORD_VARIABLE = "COSIGN_PASSWORD"  # noqa: S105 - a name

_App = Annotated[Path, typer.Argument(metavar="APP", help="The app's directory, or a packed app (.fab).")]


def sign(
    app: _App,
    key: Annotated[
        Path,
        typer.Option(
            metavar="FILE", help=f"A cosign, OpenSSL or OpenSSH private key: {signatures.KINDS_OF_KEYS}."
        ),
    ],
    review: Annotated[
        signatures.Result | None,
        typer.Option(
            case_sensitive=False,
            help="Sign a review with this result. Only an approval counts as a signature.",
            metavar="RESULT",
        ),
    ] = None,
    reviewer: Annotated[str, typer.Option(metavar="NAME", help="Who reviewed the app.")] = "",
    note: Annotated[str, typer.Option(metavar="TEXT", help="What the reviewer found.")] = "",
    to: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE", help="Write to this new file (default: the key's file in APP/.signatures)."
        ),
    ] = None,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Sign this version of an app, or a review of it.

    A signature does not change the app's digest, and `hanse apply` and `hanse simulate` send those in
    APP/.signatures along with the app. Signatures are Sigstore bundles that cosign can verify, except that an
    Ed25519 key without --review produces Flower's format.

    The password of an encrypted key comes from COSIGN_PASSWORD or a prompt.

    Examples:
        # Sign an app
        hanse app sign mine/app --key cosign.key
        # Sign a review that approves it
        hanse app sign mine/app --key cosign.key --review Approved --reviewer "Ethics board"
    """
    if app.is_dir() and review is None:  # a lock that came later would change the signed digest
        packing.lock_for_any_training(options.session(), app)
    path, digest = signing.sign(
        app, key, lambda: _password(key), review=review, reviewer=reviewer, note=note, to=to
    )
    output.result(form, f"{path}  {digest}", {"path": str(path), "digest": digest})


def verify(
    app: _App,
    keys: Annotated[
        list[Path],
        typer.Option("--key", metavar="FILE", help="A public key in PEM or OpenSSH format. Can be repeated."),
    ],
    signature_paths: options.Signatures = None,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Check an app's signatures and reviews, as an edge does.

    This needs no network. The exit code is 0 if one of the keys has signed or approved this version, and none
    has rejected it.

    Examples:
        # Check an app against a reviewer's key
        hanse app verify mine/app --key ethics-board.pub
    """
    result = signing.verify(app, keys, signature_paths or ())
    digest, verified, problem = result.digest, result.verified, result.problem
    output.result(
        form,
        "\n".join([f"{app}  {digest}", *(signature.description for signature in verified)]),
        {"digest": digest, "verified": not problem, "signatures": list(map(dataclasses.asdict, verified))},
    )
    if problem:
        raise Failed(f"{app} {problem}")


def _password(key: Path) -> bytes:
    if PASSWORD_VARIABLE in os.environ:
        return os.fsencode(os.environ[PASSWORD_VARIABLE])
    if not sys.stdin.isatty():
        raise Refused(f"{key} is encrypted, and there is no terminal to ask at; set {PASSWORD_VARIABLE}")
    return os.fsencode(typer.prompt(f"Password of {key}", "", hide_input=True, show_default=False, err=True))
