"""What the trainings of an edge have spent, and what one training may spend. Pure.

Amounts are costs as in `accountant`. A charge belongs to the marks of its dataset: its name and its volume.
So neither a new name nor a new volume gives the same persons a new budget.
"""

from __future__ import annotations

import enum
import math
from collections.abc import Collection, Iterable
from typing import Annotated, Literal

import pydantic

from edge_agent.policy.privacy import accountant
from federation.api.owner_rules import dataset_privacy

FILE = "privacy/budgets.json"
"""The `Ledger` in the gate's state directory."""
METRICS_SHARE = 0.1
"""The share of a training's budget that pays for its metrics."""
TOLERANCE = 1e-9
"""Sums of costs differ by less than this because of rounding."""

Cost = Annotated[float, pydantic.Field(ge=0, allow_inf_nan=False)]


class Kind(enum.StrEnum):
    """What a reply is charged for. The ledger stores these values."""

    ARRAYS = "arrays"
    METRICS = "metrics"


class _Record(pydantic.BaseModel):
    model_config = pydantic.ConfigDict(extra="forbid", frozen=True)


class Protection(_Record):
    """A private dataset.

    trainer_persons: set if a reviewed trainer runs in place of copies; the declared count at its start.
    """

    privacy: dataset_privacy.DatasetPrivacy
    marks: tuple[str, ...]
    trainer_persons: Annotated[int, pydantic.Field(ge=1)] | None = None

    @property
    def has_trainer(self) -> bool:
        return self.trainer_persons is not None

    @property
    def copies(self) -> int:
        return 1 if self.has_trainer else self.privacy.parts

    @property
    def divisor(self) -> int:
        """The public number that turns a noisy sum into an average."""
        return self.trainer_persons or self.privacy.parts

    @property
    def delta(self) -> float:
        return float(self.privacy.delta)

    @property
    def limit(self) -> float:
        return accountant.compute_cost(float(self.privacy.epsilon), self.delta)

    @property
    def spent_before(self) -> float:
        return accountant.compute_cost(float(self.privacy.spent_before or 0), self.delta)

    @property
    def turns(self) -> list[range]:
        """The copies of each turn."""
        copies = range(self.copies)
        size = self.privacy.copies_at_once or len(copies)
        return [copies[first : first + size] for first in copies[::size]]


class PrivateTraining(Protection):
    """One training on a private dataset. `allowance` is the most that it may spend."""

    allowance: Cost
    clip_norm: Annotated[float, pydantic.Field(gt=0, allow_inf_nan=False)]


class Account(_Record):
    """The charges of one training: for each kind of reply, the costs by the digest of the message."""

    training: str = ""
    marks: tuple[str, ...] = ()
    allowance: Cost = 0.0
    charges: dict[Kind, dict[str, Cost]] = pydantic.Field(default_factory=dict)

    @property
    def spent(self) -> float:
        return math.fsum(cost for charges in self.charges.values() for cost in charges.values())

    def compute_next_cost(self, kind: Kind, allowance: float, replies: int) -> float:
        """Return an equal share of what is left for `replies` of this kind; 0 if all are sent."""
        charges = self.charges.get(kind, {})
        left = allowance - math.fsum(charges.values())
        return left / (replies - len(charges)) if len(charges) < replies and left > TOLERANCE else 0.0


class Ledger(_Record):
    """All accounts of an edge, by `make_account_key`."""

    version: Literal[1] = 1
    accounts: dict[str, Account]

    def account(self, key: str) -> Account:
        return self.accounts.get(key) or Account()

    def find_related(self, marks: Iterable[str]) -> set[str]:
        """Return the marks together with all that their data had before."""
        related = set(marks)
        charged_marks = {account.marks for account in self.accounts.values()}
        while linked := {marks for marks in charged_marks if have_overlap(marks, related)}:
            charged_marks -= linked
            related.update(*linked)
        return related

    def spent(self, protection: Protection) -> float:
        marks = self.find_related(protection.marks)
        costs = (account.spent for account in self.accounts.values() if marks.intersection(account.marks))
        return protection.spent_before + math.fsum(costs)


def make_account_key(training_uid: str, dataset_name: str) -> str:
    return f"{dataset_name}/{training_uid}"


def have_overlap(marks: Iterable[str], charged_marks: Collection[str]) -> bool:
    """Whether they have a mark in common, or a directory and one below it."""
    return any(mark.startswith(peer) or peer.startswith(mark) for mark in marks for peer in charged_marks)
