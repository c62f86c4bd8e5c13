"""`hanse datasets budget`: what an edge's private datasets have spent, and what an epsilon would cost."""

from __future__ import annotations

import statistics
from collections.abc import Sequence
from typing import Annotated

import typer

from federation.api import sentences
from hanse.cli.common import help_pages, options, output
from hanse.common.display import tables
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.edge import access
from hanse.edge.audit import budgets as edge_budgets

EPSILONS = (1.0, 3.0, 10.0)
RUNS = 5


@help_pages.grouped({"Planning": "--plan --epsilon --runs --set"})
def budget(
    name: Annotated[
        str,
        typer.Argument(
            metavar="[NAME|DIR]",
            help="The dataset (default: all). With --plan, a project's directory (default: the current one).",
        ),
    ] = "",
    plan: Annotated[
        bool,
        typer.Option(
            "--plan",
            help="Train locally with several epsilons, and show the metrics. This spends no budget and "
            "protects nobody, so use as many public or synthetic rows as you have real ones.",
        ),
    ] = False,
    epsilons: Annotated[
        list[float] | None,
        typer.Option("--epsilon", help="An epsilon to try (default: 1, 3 and 10). Can be repeated."),
    ] = None,
    runs: Annotated[
        int | None,
        typer.Option(
            help=f"How many trainings to run for each epsilon, up to 1,000 (default: {RUNS}).",
            min=1,
            max=1000,
        ),
    ] = None,
    settings: options.Settings = None,
    namespace: options.EdgeNamespace = "hanse",
    form: output.Form = output.Output.TEXT,
) -> None:
    """Show an edge's privacy budgets, or plan one.

    Examples:
        # See what your datasets have spent
        hanse datasets budget
        # See how epsilon would affect a model
        hanse datasets budget --plan simulations/hospitals
    """
    session = options.session()
    if plan:
        _plan(session, name, epsilons or EPSILONS, runs or RUNS, settings or (), form)
    elif epsilons or runs or settings:
        raise Refused("--epsilon, --runs and --set are for --plan")
    else:
        _show(session, name, namespace, form)


def _show(session: Session, name: str, namespace: str, form: output.Output) -> None:
    budgets = access.run(session, namespace, edge_budgets.listed, name)
    nothing = (
        f"namespace {namespace} has no private dataset {name}".rstrip() + "; see spec.privacy of EdgeDataset"
    )
    if name and not budgets:
        raise Refused(nothing)
    heads = {
        "DATASET": "dataset",
        "EPSILON": "epsilon",
        "DELTA": "delta",
        "SPENT": "spentEpsilon",
        "LEFT": "leftEpsilon",
    }
    output.listing(
        form, budgets, [{head: entry[key] for head, key in heads.items()} for entry in budgets], nothing
    )
    for entry in () if form.is_document else budgets:
        output.note(
            f"{entry['dataset']}: epsilon holds per {entry['unit']}; when all is spent, {entry['meaning']}"
        )
        if entry["message"]:
            output.note(f"{entry['dataset']}: {tables.plain(entry['message'])}")


def _plan(
    session: Session,
    place: str,
    epsilons: Sequence[float],
    runs: int,
    settings: Sequence[str],
    form: output.Output,
) -> None:
    from hanse.simulation import budget_plans  # only a plan needs it

    metrics = budget_plans.try_epsilons(session, place, epsilons, runs, settings)
    rows = []
    for metric, baseline in metrics["withoutPrivacy"].items():
        rows.append(_row(metric, "no privacy", 1.0, [baseline], baseline))
        for entry in metrics["epsilons"]:
            values = [run.get(metric, float("nan")) for run in entry["runs"]]
            rows.append(_row(metric, f"{entry['epsilon']:g}", entry["bestGuess"], values, baseline))
    output.listing(form, metrics, rows, "")


def _row(
    metric: str, epsilon: str, best_guess: float, values: Sequence[float], baseline: float
) -> tables.Row:
    mean = statistics.fmean(values)
    return {
        "EPSILON": epsilon,
        "ATTACKER-IS-RIGHT": f"{best_guess:.0%}",
        "METRIC": metric,
        "MEAN": sentences.number(mean),
        "CHANGE": f"{mean - baseline:+.3f}",
        "RANGE": f"{sentences.number(min(values))} to {sentences.number(max(values))}",
    }
