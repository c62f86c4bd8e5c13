"""What the agent tells its owner about trainings. It is the same on every kind of edge."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping, Sequence

from federation.api import dataset as datasets
from federation.api.owner_rules import approvals, dataset_privacy


@dataclasses.dataclass(frozen=True, slots=True)
class Usage:
    """Describes what waits and runs at one moment. Datasets are identified by their spec.name.

    waiting: the requests for an approval, by the name of the policy that asks.
    allowances: what remains of the projects' approvals, by the name of their policy.
    trainings: those that use each dataset, as sorted NAMESPACE/NAME.
    clients: those that are to stop when idle.
    reloaded: the owner's latest reload that all clients of a dataset have followed.
    empty_datasets: those whose folder a client has found missing or empty. They stay offered, because only
        the next client can see new files.
    """

    waiting: Mapping[str, Sequence[approvals.ApprovalRequest]] = dataclasses.field(default_factory=dict)
    allowances: Mapping[str, tuple[approvals.Allowance, ...]] = dataclasses.field(default_factory=dict)
    trainings: Mapping[str, Sequence[str]] = dataclasses.field(default_factory=dict)
    clients: Mapping[str, tuple[datasets.ClientUse, ...]] = dataclasses.field(default_factory=dict)
    budgets: Mapping[str, dataset_privacy.PrivacyStatus] = dataclasses.field(default_factory=dict)
    reloaded: Mapping[str, str] = dataclasses.field(default_factory=dict)
    empty_datasets: frozenset[str] = frozenset()

    def add_to(
        self, status: datasets.EdgeDatasetStatus, dataset: datasets.EdgeDataset
    ) -> datasets.EdgeDatasetStatus:
        """Return the status with the dataset's clients, reload and budget."""
        name, budget = dataset.spec.name, None
        if dataset.spec.privacy is not None:  # a restarted agent keeps the budget that it has published
            budget = self.budgets.get(name, dataset.status.privacy if dataset.status else None)
        return status.model_copy(
            update={"clients": self.clients.get(name), "reloaded": self.reloaded.get(name), "privacy": budget}
        )
