"""`hanse apply`: pack a training's app, apply both on the hub, and follow the training to its end."""

from __future__ import annotations

import difflib
import enum
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Annotated

import typer

from federation.kube import client
from hanse.apps import packing
from hanse.cli.common import help_pages, options, output, times
from hanse.cli.training import watch
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.hub.submitting import own_models, restarts, submission


class DryRun(enum.StrEnum):
    """What is done instead of applying, with kubectl's words."""

    NONE = "none"
    CLIENT = "client"
    SERVER = "server"


@help_pages.grouped(
    {
        "Training": "--filename --namespace --set --sweep --signature --all-wheels --dry-run --yes",
        "Following": "--no-watch --timeout --logs",
    }
)
def apply(
    file: Annotated[
        str,
        typer.Argument(
            metavar="[FILE|DIR]",
            help="The training's manifest, or the directory that contains its training.yaml.",
        ),
    ] = "",
    filename: Annotated[
        str,
        typer.Option(
            "-f", "--filename", metavar="FILE", help="The same as the FILE argument, as in kubectl."
        ),
    ] = "",
    namespace: Annotated[
        str,
        typer.Option(
            "-n",
            "--namespace",
            metavar="NAMESPACE",
            help="The namespace to apply it in (default: the manifest's).",
        ),
    ] = "",
    settings: options.Settings = None,
    sweep: Annotated[
        list[str] | None,
        typer.Option(
            metavar="NAME=A,B",
            help="Train once for each value of an app setting or a spec.PATH field, one run after another, "
            "and compare the results. Repeat it for a grid. After Ctrl-C, the same command continues.",
        ),
    ] = None,
    signature_paths: options.Signatures = None,
    dry_run: Annotated[
        DryRun,
        typer.Option(
            "--dry-run",
            help="Apply nothing, and only check and pack: here with --dry-run or --dry-run=client, or on the "
            "hub with --dry-run=server (default: none).",
            metavar="MODE",
        ),
    ] = DryRun.NONE,
    no_watch: Annotated[
        bool, typer.Option("--no-watch", help="Return immediately instead of showing the progress.")
    ] = False,
    timeout: Annotated[
        float | None, times.option("Stop watching after this time, such as 10m (default: never).")
    ] = None,
    yes: Annotated[
        bool,
        typer.Option(
            "-y",
            "--yes",
            help="Replace a training, create a namespace or start a sweep without asking. Hanse still "
            "refuses to delete the only copy of finished rounds.",
        ),
    ] = False,
    all_processors: Annotated[
        bool,
        typer.Option(
            "--all-wheels",
            "--all-processors",
            help="Upload the app's wheels for every architecture and Python version, with and without a GPU "
            "(default: only those that the hub and its clusters need).",
        ),
    ] = False,
    logs: options.Logs = False,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Submit a FederatedTraining to the hub, and follow it.

    This packs the app and applies it along with the manifest. Fields that others have changed in the
    meantime, such as `suspend: true`, keep their values. Ctrl-C stops watching, but does not stop the
    training.

    If you change the app or its settings, the training starts over at round 1, and the command asks before it
    stops a running training or deletes finished rounds. Stored models are kept, unless you set
    `spec.model.keepRounds`. `hanse logs --previous` shows the log of the previous attempt.

    Examples:
        # Submit a project, and show the app's output
        hanse apply simulations/hospitals --logs
        # Compare two learning rates on the real sites
        hanse apply handout/training.yaml --sweep learning-rate=0.1,0.5
        # Check a manifest without applying it
        hanse apply -f training.yaml --dry-run
    """
    session = options.session(form)
    if bool(file) == bool(filename):
        raise Refused("specify one manifest, as in `hanse apply training.yaml`")
    place = Path(file or filename)
    if sweep:
        if logs or no_watch or dry_run is not DryRun.NONE:
            raise Refused("--logs, --no-watch and --dry-run are for one run; omit them, or --sweep")
        from hanse.cli.experiment import sweep_summary  # a single run does not wait for these imports
        from hanse.projects import hub_sweeps
        from hanse.simulation import sweep_settings

        grid = sweep_settings.parse(sweep)
        runs = hub_sweeps.HubSweep(session, place, grid, settings or [], namespace, signature_paths or ())
        if not yes:
            _confirm_namespaces(session, runs.objects)
        if waits := session.run(runs.find_waits):
            output.note(" ".join(waits))
            output.confirm("Start the sweep anyway?", yes=yes, verb="schedule")
        sweep_summary.show(session, runs.run(timeout, all_processors=all_processors), form)
        return
    packed = packing.submission_of(session, place, settings or [], namespace, signature_paths or ())
    submission.check(session, packed, place, asks_hub=dry_run is not DryRun.CLIENT)
    objects = packed.objects
    names = packing.training_names(objects)
    if logs and (no_watch or len(names) != 1):
        raise Refused("--logs is for one training, and not for --no-watch; use `hanse logs -f` for each")
    if dry_run is DryRun.NONE and not yes:
        _confirm_namespaces(session, objects)
    if dry_run is not DryRun.CLIENT:
        session.run(own_models.pin, objects)
        needed = session.run(restarts.needed, objects)
        _confirm_restarts(session, needed, is_dry_run=dry_run is DryRun.SERVER, yes=yes)
        session.run(
            submission.send, packed, needed, dry_run=dry_run is DryRun.SERVER, all_processors=all_processors
        )
    if dry_run is not DryRun.NONE:
        lines = (
            f"{manifest['kind']} {manifest['metadata']['name']} would be applied" for manifest in objects
        )
        output.result(form, "\n".join(lines), {"apiVersion": "v1", "kind": "List", "items": objects})
        return
    if len(names) == 1 and not no_watch:
        output.note(f"{names[0]} is applied; Ctrl-C stops watching, and the training continues")
        watch.to_the_end(session, names[0], timeout, form, shows_logs=logs)
        return
    nexts = [session.command("watch", name) for name in names]
    text = "\n".join(
        f"{name} is applied; follow it with: {next_}" for name, next_ in zip(names, nexts, strict=True)
    )
    output.result(form, text, {"applied": names})


def _confirm_restarts(
    session: Session, needed: Sequence[restarts.Restart], *, is_dry_run: bool, yes: bool
) -> None:
    concerns = restarts.concerns_of(needed)
    if is_dry_run:
        concerns = [*(f"{restart.earlier.full_name} would start over." for restart in needed), *concerns]
    if not concerns:
        return
    has_terminal = sys.stdin is not None and sys.stdin.isatty()
    if not is_dry_run and (yes or not has_terminal):
        restarts.refuse_lost_rounds(session, needed)
    if is_dry_run or yes:
        output.note(" ".join(concerns))
    elif not has_terminal:
        raise Refused(
            "nothing was applied, because the change needs a new start, and there is no terminal to ask at. "
            f"{' '.join(concerns)} Add --yes to agree, or change metadata.name"
        )
    elif not typer.confirm("\n".join([*concerns, "Start over with the changes?"]), err=True):
        raise Refused("nothing was applied; to keep both trainings, change metadata.name")


def _confirm_namespaces(session: Session, objects: Sequence[client.Object]) -> None:
    """Ask a person at a terminal before a namespace is created, because its name may be mistyped."""
    if not all(stream is not None and stream.isatty() for stream in (sys.stdin, sys.stdout, sys.stderr)):
        return
    for name in session.run(submission.missing_namespaces, objects):
        similar = difflib.get_close_matches(name, session.run(submission.visible_namespaces), 1)
        hint = f", but {similar[0]} does" if similar else ""
        if not typer.confirm(f"Namespace {name} does not exist{hint}. Create {name}?", err=True):
            raise Refused("nothing was applied; choose the namespace with -n or metadata.namespace")
