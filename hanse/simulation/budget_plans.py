"""Tries privacy budgets on the rows of a simulation, so that an owner sees what each epsilon costs."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Any

from edge_agent.policy import private_data
from edge_agent.policy.privacy import accountant
from federation.system import scratch
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.simulation import app_environments, examples
from hanse.simulation.local import checkpoints, preflight, private, scenario


def try_epsilons(
    session: Session, place: str, epsilons: Sequence[float], runs: int, settings: Sequence[str]
) -> dict[str, Any]:
    """Return the metrics without privacy, and those of `runs` trainings for each epsilon. Raises: Refused."""
    if not all(private_data.MINIMUM_EPSILON <= epsilon <= accountant.MAXIMUM_EPSILON for epsilon in epsilons):
        raise Refused(
            f"--epsilon must be from {private_data.MINIMUM_EPSILON} to {accountant.MAXIMUM_EPSILON}"
        )
    directory = examples.federation(session, Path(place) if place else None)
    federation = private.applied(scenario.with_settings(scenario.read(directory), settings))
    private.check_settings(federation)
    preflight.check_dataset_and_quorum(federation)
    deltas = [protection.delta for _, protection in private.protections(federation)]
    for assumption in private.assumptions(federation):
        session.note(assumption)
    units = sorted({protection.privacy.unit_name for _, protection in private.protections(federation)})
    session.note(f"each epsilon holds per {' or '.join(units)}")
    session.note(f"running {1 + runs * len(epsilons)} trainings on the rows in {directory}")
    request = checkpoints.Request(directory=str(directory), settings=tuple(settings))
    app_environments.lock(session, federation)
    with scratch.directory("app") as copy, app_environments.prepared(session, federation, copy) as plan:
        metrics = private.rehearse(plan, private.Rehearsal(request=request, epsilons=epsilons, runs=runs))
    for entry in metrics["epsilons"]:
        entry["bestGuess"] = accountant.compute_best_guess(
            accountant.compute_cost(entry["epsilon"], max(deltas))
        )
    return metrics
