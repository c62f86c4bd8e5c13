"""`hanse version`: prints the versions of the CLI and of the hub."""

from __future__ import annotations

from typing import Annotated

import typer

from federation.system import version
from hanse.cli.common import options, output
from hanse.common.api_server import kube_api
from hanse.common.session import errors
from hanse.hub import hub_version


def show(
    only_client: Annotated[bool, typer.Option("--client", help="Do not contact the hub.")] = False,
    namespace: options.HubNamespace = kube_api.HUB_NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Print the versions of this CLI and of the hub.

    The hub's version is the tag of its coordinator's image. If no hub is reachable, the command says why, and
    still exits with 0.

    Examples:
        # Compare the CLI with the hub of a context
        hanse version --context hub
    """
    session, hub = options.session(), None
    if not only_client and (session.names_cluster or session.has_cluster()):
        try:
            with errors.explained("version"):
                hub = session.run(hub_version.read, namespace)
        except errors.Error as error:
            output.note(f"the hub's version is unknown: {error}")
    lines = [f"Client Version: {version.version()}"]
    if hub is not None:
        lines.append(f"Hub Version: {hub}")
    output.result(form, "\n".join(lines), {"client": version.version(), "hub": hub})
