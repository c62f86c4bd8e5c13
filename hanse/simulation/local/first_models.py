"""Finds the earlier simulation from whose model a scenario starts."""

from __future__ import annotations

import dataclasses

from federation.api import training as training_api
from federation.models import stored_models
from hanse.common.session.errors import SimulationError
from hanse.results import earlier_runs, records, run_notes
from hanse.simulation.local import scenario


def with_first_model(plan: scenario.Scenario) -> scenario.Scenario:
    """Return the scenario with the file of the earlier run that spec.model.from names.

    Raises: SimulationError if there is none.
    """
    first = plan.training.spec.model.first
    if first is None or first.training is None:
        return plan
    runs, training = (
        records.with_models(),
        f"{plan.training.metadata.namespace or 'default'}/{first.training}",
    )
    matching = [run for run in runs if run.simulation == first.training]
    matching = matching or [run for run in runs if run_notes.read(run.files).name == first.training]
    matching = matching or [run for run in runs if run.card.get("training") == training]
    if not matching:
        recent_names = ", ".join(run.simulation for run in runs[-5:])
        choices = f"there are {recent_names}" if recent_names else "there is none"
        raise SimulationError(
            f"spec.model.from.training: no run below {earlier_runs.RUNS}/ has a model of "
            f"{first.training}; {choices}"
        )
    run = matching[-1]
    file = training_api.FirstModel(
        url=(run.files.resolve() / stored_models.MODEL).as_uri(), sha256=str(run.card.get("sha256"))
    )
    return starting_from(plan, file)


def starting_from(plan: scenario.Scenario, file: training_api.FirstModel | None) -> scenario.Scenario:
    """Return the scenario with this spec.model.from."""
    spec = plan.training.spec
    output = spec.model.model_copy(update={"first": file})
    changed = plan.training.model_copy(update={"spec": spec.model_copy(update={"model": output})})
    return dataclasses.replace(plan, training=changed)
