"""A queue of Kueue. An EdgePolicy names it for clients, and a training's labels for its aggregator."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated

from pydantic import Field

from federation.api import meta
from federation.api.meta import ApiModel, Change, Doc

NAME_LABEL = "kueue.x-k8s.io/queue-name"
PRIORITY_LABEL = "kueue.x-k8s.io/priority-class"

_LabelValue = Annotated[str, Field(min_length=1, max_length=63, pattern=meta.SUBDOMAIN_PATTERN)]


class Queue(ApiModel):
    """Where clients wait for quota."""

    name: Annotated[
        _LabelValue,
        Doc(
            "is a LocalQueue in the agent's namespace. Its ClusterQueue must cover all that clients request: "
            "cpu, memory and their GPUs.",
            Change.ANY_TIME,
        ),
    ]
    priority_class: Annotated[
        _LabelValue | None,
        Doc("is a WorkloadPriorityClass. If unset, the priority of the pod applies.", Change.ANY_TIME),
    ] = None

    @property
    def labels(self) -> dict[str, str]:
        return {NAME_LABEL: self.name} | (
            {PRIORITY_LABEL: self.priority_class} if self.priority_class else {}
        )


def labels_in(labels: Mapping[str, str] | None) -> dict[str, str]:
    """Return those of an object's labels that name a queue and a priority."""
    return {key: value for key in (NAME_LABEL, PRIORITY_LABEL) if (value := (labels or {}).get(key))}


def with_default(labels: Mapping[str, str], queue: str) -> dict[str, str]:
    """Return the labels, which name this queue unless they name another. queue: may be empty."""
    return ({NAME_LABEL: queue} if queue else {}) | dict(labels)
