"""`hanse teams`: sets up the teams of a hub."""

from __future__ import annotations

from typing import Annotated

import typer

from coordinator.operator import config
from federation.api.text import yaml_text
from hanse.cli.common import groups, options, output
from hanse.common.api_server import kube_api
from hanse.hub.administration import teams

app = groups.group(
    "teams",
    "Set up the teams that share a hub.",
    {"Create a team with one member": "hanse teams create cardiology --user ann"},
)


@app.command("create", connects=True)
def create(
    name: Annotated[str, typer.Argument(metavar="NAME", help="The team's namespace.")],
    users: Annotated[
        list[str] | None,
        typer.Option("--user", metavar="USER", help="Add a user to the team. Can be repeated."),
    ] = None,
    user_groups: Annotated[
        list[str] | None,
        typer.Option("--group", metavar="GROUP", help="Add a group to the team. Can be repeated."),
    ] = None,
    size: Annotated[
        str, typer.Option(metavar="QUANTITY", help="The size of the PVC for models (default: the hub's).")
    ] = "",
    storage_class: Annotated[
        str, typer.Option(metavar="NAME", help="The StorageClass of that PVC (default: the hub's).")
    ] = "",
    only_print: Annotated[
        bool, typer.Option("--print", help="Only print the manifests, for GitOps. This needs no cluster.")
    ] = False,
    hub_namespace: options.InstalledIn = kube_api.HUB_NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Set up a team's namespace, roles and model storage.

    This creates a namespace with restricted pods, role bindings for the members, and a PVC for models. It
    requires cluster administrator rights. If the namespace exists, Hanse adds what is missing and keeps the
    earlier members.

    Examples:
        # Create a team for a user and a group
        hanse teams create cardiology --user ann --group cardiologists
    """
    team = teams.Team(name, users or (), user_groups or (), size, storage_class)
    if only_print:
        manifests = teams.manifests(team, config.KubernetesConfig(), hub_namespace)
        if form is output.Output.JSON:
            output.show(form, {"apiVersion": "v1", "kind": "List", "items": manifests})
        else:
            typer.echo(yaml_text.dump(manifests), nl=False)
        return
    members = options.session().run(teams.create, team, hub_namespace)
    membership = f"its members are {', '.join(members)}" if members else "add members with --user or --group"
    output.result(form, f"team {name} is set up; {membership}", {"name": name, "members": members})
