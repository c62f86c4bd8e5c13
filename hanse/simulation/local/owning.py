"""`hanse simulate --as-owner`: lets the user play the owner of one edge, who must approve the training."""

from __future__ import annotations

import dataclasses
import shlex
from collections.abc import Iterator, Sequence
from pathlib import Path

from federation.api import policy, sentences
from federation.api.owner_rules import approvals
from hanse.common.session import suggestions
from hanse.common.session.errors import SimulationError
from hanse.common.session.session import Session
from hanse.edge import rehearsed_decisions
from hanse.simulation.local import scenario


def with_approvals(session: Session, plan: scenario.Scenario, name: str) -> scenario.Scenario:
    """Return the scenario in which the training waits for this edge's owner. Raises: SimulationError."""
    spec = plan.training.spec
    choices = [
        edge.name for edge in plan.edges if any(data.spec.name == spec.dataset for data in edge.datasets)
    ]
    if name not in choices:
        raise SimulationError(
            f"--as-owner {name}: no edge of this name has the dataset {spec.dataset}"
            + (f"; choose one of {sentences.listed(choices)}" if choices else "")
        )
    minimum = max(spec.clusters.required, min(len(choices), spec.clusters.maximum))
    session.note(
        f"--as-owner sets `approval: Manual` in the rules of {name}, and spec.clusters.minimum to "
        f"{minimum}; approve the training in the web UI"
    )
    edges = tuple(
        dataclasses.replace(edge, resources=tuple(map(_asking, edge.resources)))
        if edge.name == name
        else edge
        for edge in plan.edges
    )
    return scenario.with_settings(
        dataclasses.replace(plan, edges=edges), [f"spec.clusters.minimum={minimum}"]
    )


def with_earlier_decisions(edge: scenario.Edge, decisions: rehearsed_decisions.Decisions) -> scenario.Edge:
    """Return the edge with the verdicts of earlier runs in its policies. Raises: Refused, OSError."""
    texts = decisions.read()

    def annotate(resource: scenario.EdgeResource) -> scenario.EdgeResource:
        metadata = resource.metadata
        if not isinstance(resource, policy.EdgePolicy) or metadata.name not in texts:
            return resource
        annotations = {**(metadata.annotations or {}), approvals.ANNOTATION: texts[metadata.name]}
        return resource.model_copy(
            update={"metadata": metadata.model_copy(update={"annotations": annotations})}
        )

    return dataclasses.replace(edge, resources=tuple(map(annotate, edge.resources)))


def about_waits(edges: Sequence[scenario.Edge], results: Path) -> Iterator[str]:
    """Yield where the user gives the approvals that rules ask for. `hanse approve` needs a cluster."""
    asking = [
        edge.name
        for edge in edges
        if any(
            rule.effect is policy.Effect.ALLOW and rule.approval is policy.Approval.MANUAL
            for resource in edge.resources
            if isinstance(resource, policy.EdgePolicy)
            for rule in resource.spec.rules
        )
    ]
    if asking:
        command = suggestions.command("ui", shlex.quote(str(results)), "--edge", asking[0])
        yield f"a rule of {sentences.listed(asking)} asks for approvals; to give one here: {command}"


def _asking(resource: scenario.EdgeResource) -> scenario.EdgeResource:
    if not isinstance(resource, policy.EdgePolicy):
        return resource
    rules = tuple(
        rule
        if rule.effect is policy.Effect.DENY
        else rule.model_copy(update={"approval": policy.Approval.MANUAL})
        for rule in resource.spec.rules
    )
    return resource.model_copy(update={"spec": resource.spec.model_copy(update={"rules": rules})})
