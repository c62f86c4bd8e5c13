"""`hanse policy`: what an edge would decide about a training, and how its owner stops one."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Annotated, Any

import typer

from edge_agent.policy import behaviour
from federation.api import sentences
from federation.api.owner_rules import approvals
from federation.api.statuses import cluster_reasons
from hanse.cli.common import groups, options, output
from hanse.common.display import tables
from hanse.common.session.errors import Refused
from hanse.edge import access
from hanse.edge.reviews import halts, hidden_text, policy_trials, stops
from hanse.installation import edge_manifests

app = groups.group(
    "policy",
    "Test your edge's policy, or stop a training there.",
    {"See whether your policy allows a training": "hanse policy test -f training.yaml"},
)


@app.callback()
def commands() -> None:
    """Test your edge's policy, or stop a training there."""


@app.command("test", connects=True)
def try_training(
    filename: Annotated[
        Path,
        typer.Option("-f", "--filename", metavar="FILE", help="The training's manifest, or its directory."),
    ],
    policy_paths: Annotated[
        list[Path] | None,
        typer.Option(
            "--policy",
            metavar="FILE|DIR",
            help="Manifests of policies, datasets and keys (default: those on the edge). Can be repeated.",
        ),
    ] = None,
    hub: Annotated[str, typer.Option(metavar="NAME", help="The hub's name, if a rule depends on it.")] = "",
    examples: Annotated[
        int | None,
        typer.Option(
            min=0, metavar="N", help="The dataset's number of examples (default: the declared one)."
        ),
    ] = None,
    licences: Annotated[
        bool,
        typer.Option("--licences", help="Download the app's wheels from your index to show their licenses."),
    ] = False,
    settings: options.Settings = None,
    signature_paths: options.Signatures = None,
    namespace: options.EdgeNamespace = edge_manifests.NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Show whether a training may run, and what it could send.

    None of the app's code runs. The exit code is 1 if the edge would refuse the training now. If the training
    would have to wait, the output shows what could leave later.

    Examples:
        # Test a training against the policy on your edge
        hanse policy test -f training.yaml
        # Test it against manifests, without a cluster
        hanse policy test -f simulations/hospitals --policy simulations/hospitals/edges/zurich
    """
    session = options.session()
    document = policy_trials.run(
        session,
        filename,
        policy_paths=policy_paths or (),
        hub=hub,
        examples=examples,
        settings=settings or (),
        signature_paths=signature_paths or (),
        namespace=namespace,
        fetches_licences=licences,
    )
    output.result(form, "\n".join(_lines(document)), document)
    if document["decision"] == "Refused" or document.get("reason") in cluster_reasons.WAITS_FOR_AN_EDIT:
        raise typer.Exit(output.FAILED)


@app.command("stop", connects=True)
def stop_training(
    training: Annotated[str, typer.Argument(metavar="[NAMESPACE/NAME]", help="The training.")] = "",
    everything: Annotated[
        bool,
        typer.Option(
            "--all", help="Halt all clients and model servers. Trainings wait until you lift the halt."
        ),
    ] = False,
    undo: Annotated[
        bool, typer.Option("--undo", help="Lift the stop, so that your other rules apply again.")
    ] = False,
    namespace: options.EdgeNamespace = edge_manifests.NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Stop one training at your edge, or halt everything there.

    This adds an EdgePolicy that denies the training by name, which also covers later versions of its app and
    services for its model. Clients exit within seconds. With --all, the command returns once no client is
    running.

    Examples:
        # Stop one training
        hanse policy stop cardiology/hospitals
        # Halt everything
        hanse policy stop --all
        # Lift the halt
        hanse policy stop --all --undo
    """
    if everything == bool(training):
        raise Refused("specify one training as NAMESPACE/NAME, or pass --all")
    if everything:
        _halt(namespace, form, undo=undo)
        return
    policy = access.run(options.session(), namespace, stops.lift if undo else stops.stop, training)
    outcome = (
        f"is no longer stopped; EdgePolicy {policy} is deleted"
        if undo
        else f"is stopped by EdgePolicy {policy}"
    )
    output.result(form, f"{training} {outcome}", {"training": training, "policy": policy})


def _halt(namespace: str, form: output.Output, *, undo: bool) -> None:
    trainings: list[str] = []
    if undo:
        access.run(options.session(), namespace, halts.lift)
        text = "The edge is no longer halted. Your rules decide again, and waiting trainings continue."
    else:
        trainings = access.run(options.session(), namespace, halts.halt)
        ended = (
            f"The clients of {sentences.listed(trainings)} have stopped"
            if trainings
            else "No client is running"
        )
        text = (
            f"The edge is halted. {ended}, and model servers stop within seconds.\nTo lift the halt: hanse "
            "policy stop --all --undo"
        )
    output.result(form, text, {"halted": not undo, "policy": halts.POLICY_NAME, "trainings": trainings})


def _lines(document: dict[str, Any]) -> Iterator[str]:
    cause = document.get("message") or f"rule {document['rule']} of EdgePolicy {document['policy']}"
    yield f"{document['training']} on {document['dataset']}, app {document['appDigest'] or 'in an image'}"
    yield from map(tables.plain, document.get("signatures", ()))
    yield f"{document['decision']}: {tables.plain(cause)}"
    if other_rules := document.get("otherRules"):
        yield f"Also selected by {', '.join(other_rules)}. Any release and all daily limits apply."
    if queue := document.get("queue"):
        yield f"Queue: {queue['name']}, priority class: {queue.get('priorityClass', 'none')}"
    for title, field in (("In short:", "summary"), ("In detail:", "details")):
        if document.get(field):
            yield title
            yield from (f"  {tables.plain(sentence)}" for sentence in document[field])
    yield "Requested training:"
    for part, value in behaviour.list_shown_parts(approvals.Terms.model_validate(document["terms"])):
        yield f"  {part.label + ':':<12}{hidden_text.visible(value) or f'({part.if_empty})'}"
    if document.get("settings"):
        yield "Who chooses the settings:"
        yield from (f"  {tables.plain(sentence)}" for sentence in document["settings"])
    if "packages" in document:
        yield "Bundled packages and files:"
        for package in document["packages"]:
            licence = package["licence"] or "licence not read (see --licences)"
            size = sentences.size(package["bytes"])
            yield f"  {package['name']} {package['version']}, {size}, {tables.plain(licence)}"
            yield from (f"    {sha256}" for sha256 in package["hashes"] if document.get("reviewedTrainer"))
        for file in document["files"]:
            yield f"  {tables.plain(file['name'])}, {sentences.size(file['bytes'])}"
    if document.get("losses"):
        yield "What the rule takes away from the training:"
        yield from (f"  {tables.plain(clause)}." for clause in document["losses"])
    if "leaves" in document:
        yield "What can leave:"
        yield from (f"  {tables.plain(sentence)}" for sentence in document["leaves"])
