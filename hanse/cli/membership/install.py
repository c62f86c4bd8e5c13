"""`hanse install`: installs or upgrades a hub."""

from __future__ import annotations

import getpass
import sys
from typing import Annotated

import typer

from federation.system.version import VERSION
from hanse.cli.common import help_pages, options, output, times
from hanse.common.session.errors import Refused
from hanse.hub.administration import hub_manifests, installing, pull_secrets


@help_pages.grouped(
    {
        "Images": "--registry --image-tag --registry-user --pull-secret",
        "Network": "--node-port --address --service-annotation --trust-domain",
    }
)
def install(
    registry: Annotated[
        str, typer.Option(metavar="HOST/PATH", help="The registry to which `make images` pushed the images.")
    ] = "",
    image_tag: Annotated[
        str,
        typer.Option(
            metavar="TAG",
            help="The images' tag (default: the one that `make images` pushed from this clone).",
        ),
    ] = "",
    registry_user: Annotated[
        str,
        typer.Option(
            metavar="USER",
            help="Log in to the registry as this user. Hanse prompts for the password, or reads it from a "
            "pipe.",
        ),
    ] = "",
    pull_secret: Annotated[
        str,
        typer.Option(
            metavar="SECRET", help="An existing Secret in hanse-system with the registry's credentials."
        ),
    ] = "",
    node_port: Annotated[
        int | None,
        typer.Option(
            metavar="PORT",
            min=0,
            max=65_535,
            help="Expose the hub on this port of every node, such as 30443. Pass 0 for a load balancer "
            "(default: a load balancer).",
        ),
    ] = None,
    address: Annotated[
        str,
        typer.Option(
            metavar="HOST", help="The host at which edges reach that node port (default: a node's address)."
        ),
    ] = "",
    service_annotation: Annotated[
        list[str] | None,
        typer.Option(metavar="KEY=VALUE", help="An annotation for the load balancer. Can be repeated."),
    ] = None,
    trust_domain: Annotated[
        str,
        typer.Option(
            metavar="NAME", help="The trust domain of a new hub's certificates (default: hanse.local)."
        ),
    ] = "",
    timeout: Annotated[float, times.option("How long to wait, such as 90s or 10m (default: 10m).")] = 600.0,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Install a hub, or upgrade it to this version.

    This requires cluster administrator rights. The hub remembers these options and its settings, so an
    upgrade needs no options.

    Examples:
        # Install a hub that edges reach through a node port
        hanse install --registry registry.example.org/hanse --node-port 30443
        # Upgrade a hub
        hanse install --context hub
    """
    hub_options = hub_manifests.Options(
        registry.lower().rstrip("/"),
        node_port,
        address,
        dict(map(_annotation, service_annotation or ())),
        pull_secret,
        trust_domain,
        image_tag,
    )
    login = pull_secrets.Login(registry_user, _read_password(registry_user)) if registry_user else None
    session = options.session()
    hub = session.run(installing.install, hub_options, login, timeout)
    if not hub.address:
        with_port = session.command("install", "--node-port", "30443")
        text = (
            f"it has no address for edges yet; wait for its load balancer, or without one run `{with_port}`"
        )
    elif hub.is_new:
        invite = session.command("token", "create", "--cluster", "NAME")
        text = f"edges reach it at {hub.address}; invite one with `{invite}`"
    else:
        text = f"edges reach it at {hub.address}"
    if hub.new_tag and not hub.is_new:
        session.note(
            f"to give an edge these images, its owner runs `hanse join --image-tag {hub.new_tag} --apply`"
        )
    document = {"version": VERSION, "registry": hub.registry, "hub": hub.address or None}
    output.result(form, f"the hub runs Hanse {VERSION}, and {text}", document)


def _annotation(typed: str) -> tuple[str, str]:
    key, separator, value = typed.partition("=")
    if not separator:
        raise Refused(f"--service-annotation {typed[:80]!r}: want KEY=VALUE")
    return key, value


def _read_password(user: str) -> str:
    password = (
        getpass.getpass(f"password of {user}: ") if sys.stdin.isatty() else sys.stdin.read().strip("\r\n")
    )
    if not password:
        raise Refused("--registry-user: the password is empty; type it, or send it through a pipe")
    return password
