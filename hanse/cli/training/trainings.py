"""`hanse trainings`: list, describe, suspend, resume, stop, retrain and delete trainings on the hub."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Annotated, Any

import typer

from coordinator.models import training_status
from coordinator.models.training_view import Training
from hanse.cli.common import groups, listings, options, output, times
from hanse.cli.training import rounds, usage_table, watch
from hanse.common.display import failure_report, tables
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.hub import trainings
from hanse.hub.submitting import selectors

app = groups.group(
    "trainings",
    "List, describe, pause, stop and delete trainings.\n\nTo start a FederatedTraining, use `hanse apply`. "
    "To follow it, use `hanse watch` or `hanse logs -f`.",
    {
        "List the trainings of all namespaces": "hanse trainings list -A",
        "See why a training is waiting": "hanse trainings describe cardiology/hospitals",
        "Follow it until it ends": "hanse watch cardiology/hospitals",
        "Delete it": "hanse trainings delete cardiology/hospitals",
    },
)


Everywhere = Annotated[
    bool, typer.Option("-A", "--all-namespaces", help="List the trainings of all namespaces.")
]


@app.command("list", connects=True)
def show(
    namespace: options.Namespace = "",
    everywhere: Everywhere = False,
    labels: options.Selector = "",
    form: listings.Form = listings.Output.TEXT,
) -> None:
    """List trainings with their phase, round and main metric.

    Examples:
        # List a team's trainings
        hanse trainings list -n cardiology
        # List all trainings with more columns
        hanse trainings list -A -o wide
        # Print the names of those with a label
        hanse trainings list -l study=heart -o name
    """
    get(None, namespace, everywhere, labels, form)


@app.command("get", connects=True)
def get(
    typed_names: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[TRAINING...]", help="The trainings, as NAMESPACE/NAME or NAME (default: all)."
        ),
    ] = None,
    namespace: options.Namespace = "",
    everywhere: Everywhere = False,
    labels: options.Selector = "",
    form: listings.Form = listings.Output.TEXT,
) -> None:
    """Show one or more trainings, or list all.

    JSON and YAML contain a summary of the status. For the whole resource, use `kubectl get
    federatedtraining`.

    Examples:
        # Show one training
        hanse trainings get hospitals -n cardiology
        # Print its status as JSON
        hanse trainings get cardiology/hospitals -o json
    """
    session, selector = options.session(), selectors.read(labels)
    listings.refuse_names_with_selector(typed_names, labels)
    if typed_names and everywhere:
        raise Refused("a training cannot be found by name in all namespaces; pass it as NAMESPACE/NAME")
    if typed_names:
        names = dict.fromkeys(session.training_name(name, namespace) for name in typed_names)
        listed = [session.run(trainings.get, name) for name in names]
    else:
        listed = [
            training
            for training in session.run(trainings.listed, namespace, everywhere=everywhere)
            if selector.matches(training.resource["metadata"].get("labels") or {})
        ]
    subject = f"training with the labels {labels}" if labels else "training"
    if_empty = f"there is no {subject}; start one with: {session.command('apply', 'FILE')}"
    if not everywhere:
        where = namespace or session.own_namespace()
        command = session.command("trainings", "list", "-A")
        if_empty = f"there is no {subject} in namespace {where}; see those of all namespaces with: {command}"
    has_namespaces = everywhere or len({training.namespace for training in listed}) > 1
    rows = [_row(training, everywhere=has_namespaces) for training in listed]
    documents, wide = list(map(document, listed)), ("REASON", "DATASET", "MODEL")
    listings.show(form, documents, rows, if_empty, wanted=typed_names, name_field="training", wide=wide)


@app.command("describe", connects=True)
def describe(
    training: options.TrainingName,
    namespace: options.Namespace = "",
    form: output.Form = output.Output.TEXT,
) -> None:
    """Show a training's state, its clusters and the next step.

    Examples:
        # See why a training is waiting
        hanse trainings describe cardiology/hospitals
    """
    session = options.session()
    name = session.training_name(training, namespace)
    current = session.run(trainings.get, name)
    usage = session.run(trainings.read_usage, current)
    if form.is_document:
        output.show(form, document(current) | {"usage": usage})
    else:
        typer.echo("\n".join(_description(session, current, usage)))


@app.command("suspend", connects=True)
def suspend(
    training: options.TrainingName,
    namespace: options.Namespace = "",
    form: output.Form = output.Output.TEXT,
) -> None:
    """Pause a training by stopping all of its pods.

    `hanse trainings resume` continues it in the same round.

    Examples:
        # Pause a training
        hanse trainings suspend cardiology/hospitals
    """
    session = options.session()
    training = session.training_name(training, namespace)
    session.run(trainings.set_suspended, training, suspended=True)
    resume = session.command("trainings", "resume", training)
    message = f"{training} is suspended; resume it in the same round with: {resume}"
    output.result(form, message, {"training": training, "suspend": True})


@app.command("resume", connects=True)
def resume(
    training: options.TrainingName,
    namespace: options.Namespace = "",
    form: output.Form = output.Output.TEXT,
) -> None:
    """Continue a suspended training in the same round.

    Examples:
        # Continue a training
        hanse trainings resume cardiology/hospitals
    """
    session = options.session()
    training = session.training_name(training, namespace)
    session.run(trainings.set_suspended, training, suspended=False)
    message = f"{training} resumes; follow it with: {session.command('watch', training)}"
    output.result(form, message, {"training": training, "suspend": False})


@app.command("stop", connects=True)
def stop(
    training: options.TrainingName,
    namespace: options.Namespace = "",
    yes: Annotated[
        bool, typer.Option("-y", "--yes", help="Stop without asking, even if finished rounds would be lost.")
    ] = False,
    form: output.Form = output.Output.TEXT,
) -> None:
    """End a training early, and keep its last model.

    This sets spec.stop, which cannot be undone. To pause a training instead, use `hanse trainings suspend`.

    A suspended or waiting training stores its last round too, for which it needs no edge. If no model can be
    stored, such as on a full volume, the command asks first.

    Examples:
        # End a training whose model is good enough
        hanse trainings stop cardiology/hospitals
    """
    from hanse.hub import stopping  # the other commands do not wait for the planner's import

    session = options.session()
    training = session.training_name(training, namespace)
    try:
        before = session.run(stopping.stop, training, may_lose_rounds=yes)
    except stopping.WouldLoseRounds as loss:
        if not sys.stdin.isatty():
            raise Refused(f"{loss}. To stop it anyway, add --yes") from None
        if not typer.confirm(f"{loss}.\nStop it anyway?", err=True):
            raise Refused("nothing was stopped") from None
        before = session.run(stopping.stop, training, may_lose_rounds=True)
    message = f"{training} is stopping; follow it with: {session.command('watch', training)}"
    if before.has_ended:
        message = f"{training} has already ended ({before.phase})"
    output.result(form, message, {"training": training, "stop": True})


@app.command("retry", connects=True)
def retry(
    training: options.TrainingName,
    namespace: options.Namespace = "",
    form: output.Form = output.Output.TEXT,
) -> None:
    """Continue a failed training from the round that failed.

    Fix the cause first, which `hanse trainings describe` shows.

    Examples:
        # Continue after a failure
        hanse trainings retry cardiology/hospitals
    """
    session = options.session()
    training = session.training_name(training, namespace)
    retried = session.run(trainings.retry, training)
    message = f"{training} continues; follow it with: {session.command('watch', training)}"
    output.result(form, message, {"training": training, "retry": retried.spec.retry})


@app.command("retrain", connects=True)
def retrain(
    training: options.TrainingName,
    namespace: options.Namespace = "",
    service: Annotated[
        str,
        typer.Option(
            metavar="NAME",
            help="Start from the version that this ModelService has pinned or accepted (default: the last "
            "completed model).",
        ),
    ] = "",
    replace_failed: Annotated[
        bool,
        typer.Option("--replace-failed", help="Replace a failed run, and discard its unstored rounds."),
    ] = False,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Start a new run of a training that has ended.

    A training that is running or suspended is skipped.

    Examples:
        # Retrain from the model that a service has accepted
        hanse trainings retrain cardiology/hospitals --service heart-risk
    """
    from hanse.hub.submitting import retraining  # the other commands do not wait for the planner's import

    session = options.session()
    training = session.training_name(training, namespace)
    result = session.run(retraining.retrain, training, service=service, replace_failed=replace_failed)
    fields = {
        "training": training,
        "started": result.started,
        "run": result.run,
        "initialModel": result.initial_model,
        "discardedRounds": list(result.discarded_rounds),
        "message": result.message,
    }
    output.result(form, result.message, fields)


@app.command("delete", connects=True)
def delete(
    typed_names: Annotated[
        list[str],
        typer.Argument(metavar="TRAINING…", help="The trainings, as NAMESPACE/NAME or NAME."),
    ],
    namespace: options.Namespace = "",
    yes: Annotated[bool, typer.Option("-y", "--yes", help="Delete without asking.")] = False,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Delete trainings and their packed apps, after confirmation.

    Stored models are kept.

    Examples:
        # Delete a training
        hanse trainings delete cardiology/hospitals
        # Delete it from a script
        hanse trainings delete hospitals -n cardiology --yes
    """
    session = options.session()
    names = [session.training_name(name, namespace) for name in dict.fromkeys(typed_names)]
    plan = session.run(trainings.deletion, names)
    session.reporter.progress("\n".join(plan.lines(session)))
    output.confirm("Delete this?", yes=yes)
    session.run(trainings.delete, plan)
    output.result(form, f"deleted {', '.join(names)}", {"deleted": names})


app.command("rounds", connects=True)(rounds.show)


def document(training: Training) -> dict[str, Any]:
    """Return what `-o json` prints for a training: the fields of `hanse watch`, and the requested state."""
    return {
        **watch.summary(training),
        "dataset": training.dataset,
        "suspend": training.spec.suspend,
        "createdAt": training.created_at,
    }


def _row(training: Training, *, everywhere: bool) -> tables.Row:
    """Return the columns of `kubectl get ft`."""
    return {
        **({"NAMESPACE": training.namespace} if everywhere else {}),
        "NAME": training.name,
        "PHASE": training.phase,
        "ROUND": training.columns.round,
        "CLUSTERS": training.columns.clusters,
        "METRIC": training.columns.metric,
        "AGE": times.age(training.created_at, datetime.now(UTC)),
        "REASON": training.columns.reason,
        "DATASET": training.dataset,
        "MODEL": training.model_uri,
    }


def _description(session: Session, training: Training, usage: dict[str, Any]) -> Iterator[str]:
    name, message = training.full_name, training.message
    yield tables.plain(f"{name}: {training.phase}" + (f": {message}" if message else ""))
    yield ""
    facts = {
        "dataset": training.dataset,
        "round": training.columns.round,
        "clusters": training.columns.clusters,
    }
    if entry := training.main_entry:
        values = training_status.describe_entry(entry, training.deciding_metric)
        facts["metrics"] = f"{values} (round {entry['round']})"
    if training.model:
        facts |= {"model": training.model.uri, "sha256": training.model.sha256}
    for label, value in facts.items():
        if value:
            yield tables.plain(f"{label:<10}{value}")
    rows = [
        [str(value or "") for value in (cluster.name, cluster.state, cluster.reason, cluster.examples)]
        + ["see below" if failure_report.has_failed(cluster) else cluster.message or ""]
        for cluster in training.clusters
    ]
    if rows:
        yield ""
        yield tables.table(("CLUSTER", "STATE", "REASON", "EXAMPLES", "MESSAGE"), rows)
    yield from usage_table.render(usage)
    for warning in training_status.list_warnings(training.status):
        yield ""
        yield tables.plain(f"warning   {warning}")
    yield from failure_report.lines(failure_report.causes_in(training.status))
    yield ""
    yield f"next      {_next(session, name, training.phase, bool(training.model))}"


def _next(session: Session, name: str, phase: str, has_model: bool) -> str:
    match phase:
        case "Suspended":
            return session.command("trainings", "resume", name)
        case "Failed":
            return session.command("logs", name)
        case "Completed" | "Stopped" if has_model:
            return session.command("models", name)
        case "Completed" | "Stopped":
            return session.command("trainings", "delete", name)
    return session.command("watch", name)
