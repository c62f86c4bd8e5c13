"""Keeps unfair comparisons of a personalized method, such as FedBN, out of a report.

A cluster that has not trained a model evaluates it without its personal layers, so the model looks worse than
it is.
"""

from __future__ import annotations

import dataclasses

from coordinator.models.runs import Record
from hanse.projects.reports import model_matrix
from hanse.projects.reports.model_matrix import EvaluatedModel, Rivals

_UNFAIR = "A cluster that has not trained a model may not have its personal layers."


def drop_unfair_figures(run: Record, rivals: Rivals) -> Rivals:
    """Return the rivals of a run. For a personalized app, a figure stays only where its model was trained."""
    if not rivals.local_models or not run.may_depend_on_state:
        return rivals
    local_models = {}
    for owner, model in rivals.local_models.items():
        others = [cluster for cluster in model_matrix.clusters_of(run) if cluster != owner]
        local_models[owner] = dataclasses.replace(
            model,
            evaluations={name: reply for name, reply in model.evaluations.items() if name == owner},
            missing={**model.missing, **dict.fromkeys(others, _UNFAIR)},
            overall={},
        )
    note = (
        "The clients may keep personal layers in context.state, so each local-only baseline is compared only "
        f"on the rows of its own cluster. {rivals.note}"
    )
    unfair = EvaluatedModel(problem=_UNFAIR)
    pooled = unfair if rivals.pooled else None
    return Rivals(local_models, pooled, note.strip(), dict.fromkeys(rivals.without, unfair))
