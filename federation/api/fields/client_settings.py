"""Resolves `spec.client.overrides` into the resources and ranks of one cluster's client. Pure."""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Iterable, Iterator, Mapping

from federation.api import training
from federation.api.fields import gpus
from federation.api.statuses.reasons import TrainingReason


@dataclasses.dataclass(frozen=True, eq=False)
class Settings:
    """What a client gets. Equal settings of one `Resolver` are one object, so they are cheap keys.

    override: the index of its entry. resources_field: the path of the field that has its resources.
    """

    override: int | None
    processes: int
    resources: training.Resources
    resources_field: str

    @property
    def field(self) -> str:
        return "spec.client" if self.override is None else f"spec.client.overrides[{self.override}]"

    @property
    def gpus(self) -> int:
        return gpus.count(self.resources.requests, self.resources.limits)

    def describe_resources(self) -> str:
        """Return a text such as `cpu=8, nvidia.com/gpu=2`. A limit hides the request of its resource."""
        amounts = {**self.resources.requests, **self.resources.limits}
        return ", ".join(f"{name}={amount}" for name, amount in sorted(amounts.items()))


@dataclasses.dataclass(frozen=True)
class Finding:
    reason: TrainingReason
    message: str


class Resolver:
    """Finds the settings of the clusters of one training."""

    def __init__(self, client: training.Client) -> None:
        self._client, self._overrides = client, client.overrides or ()
        self._settings: dict[tuple[int | None, int], Settings] = {}
        self.default = self.select_entry(None)
        self.choices = (self.default, *map(self.select_entry, range(len(self._overrides))))
        named_labels, tested_keys = set[tuple[str, str]](), set[str]()
        for entry in self._overrides:
            named_labels.update(entry.selector.match_labels.items())
            for expression in entry.selector.match_expressions:
                named_labels.update((expression.key, value) for value in expression.values)
                tested_keys.add(expression.key)
        self._named_labels, self._tested_keys = frozenset(named_labels), frozenset(tested_keys)
        self._matches: dict[object, Settings] = {}

    def match(self, labels: Mapping[str, str]) -> Settings:
        """Return the settings of the first entry that matches these labels, or else the default."""
        if not self._overrides:
            return self.default
        # Selectors see only this part of the labels. So a thousand clusters need few comparisons.
        visible = self._named_labels.intersection(labels.items()), self._tested_keys.intersection(labels)
        if (settings := self._matches.get(visible)) is None:
            matching = (
                index for index, entry in enumerate(self._overrides) if entry.selector.matches(labels)
            )
            settings = self._matches[visible] = self.select_entry(next(matching, None))
        return settings

    def select_entry(self, index: int | None, processes: int | None = None) -> Settings:
        """Return an entry's settings, or the default if it does not exist. processes: replaces its own."""
        resources, field = self._client.resources, "spec.client.resources"
        if index is not None and 0 <= index < len(self._overrides):
            entry = self._overrides[index]
            processes = processes or entry.processes
            if entry.resources is not None:
                resources, field = entry.resources, f"spec.client.overrides[{index}].resources"
        else:
            index = None
        processes = processes or self._client.processes or 1
        return self._settings.setdefault((index, processes), Settings(index, processes, resources, field))

    def read_status(self, cluster: training.ClusterStatus) -> Settings:
        """Return the settings that the hub has recorded for a cluster."""
        return self.select_entry(cluster.override, cluster.processes or self.default.processes)

    def find_unused(self, matched: Collection[Settings]) -> Iterator[Finding]:
        """Report the entries that apply nowhere. matched: the results of `match` for all clusters."""
        if fields := [settings.field for settings in self.choices[1:] if settings not in matched]:
            yield Finding(
                TrainingReason.OVERRIDE_UNUSED,
                f"No cluster gets {' or '.join(fields)}. Compare the selector with the clusters' labels. "
                "Only the first matching entry counts.",
            )

    def check_ranks(self, used: Iterable[Settings]) -> Iterator[Finding]:
        """Report more ranks than GPUs. A training without any GPU has its ranks on CPUs by intention."""
        if not any(settings.gpus for settings in self.choices):
            return
        for settings in dict.fromkeys(used):
            if settings.processes > max(settings.gpus, 1):
                yield Finding(
                    TrainingReason.MORE_RANKS_THAN_GPUS,
                    f"With {settings.field}, a client has more ranks ({settings.processes}) than GPUs "
                    f"({settings.gpus}). NCCL needs a GPU for each rank. Lower processes, or add GPUs.",
                )
