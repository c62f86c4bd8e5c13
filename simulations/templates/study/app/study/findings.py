"""All that the hub knows at the end of a study."""

import dataclasses
from collections.abc import Mapping, Sequence
from typing import Any

from federation.tables import plans
from federation.tables.formulas import Factor

from . import descriptions, designs, fitting
from .rounds import Sites, Sums

RATIOS = {"gaussian": "difference", "binomial": "odds ratio", "poisson": "rate ratio", "cox": "hazard ratio"}
KINDS = {"gaussian": "linear", "binomial": "logistic", "poisson": "Poisson", "cox": "Cox"}


@dataclasses.dataclass(frozen=True)
class FittedModel:
    """Holds one model of the plan with its estimates.

    place: in the plan. moments: the sum of `steps.sum_moments`.
    """

    model: plans.Model
    place: int
    levels: designs.Levels
    coefficients: Sequence[designs.Coefficient]
    moments: Sums
    fit: fitting.Fit

    @property
    def family(self) -> str:
        return self.model.formula.family

    @property
    def rows(self) -> int:
        return int(self.moments["sizes"][0])

    def count_levels(self, column: str) -> dict[str, int]:
        """Return the rows of each level of the outcome or a factor; nothing for another column."""
        sums, outcome = self.moments["moments"][:, 0], self.model.formula.outcome
        label, counts = "", {}
        if outcome.column == column and outcome.label in self.levels:
            label, counts = outcome.label, {self.levels[outcome.label][1]: round(sums[-2])}
        for place, own in enumerate(self.coefficients):
            if len(own.term) == 1 and own.term[0].column == column and own.levels[0] is not None:
                label, counts[own.levels[0]] = own.term[0].label, round(sums[place])
        return {self.levels[label][0]: self.rows - sum(counts.values()), **counts} if label else {}


@dataclasses.dataclass(frozen=True)
class Findings:
    """Holds all from which the tables and figures are made.

    kinds: the sum of `steps.describe_kinds`. own_estimates: by site, `steps.fit_alone`; empty under masks.
    """

    config: Mapping[str, Any]
    plan: plans.Plan
    sites: Sites
    kinds: Sums
    groups: Sequence[str]
    models: Sequence[FittedModel]
    description: descriptions.Description
    own_estimates: Mapping[str, Sequence[Sequence[float]]]

    def to_title(self, factor: Factor) -> str:
        """Return a factor's name for readers: the plan's label, or `stage` for `C(stage)`."""
        title = (
            factor.expression.label.removeprefix("I(") if factor.expression.label.startswith("I(") else None
        )
        plain = factor.expression.label if title is None else title.removesuffix(")")
        return dict(self.plan.labels).get(factor.column, plain.replace(" ** ", "^"))

    def name_coefficient(self, coefficient: designs.Coefficient) -> str:
        pairs = zip(map(self.to_title, coefficient.term), coefficient.levels, strict=True)
        return " × ".join(title if level is None else f"{title}: {level}" for title, level in pairs)
