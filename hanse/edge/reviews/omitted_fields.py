"""Lists the rules that omit `approval` or `knownMembers`, for `hanse doctor` and `hanse join`."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable
from typing import NamedTuple

from federation.api import policy, sentences
from federation.kube import client, errors


class Omission(NamedTuple):
    """What follows from an omitted field, and what the owner can do."""

    effect: str
    next_step: str

    def __str__(self) -> str:
        return f"{self.effect}; {self.next_step}"


def find(resources: Iterable[object]) -> list[Omission]:
    """Return an entry for each of the two fields that a rule of these resources omits."""
    policies = [resource for resource in resources if isinstance(resource, policy.EdgePolicy)]
    omissions = []
    if titles := _list_rules(policies, lambda rule: rule.omits_approval):
        omissions.append(
            Omission(
                f"new trainings and models wait for your approval, because `approval` is omitted in {titles}",
                "approve each with `hanse approve`, and set `approval: Manual`; or set `approval: Automatic` "
                "to let them run without asking",
            )
        )
    if titles := _list_rules(policies, lambda rule: rule.omits_known_members):
        omissions.append(
            Omission(
                "among more than three members the hub can isolate your update, because `knownMembers` is "
                f"omitted in {titles}",
                "set privacy.secureAggregation.knownMembers to the number of all members",
            )
        )
    return omissions


async def find_in_cluster(api: client.Client, namespace: str) -> list[Omission]:
    """Like `find`, for the policies in a namespace. Raises: KubernetesError."""
    policies = []
    with contextlib.suppress(errors.NotFound):  # the cluster has no such definition yet
        for item in (await api.list(policy.EdgePolicy.INFO.kind, namespace)).items:
            with contextlib.suppress(ValueError):  # the status of an invalid policy reports its fault
                fields = {"metadata": item["metadata"], "spec": item.get("spec", {})}
                policies.append(policy.EdgePolicy.model_validate(fields))
    return find(policies)


def _list_rules(policies: Iterable[policy.EdgePolicy], is_listed: Callable[[policy.PolicyRule], bool]) -> str:
    titles = [
        f'rule "{rule.name}" of EdgePolicy {owned.name}'
        for owned in policies
        for rule in owned.spec.rules
        if is_listed(rule)
    ]
    return sentences.listed(titles, len(titles)) if titles else ""
