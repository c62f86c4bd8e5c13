"""Stops one training at an edge, and lets it run again.

A stop is an EdgePolicy of its own, with one rule that denies the training by its name. So it holds for every
app and against all rules, and a GitOps tool that owns the other policies leaves it.
"""

from __future__ import annotations

import hashlib

from federation.api import meta
from federation.kube import client
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Refused
from hanse.edge import access
from hanse.edge.reviews import halts

RULE = "stopped-by-owner"
"""The data scientist reads this name in the training's status."""


def policy_name(training: str) -> str:
    return f"stop-{hashlib.sha256(training.encode()).hexdigest()[:12]}"


def stopped_by(policy: client.Object) -> str:
    """Return the training that a policy stops; empty if it is no stop, or was edited since."""
    try:
        (rule,) = policy["spec"]["rules"]
        (pattern,) = rule["trainings"]
        training = f"{pattern['namespace']}/{pattern['name']}"
    except (KeyError, ValueError):
        return ""
    is_plain = rule.keys() <= {"name", "effect", "trainings", "approval"} and pattern.get("hub", "*") == "*"
    is_stop = policy["metadata"]["name"] == policy_name(training) and rule.get("effect") == "Deny"
    return training if is_plain and is_stop else ""


async def stop(edge: access.Edge, training: str) -> str:
    """Deny a training (NAMESPACE/NAME), and return the name of the policy. Raises: Refused."""
    namespace, name = kube_api.namespaced(training)
    if training not in map(stopped_by, await edge.objects(access.POLICY)):
        rule = {"name": RULE, "effect": "Deny", "trainings": [{"namespace": namespace, "name": name}]}
        await edge.add_policy(
            {
                "apiVersion": meta.API_VERSION,
                "kind": access.POLICY,
                "metadata": {"name": policy_name(training), "namespace": edge.namespace},
                "spec": {"rules": [rule]},
            }
        )
    return policy_name(training)


async def lift(edge: access.Edge, training: str) -> str:
    """Remove a stop, so that the other rules decide again. Return the policy's name. Raises: Refused."""
    kube_api.namespaced(training)
    policies = await edge.objects(access.POLICY)
    if training not in map(stopped_by, policies):
        halt = "; the whole edge is halted, and `hanse policy stop --all --undo` ends that"
        raise Refused(
            f"{training} is not stopped in namespace {edge.namespace}"
            + (halt if any(map(halts.is_halt, policies)) else "")
        )
    await edge.remove_policy(policy_name(training))
    return policy_name(training)
