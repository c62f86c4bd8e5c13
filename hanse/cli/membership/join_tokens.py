"""`hanse token`: creates, lists and revokes join tokens, for the hub administrator."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Annotated

import typer

from coordinator.operator.enrollment import tokens
from federation.api.text import durations
from hanse.cli.common import groups, listings, options, output, times
from hanse.common.api_server import kube_api
from hanse.common.display import tables
from hanse.common.session.errors import Refused
from hanse.hub.administration import invitations
from hanse.hub.submitting import selectors

app = groups.group(
    "token", "Create, list and revoke join tokens.", {"Invite an edge": "hanse token create --cluster zurich"}
)

Selector = Annotated[
    str,
    typer.Option("-l", "--selector", metavar="LABELS", help="Filter by the labels of the tokens' Secrets."),
]


@app.command("create", connects=True)
def create(
    clusters: Annotated[
        list[str] | None,
        typer.Option(
            "--cluster",
            metavar="NAME",
            help="Restrict the token to this cluster name (default: any). Repeat it to create several "
            "tokens, which -o json prints one per line.",
        ),
    ] = None,
    expires: Annotated[
        str, typer.Option(metavar="DURATION", help="How long the token is valid, such as 30m, 24h or 7d.")
    ] = invitations.DEFAULT_LIFETIME,
    approve: Annotated[
        bool,
        typer.Option("--approve", help="Approve the cluster automatically when it joins."),
    ] = False,
    hub: Annotated[
        str,
        typer.Option(
            metavar="HOST:PORT",
            help="The address at which edges reach the hub (default: that of its Service).",
        ),
    ] = "",
    machine: Annotated[
        bool,
        typer.Option(
            "--machine", help="Print the command for a standalone edge, a Linux host without Kubernetes."
        ),
    ] = False,
    namespace: options.HubNamespace = kube_api.HUB_NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Create a single-use token, and print the join command.

    Examples:
        # Invite an edge
        hanse token create --cluster zurich
        # Invite one that needs no further approval, at a public address
        hanse token create --cluster zurich --approve --hub hub.example.org:443
    """
    session = options.session()
    try:
        lifetime = durations.parse(expires)
    except ValueError as error:
        raise Refused(f"--expires {error}") from error
    names = list(dict.fromkeys(clusters or [""]))
    for cluster in names:
        invitation = session.run(
            invitations.create, namespace, cluster=cluster, lifetime=lifetime, approves=approve, hub=hub
        )
        if machine:
            invitation = invitation.for_machine()
        if form.is_document:
            (output.entry if len(names) > 1 else output.show)(form, invitation.document())
        else:
            typer.echo(explanation(invitation, expires, for_machine=machine), err=True)
            typer.echo(invitation.command)


@app.command("list", connects=True)
def show(
    labels: Selector = "",
    namespace: options.HubNamespace = kube_api.HUB_NAMESPACE,
    form: listings.Form = listings.Output.TEXT,
) -> None:
    """List the join tokens, without their secrets.

    Examples:
        # See which tokens have been used
        hanse token list
    """
    get(None, labels, namespace, form)


@app.command("get", connects=True)
def get(
    token_ids: Annotated[
        list[str] | None, typer.Argument(metavar="[ID...]", help="The tokens' IDs (default: all).")
    ] = None,
    labels: Selector = "",
    namespace: options.HubNamespace = kube_api.HUB_NAMESPACE,
    form: listings.Form = listings.Output.TEXT,
) -> None:
    """Show one or more join tokens, or list all.

    Examples:
        # See whether a token has been used
        hanse token get k7wq2xyz
    """
    session, now = options.session(), datetime.now(UTC)
    listings.refuse_names_with_selector(token_ids, labels)
    wanted = [invitations.read_id(typed) for typed in token_ids or ()]
    records = listings.choose(
        session.run(invitations.listed, namespace, selectors.read(labels)),
        wanted,
        lambda record: [record.token_id],
        kind="token",
        list_command=session.command("token", "list"),
    )
    ordered = sorted(records, key=lambda record: (record.expires_at, record.token_id))
    rows = [_row(record, now) for record in ordered]
    if_empty = f"there are no join tokens; create one with: {session.command('token', 'create')}"
    if labels:
        if_empty = f"no join token has the labels {labels}"
    documents = [invitations.document(record, now) for record in records]
    listings.show(form, documents, rows, if_empty, wanted=wanted, name_field="id")


@app.command("revoke", connects=True)
def revoke(
    token_id: Annotated[
        str, typer.Argument(metavar="ID", help="The token's ID, as `hanse token list` shows it.")
    ],
    namespace: options.HubNamespace = kube_api.HUB_NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Delete a join token.

    A cluster that has already joined with it remains a member. To remove that cluster, use `hanse clusters
    expel`.

    Examples:
        # Withdraw an invitation
        hanse token revoke k7wq2xyz
    """
    session = options.session()
    bare_id = session.run(invitations.revoke, namespace, token_id)
    output.result(form, f"token {bare_id} is revoked", {"id": bare_id, "revoked": True})


def explanation(invitation: invitations.Invitation, expires: str, *, for_machine: bool = False) -> str:
    """Return a description of a new token: who may use it, until when, and what the edge needs."""
    record = invitation.record
    usable_by = f"by {record.cluster}" if record.cluster else "by any one cluster; replace NAME with its name"
    then = (
        "the cluster is approved automatically"
        if record.approves
        else "the cluster then waits for `hanse clusters approve " + (record.cluster or "NAME") + "`"
    )
    return (
        f"Token {record.token_id} is valid for one join {usable_by}, within {expires}; {then}.\n"
        f"{invitations.firewall_rule(invitation.hub)}\n"
        f"Run this {'on the machine' if for_machine else 'with the kubeconfig of the edge'}:"
    )


def _row(record: tokens.TokenRecord, now: datetime) -> tables.Row:
    return {
        "ID": record.token_id,
        "CLUSTER": record.cluster or "(any)",
        "APPROVES": "yes" if record.approves else "no",
        "STATE": invitations.state(record, now),
        "USED-BY": record.used_by,
        "EXPIRES": times.age(record.expires_at, now),
    }
