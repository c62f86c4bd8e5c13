"""`hanse app`: packs a Flower app into one file that is identified by its digest."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Any

import typer

from federation.api import manifests as api_manifests
from federation.apps import bundle
from federation.system import durable
from hanse.apps import on_clusters, packing
from hanse.apps.packages import locking
from hanse.cli.common import groups, options, output
from hanse.cli.training import app_signing
from hanse.common.session.errors import Refused
from hanse.installation import edge_manifests

app = groups.group(
    "app",
    "Lock, pack and sign Flower apps.",
    {
        "Pin an app's dependencies": "hanse app lock simulations/digits-torch/app",
        "Print a training for kubectl or GitOps": "hanse app manifests simulations/hospitals/training.yaml",
    },
)
app.command("sign")(app_signing.sign)
app.command("verify")(app_signing.verify)


@app.callback()
def commands() -> None:
    """Lock, pack and sign Flower apps."""


@app.command("lock")
def lock(
    directory: Annotated[
        Path, typer.Argument(metavar="DIR", help="The app's directory, with its pyproject.toml.")
    ],
    upgrade: Annotated[
        bool, typer.Option("--upgrade", help="Ignore the locked versions, and resolve them again.")
    ] = False,
    check: Annotated[
        bool, typer.Option("--check", help="Fail if the lock is missing or stale, without writing anything.")
    ] = False,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Pin an app's dependencies in pylock.toml.

    The lock file lists the app's packages, declared files, models and datasets by hash. The app then runs
    with the same packages in a simulation and on every cluster, and its digest covers them.

    Examples:
        # Lock an app
        hanse app lock simulations/digits-torch/app
        # Check in CI that the lock is current
        hanse app lock simulations/digits-torch/app --check
    """
    if check and upgrade:
        raise Refused("--check writes nothing, so it cannot upgrade; omit one of the two")
    locked = (
        locking.check(directory) if check else locking.write(options.session(), directory, upgrade=upgrade)
    )
    for remark in locking.remarks(locked, directory):
        output.note(remark)
    path = directory / bundle.LOCK_FILE
    output.result(form, f"{path}: {locking.summary(locked)}", {"path": str(path), **locking.document(locked)})


@app.command("build")
def build(
    directory: Annotated[
        Path, typer.Argument(metavar="DIR", help="The app's directory, with its pyproject.toml.")
    ],
    to: Annotated[
        Path | None, typer.Option("--to", metavar="FILE", help="Write the packed app to this file.")
    ] = None,
    config_map: Annotated[
        str,
        typer.Option(metavar="NAME", help="Print a ConfigMap with this name that contains the packed app."),
    ] = "",
    namespace: Annotated[
        str, typer.Option("-n", "--namespace", metavar="NAMESPACE", help="The ConfigMap's namespace.")
    ] = "",
    form: output.Form = output.Output.TEXT,
) -> None:
    """Pack an app, and print its digest.

    The same files produce the same digest on every machine.

    Examples:
        # Pack an app into a file
        hanse app build simulations/hospitals/app --to hospitals.fab
        # Print it as a ConfigMap
        hanse app build simulations/hospitals/app --config-map hospitals-app -n cardiology
    """
    session = options.session()
    packing.lock_for_any_training(session, directory)
    packed = packing.pack(session, directory)
    if config_map:
        manifest = on_clusters.config_map(packed, config_map, namespace)
        typer.echo(edge_manifests.to_yaml([manifest]), nl=False)
        typer.echo(f"digest {packed.digest}", err=True)
        return
    where = to or Path(on_clusters.KEY)
    try:
        durable.replace(where, packed.data)
    except OSError as error:
        raise Refused(f"{where}: {error.strerror or error}") from error
    if form.is_document:
        result = {"path": str(where), "digest": packed.digest, "bytes": len(packed.data)}
        output.show(form, result)
    else:
        typer.echo(f"{where}  {packed.digest}  {len(packed.data)} bytes")


@app.command("manifests")
def manifests(
    file: Annotated[
        Path,
        typer.Argument(metavar="FILE", help="A training's manifest, with the app in a directory next to it."),
    ],
) -> None:
    """Print a training with its app packed into a ConfigMap.

    The app is pinned by digest. The output omits the namespace, because `kubectl delete -f` would delete it
    along with all other trainings and models. Create it with `hanse teams create`.

    Examples:
        # Submit a training with kubectl
        hanse app manifests simulations/hospitals/training.yaml | kubectl apply --server-side -f -
    """
    session = options.session()
    loaded = api_manifests.load_file(file)
    printed = [
        manifest
        for resource in loaded
        for manifest in packing.for_cluster(session, resource.manifest(defaults=False), file.parent)
    ]
    if missing := _namespaces_to_create(printed):
        typer.echo(f"# On a hub without this namespace, first: {missing}\n---")
        output.note(f"on a hub without this namespace, first run: {missing}")
    typer.echo(edge_manifests.to_yaml(printed), nl=False)


def _namespaces_to_create(printed: list[dict[str, Any]]) -> str:
    """Return the commands that create the objects' namespaces; empty if no namespace must be created."""
    names = dict.fromkeys(manifest["metadata"].get("namespace") or "default" for manifest in printed)
    return " && ".join(f"hanse teams create {name}" for name in names if name != "default")
