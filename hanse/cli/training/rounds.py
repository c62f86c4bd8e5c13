"""`hanse trainings rounds`: prints the history of a training's rounds."""

from __future__ import annotations

import enum
import json
from collections.abc import Iterator, Sequence
from typing import Annotated

import typer

from federation.api import sentences
from federation.api.owner_rules import release_words
from federation.models import app_metrics, round_history
from hanse.cli.common import options, output
from hanse.common.display import rounds_csv, tables


class Output(enum.StrEnum):
    """The formats of the history."""

    TEXT = "text"
    WIDE = "wide"
    JSON = "json"
    YAML = "yaml"
    CSV = "csv"


def show(
    training: Annotated[
        str,
        typer.Argument(
            metavar="RUN|TRAINING",
            help=f"{options.SIMULATION_OR_TRAINING}.",
        ),
    ],
    namespace: options.Namespace = "",
    form: Annotated[
        Output,
        typer.Option(
            "-o",
            "--output",
            help="The output format: text, wide (with bytes and drift), json, yaml, or csv (one row per "
            "cluster and phase).",
            metavar="FORMAT",
        ),
    ] = Output.TEXT,
) -> None:
    """Show the finished rounds of a training or a simulation.

    Examples:
        # Show a training's rounds
        hanse trainings rounds cardiology/hospitals
        # Export the rounds of the latest simulation of hospitals
        hanse trainings rounds hospitals -o csv
    """
    from hanse.hub.storage import histories  # the other commands of this group do not wait for these
    from hanse.results import run_finder

    session = options.session()
    rounds, gap, deciding = histories.read(
        session, run_finder.find(session, training, namespace, in_context=True)
    )
    if form is Output.CSV:
        typer.echo(rounds_csv.to_csv(rounds), nl=False)
    elif form in (Output.JSON, Output.YAML):
        documents = [json.loads(round_history.to_line(record)) for record in rounds]
        output.show(output.Output(form.value), documents)
    elif rounds:
        hidden = () if form is Output.WIDE else ("SENT", "RECEIVED", "DRIFT")
        typer.echo(tables.of_rows([_row(record, deciding) for record in rounds], hidden))
        for sentence in _filter_sentences(rounds):
            output.note(tables.plain(sentence))
    elif not gap:
        output.note(f"{training} has no finished round yet")
    if gap:
        output.note(gap)
    if incomplete := [record for record in rounds if record.left_out]:
        output.note(tables.plain(f"round {incomplete[-1].round}: {incomplete[-1].left_out}"))


def _row(record: round_history.Round, deciding: str) -> tables.Row:
    train = record.phases.get("Train") or round_history.Phase()
    counted = [reply for reply in train.clusters.values() if reply.outcome == "Reported"]
    examples = [reply.examples for reply in counted if reply.examples is not None]
    replies = [reply for phase in record.phases.values() for reply in phase.clusters.values()]
    drifts = [(reply.drift, name) for name, reply in train.clusters.items() if reply.drift is not None]
    seconds = record.seconds
    return {
        "ROUND": record.round,
        "SECONDS": None if seconds is None else format(seconds, ".3g" if seconds < 100 else ".0f"),
        "CLUSTERS": f"{len(counted)} of {len(train.clusters)}" if train.clusters else "",
        "EXAMPLES": sum(examples) if examples else "",
        "SENT": sentences.size(sum(reply.bytes_sent for reply in replies)),
        "RECEIVED": sentences.size(sum(reply.bytes_received for reply in replies)),
        "DRIFT": "{:.2f} ({})".format(*max(drifts)) if drifts else "",
        "METRICS": _metrics(record, deciding),
        "NOT COUNTED": ", ".join(
            f"{name} ({reply.outcome or 'awaited'})"
            for name, reply in train.clusters.items()
            if reply.outcome != "Reported"
        ),
    }


def _filter_sentences(rounds: Sequence[round_history.Round]) -> Iterator[str]:
    clusters: dict[tuple[str, ...], set[str]] = {}
    for phase in (phase for record in rounds for phase in record.phases.values()):
        for name, reply in phase.clusters.items():
            if reply.filters:
                clusters.setdefault(reply.filters, set()).add(name)
    for filters, names in clusters.items():
        yield f"replies of {sentences.listed(sorted(names))} passed the filters {', '.join(filters)}"
    yield from release_words.about_notices(set().union(*map(round_history.notices_of, rounds)))


def _metrics(record: round_history.Round, deciding: str) -> str:
    """Return the metrics that say most about the model: those that were measured on test data."""
    phases = (record.phases[name] for name in sorted(record.phases, key=app_metrics.phase_rank))
    lines = (app_metrics.line(phase.metrics, deciding, phase.coverage) for phase in phases if phase.metrics)
    return next(lines, "")
