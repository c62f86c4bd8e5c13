"""Stands in for owners who review a trainer, whose digest changes with each edit of the app."""

from __future__ import annotations

import dataclasses

from federation.api import policy
from federation.apps import bundle, lock
from hanse.simulation.local import scenario

PLACEHOLDER = "sha256:" + "0" * 64
"""In a rule with privacy.trainer, a simulation takes it for its app. On a real edge, it matches no app."""


def notes(plan: scenario.Scenario) -> list[str]:
    if not _has_placeholder(plan):
        return []
    return [
        "the digest of zeros in the edges' rules stands for the app as it is now; a real owner reviews the "
        "app, and writes its digest there"
    ]


def filled_in(plan: scenario.Scenario) -> scenario.Scenario:
    """Return the plan with its app's digest for each PLACEHOLDER, and its wheels in those rules.

    Raises: AppError, OSError.
    """
    if plan.app_directory is None or not _has_placeholder(plan):
        return plan
    digest, locked = bundle.pack(plan.app_directory).digest, lock.of_directory(plan.app_directory)
    packages = locked.every_package if locked else ()
    wheels = tuple(sorted({f"sha256:{wheel.sha256}" for package in packages for wheel in package.wheels}))

    def with_digest(rule: policy.PolicyRule) -> policy.PolicyRule:
        if (apps := rule.apps) is None or not _awaits_review(rule):
            return rule
        digests = tuple(sorted({*(apps.digests or ()), digest} - {PLACEHOLDER}))
        if wheels and (allowed := rule.packages or policy.PackagesRule()).from_hub is None:
            rule = rule.model_copy(update={"packages": allowed.model_copy(update={"from_hub": wheels})})
        return rule.model_copy(update={"apps": apps.model_copy(update={"digests": digests})})

    def filled(resource: scenario.EdgeResource) -> scenario.EdgeResource:
        if not isinstance(resource, policy.EdgePolicy):
            return resource
        spec = resource.spec.model_copy(update={"rules": tuple(map(with_digest, resource.spec.rules))})
        return resource.model_copy(update={"spec": spec})

    edges = (dataclasses.replace(edge, resources=tuple(map(filled, edge.resources))) for edge in plan.edges)
    return dataclasses.replace(plan, edges=tuple(edges))


def _has_placeholder(plan: scenario.Scenario) -> bool:
    return any(
        _awaits_review(rule)
        for edge in plan.edges
        for resource in edge.resources
        if isinstance(resource, policy.EdgePolicy)
        for rule in resource.spec.rules
    )


def _awaits_review(rule: policy.PolicyRule) -> bool:
    digests = rule.apps.digests if rule.apps else None
    return rule.privacy is not None and rule.privacy.trainer is not None and PLACEHOLDER in (digests or ())
