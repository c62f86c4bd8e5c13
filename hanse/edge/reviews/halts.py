"""Halts all that runs at an edge, and lets it go on.

A halt is an EdgePolicy of its own, like the stop of one training. Its rule denies everything, so every agent
obeys it. Its annotation makes trainings wait instead of fail.
"""

from __future__ import annotations

from collections.abc import Sequence

from federation.api import meta
from federation.api import policy as policy_api
from federation.kube import client
from hanse.common.session.errors import Refused
from hanse.edge import access
from hanse.edge.datasets import statuses
from hanse.edge.membership import leaving

POLICY_NAME = "halt"
RULE = "halted-by-owner"


def is_halt(policy: client.Object) -> bool:
    annotations = policy["metadata"].get("annotations") or {}
    return bool(annotations.get(policy_api.HALT_ANNOTATION) == "true")


async def _find(edge: access.Edge) -> client.Object | None:
    policies = await edge.objects(access.POLICY)
    return next((policy for policy in policies if policy["metadata"]["name"] == POLICY_NAME), None)


async def halt(edge: access.Edge) -> list[str]:
    """Halt the edge, wait until no client runs, and return the trainings that ran.

    Raises: Refused, Failed.
    """
    trainings = leaving.trainings_on(await edge.objects(access.DATASET))
    existing = await _find(edge)
    if existing is None:
        metadata = {"name": POLICY_NAME, "namespace": edge.namespace}
        await edge.add_policy(
            {
                "apiVersion": meta.API_VERSION,
                "kind": access.POLICY,
                "metadata": metadata | {"annotations": {policy_api.HALT_ANNOTATION: "true"}},
                "spec": {"rules": [{"name": RULE, "effect": "Deny"}]},
            }
        )
    elif not _is_unchanged(existing):
        raise Refused(
            f"nothing was halted, because another EdgePolicy has the name {POLICY_NAME}; rename or delete it"
        )

    def is_idle(datasets: Sequence[client.Object]) -> bool:
        return not leaving.trainings_on(datasets)

    await statuses.wait(edge, is_idle, "the halt is stored, but the agent has not ended all clients")
    return trainings


async def lift(edge: access.Edge) -> None:
    """Remove the halt, so that the other rules decide again. Raises: Refused."""
    existing = await _find(edge)
    if existing is None or not is_halt(existing):
        raise Refused(f"the edge in namespace {edge.namespace} is not halted")
    await edge.remove_policy(POLICY_NAME)


def _is_unchanged(policy: client.Object) -> bool:
    """An API server adds the default of `approval`."""
    return is_halt(policy) and any(
        rule.get("effect") == "Deny" and rule.keys() <= {"name", "effect", "approval"}
        for rule in policy["spec"]["rules"]
    )
