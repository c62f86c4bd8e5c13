"""What a hub asks an edge to serve, as messages."""

from __future__ import annotations

import dataclasses

import pytest

from federation.api.statuses import reasons
from federation.wire.messages import assignments, served_models
from tests.unit.federation.wire.served_model_values import MODEL


def test_a_model_arrives_as_it_was_sent() -> None:
    """Every field."""
    assert served_models.from_wire(served_models.to_wire(MODEL)) == MODEL
    status = served_models.Status(reasons.ServingState.SERVING, "20-2", "It answers.", needs_evaluation=True)
    assert served_models.status_from_wire(served_models.status_to_wire(MODEL.key, status)) == (
        MODEL.key,
        status,
    )


@pytest.mark.parametrize(
    "changes",
    [
        {"name": "../x"},
        {"training": ""},
        {"version": "20/.."},
        {"app_digest": "x"},
        {"predictor": "a b"},
        {"minimum_replicas": 0},
        {"minimum_replicas": 4},
        {"limits": {"memory": "much"}},
        {"rollout": "{}"},
    ],
)
def test_an_agent_refuses_what_it_cannot_use(changes: dict[str, object]) -> None:
    """Names become names of objects and directories."""
    message = served_models.to_wire(dataclasses.replace(MODEL, **changes))  # type: ignore[arg-type]
    with pytest.raises(served_models.InvalidServedModel, match="model service"):
        served_models.from_wire(message)


def test_an_assignment_says_what_it_evaluates() -> None:
    """The owner's policy is about the training that made the model."""
    evaluated = assignments.EvaluatedModel("heart", "hospitals", "20")
    assignment = assignments.Assignment(
        uid="u",
        namespace="cardiology",
        name="heart-20-5b5b5",
        dataset="heart-disease",
        app_digest=f"sha256:{'5b' * 32}",
        evaluates=evaluated,
    )
    assert assignments.from_wire(assignments.to_wire(assignment)) == assignment
    assert assignments.from_text(assignments.to_text("hub", assignment)) == ("hub", assignment)
    assert assignment.training == "cardiology/hospitals"
    bad = dataclasses.replace(assignment, evaluates=dataclasses.replace(evaluated, version="../.."))
    with pytest.raises(assignments.InvalidAssignmentError):
        assignments.from_wire(assignments.to_wire(bad))
