"""`hanse export` and `hanse import`: move a hub to another cluster, or save it, without etcd."""

from __future__ import annotations

import collections
import os
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from federation.api import sentences
from federation.system import durable
from hanse.cli.common import options, output
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Refused

if TYPE_CHECKING:
    from hanse.upkeep.backup import archives

VARIABLE = "HANSE_PASSPHRASE"
MINIMUM_CHARACTERS, MAXIMUM_CHARACTERS = 12, 1024

PassphraseFile = Annotated[
    Path | None,
    typer.Option(metavar="FILE", help=f"The file with the passphrase (default: {VARIABLE}, or a prompt)."),
]


def export(
    file: Annotated[Path, typer.Argument(metavar="FILE", help="The file to create.")],
    passphrase_file: PassphraseFile = None,
    namespace: options.HubNamespace = kube_api.HUB_NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Export a hub to an encrypted file.

    The file can hold up to 1 GiB. It contains the CA, the clusters, the token hashes, the trainings with
    their status, apps and rounds, the model services and the records of models. It does not contain volumes,
    teams' Secrets or role bindings.

    To move a hub, suspend its trainings, export it, copy the volumes, and run `hanse import`.

    Examples:
        # Back up a hub
        hanse export hub.hanse --context old
    """
    session = options.session()
    from hanse.upkeep.backup import archives, exporting

    if os.path.lexists(file):
        raise Refused(f"{file} exists; choose a new file")
    if not file.parent.is_dir():
        raise Refused(f"{file.parent} is not a directory; create it first")
    passphrase = _passphrase(passphrase_file, is_new=True)
    archive = session.run(exporting.read, namespace)
    content = archives.seal(archive, passphrase)
    with durable.replacing(file) as partial:
        partial.touch(0o600, exist_ok=False)
        partial.write_bytes(content)
    to_copy = [exporting.title(key) for key in exporting.not_included(archive)]
    lines = [f"{file} has {_summary(archive)}", *(f"copy separately: {title}" for title in to_copy)]
    running = [training.full_name for training in exporting.unsuspended(archive)]
    document = {"objects": _counts(archive), "notIncluded": to_copy, "running": running}
    output.result(form, "\n".join(lines), document)
    if running:
        output.note(
            f"still running: {sentences.listed(running, 5)}. That is fine for a backup. To move the hub, run "
            f"`{session.command('trainings', 'suspend', running[0])}` for each and export again, or the "
            "copied journals can be damaged or miss rounds"
        )


def import_(
    file: Annotated[Path, typer.Argument(metavar="FILE", help="The file that `hanse export` wrote.")],
    passphrase_file: PassphraseFile = None,
    restart_unfinished: Annotated[
        bool,
        typer.Option("--restart-unfinished", help="Start trainings over if their journal's PVC is missing."),
    ] = False,
    check: Annotated[
        bool, typer.Option("--check", help="Check the file and the hub without changing anything.")
    ] = False,
    namespace: options.HubNamespace = kube_api.HUB_NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Import an exported hub into a newly installed one.

    This requires cluster administrator rights. It stops the coordinator while it replaces the hub's CA, and
    trainings then continue from their journals. If the command is interrupted, run it again.

    Afterwards, point the old hub's address to this one, and the edges reconnect without a token.

    Examples:
        # Check first that the import would work
        hanse import hub.hanse --context new --check
        # Import the hub
        hanse import hub.hanse --context new
    """
    session = options.session()
    from hanse.upkeep.backup import archives, exporting, importing

    archive = archives.unseal(archives.read(file), _passphrase(passphrase_file, is_new=False))
    plan = session.run(importing.plan, archive, namespace, may_restart=restart_unfinished)
    for note in plan.notes:
        output.note(note)
    if not check:
        session.run(importing.carry_out, archive, plan)
    missing, restarted = ([exporting.title(key) for key in keys] for keys in (plan.missing, plan.restarted))
    lines = [
        f"the hub {'can take' if check else 'has'} {_summary(archive)}",
        *(f"starts again: {title}" for title in restarted),
        *(f"still to copy: {title}" for title in missing),
    ]
    if not check:
        lines.append(f"point the old hub's address here, then run: {session.command('doctor', '--cluster')}")
    document = {
        "imported": not check,
        "objects": _counts(archive),
        "missing": missing,
        "restarted": restarted,
    }
    output.result(form, "\n".join(lines), document)


def _counts(archive: archives.Archive) -> dict[str, int]:
    return collections.Counter(resource["kind"] for resource in archive.objects)


def _summary(archive: archives.Archive) -> str:
    amounts = (
        f"{count} {'token' if kind == 'Secret' else kind}{'' if count == 1 else 's'}"
        for kind, count in _counts(archive).items()
    )
    return ", ".join(("the CA", *amounts))


def _passphrase(file: Path | None, *, is_new: bool) -> str:
    if file is not None:
        with file.open("rb") as stream:
            content = stream.read(8 * MAXIMUM_CHARACTERS)
        try:
            text = content.decode("utf-8-sig")
        except UnicodeDecodeError:
            raise Refused(f"{file} is not UTF-8 text; save the passphrase as UTF-8") from None
    elif VARIABLE in os.environ:
        text = os.environ[VARIABLE]
    elif sys.stdin.isatty():
        text = typer.prompt("Passphrase", hide_input=True, confirmation_prompt=is_new, err=True)
    else:
        raise Refused(f"there is no terminal to ask for the passphrase; use --passphrase-file or {VARIABLE}")
    if not MINIMUM_CHARACTERS <= len(text.strip()) <= MAXIMUM_CHARACTERS:
        raise Refused(f"the passphrase needs {MINIMUM_CHARACTERS} to {MAXIMUM_CHARACTERS} characters")
    return text.strip()
