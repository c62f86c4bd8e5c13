"""Turns the fitted models into the rows of tables and forest plots."""

import dataclasses
from collections.abc import Iterator, Sequence

import numpy as np
from scipy import special

from federation.tables.disclosure import outputs

from . import designs, pooling
from .findings import RATIOS, Findings, FittedModel
from .numerals import count_decimals, format_number, format_p, format_with_interval

_Z = float(special.ndtri(0.975))


@dataclasses.dataclass(frozen=True)
class Effect:
    """Describes one row of a table or a forest plot.

    values: estimate and limits, as a ratio if the family has one; None for a reference.
    """

    label: str
    values: tuple[float, float, float] | None = None
    p: float | None = None
    counts: str = ""
    decimals: int = 0

    def format_cells(self) -> list[str]:
        if self.values is None:
            return ["reference", "", ""]
        p = "" if self.p is None else format_p(self.p)
        return [*format_with_interval(*self.values, self.decimals), p]


def list_effects(findings: Findings, own: FittedModel) -> Iterator[Effect]:
    """Yield each coefficient but the intercept, and before a factor's levels its reference."""
    lower, upper = own.fit.limits
    for term, places in _group_by_term(own).items():
        levels, counts = own.levels.get(term[0].label, ()) if len(term) == 1 else (), [""] * (len(places) + 1)
        if len(levels) == len(places) + 1:
            counts = counts if own.place else _format_counts(own, places)
            yield Effect(f"{findings.to_title(term[0])}: {levels[0]}", counts=counts[0])
        for place, text in zip(places, counts[1:], strict=True):
            values = _to_scale(own.family, own.fit.estimates[place], lower[place], upper[place])
            yield Effect(findings.name_coefficient(own.coefficients[place]), values, own.fit.p[place], text)


def list_joint_tests(findings: Findings) -> Iterator[list[str]]:
    """Yield a Wald test for each term with several coefficients, and for each interaction."""
    for own in findings.models:
        for term, places in _group_by_term(own).items():
            if len(places) > 1 or len(term) > 1:
                statistic, p = own.fit.test_jointly(places)
                yield [
                    own.model.name,
                    " × ".join(map(findings.to_title, term)),
                    format_number(statistic),
                    str(len(places)),
                    format_p(p),
                ]


def list_coefficients(own: FittedModel) -> Iterator[Sequence[object]]:
    """Yield the name, estimate, standard error, limits and p of each coefficient, with all digits."""
    fit = own.fit
    return zip(
        fit.names,
        *(values.tolist() for values in (fit.estimates, fit.errors, *fit.limits, fit.p)),
        strict=True,
    )


@dataclasses.dataclass(frozen=True)
class BySite:
    """Holds the sites' own estimates of one coefficient.

    estimates: by site, and then by method of pooling, the estimate and its standard error.
    """

    coefficient: designs.Coefficient
    estimates: dict[str, Sequence[float]]
    pooled: pooling.Pooled

    def list_effects(self, family: str) -> list[Effect]:
        scaled = {
            name: _to_scale(family, value, value - _Z * error, value + _Z * error)
            for name, (value, error) in self.estimates.items()
        }
        decimals = count_decimals(*scaled["fixed effect"][1:])  # it has the narrowest interval
        return [Effect(name, values, decimals=decimals) for name, values in scaled.items()]


def compare_sites(findings: Findings) -> Iterator[BySite]:
    """Yield each term of the first model that two or more sites have estimated."""
    for place, coefficient in enumerate(findings.models[0].coefficients):
        pairs = {site: own[place] for site, own in findings.own_estimates.items() if own[place][1] > 0}
        if coefficient.term and len(pairs) > 1:
            pooled = pooling.pool(*np.transpose(list(pairs.values())))
            yield BySite(
                coefficient, {**pairs, "fixed effect": pooled.fixed, "random effects": pooled.random}, pooled
            )


def to_site_rows(findings: Findings, terms: Sequence[BySite]) -> Iterator[list[str]]:
    family, names = findings.plan.main.family, [*findings.own_estimates, "fixed effect", "random effects"]
    yield ["term", *names, "I²", "p"]
    for term in terms:
        cells = {own.label: "{} ({})".format(*own.format_cells()[:2]) for own in term.list_effects(family)}
        agreement = [f"{100 * term.pooled.inconsistency:.0f} %", format_p(term.pooled.p)]
        yield [
            findings.name_coefficient(term.coefficient),
            *(cells.get(name, "–") for name in names),
            *agreement,
        ]


def to_hazard_rows(findings: Findings) -> Iterator[list[str]]:
    own = findings.models[0]
    names = [*map(findings.name_coefficient, own.coefficients), "all terms"]
    yield ["term", "chi-squared", "p"]
    for name, (statistic, p) in zip(names, own.fit.hazard_tests, strict=True):
        yield [name, format_number(statistic), format_p(p)]


def to_model_rows(findings: Findings) -> Iterator[list[str]]:
    yield ["model", "rows", "term", "measure", "estimate", "95 % interval", "p"]
    for own in findings.models:
        rows = "hidden" if outputs.is_small(own.rows) else f"{own.rows:,}"
        for place, effect in enumerate(list_effects(findings, own)):
            yield [
                own.model.name * (not place),
                rows * (not place),
                effect.label,
                RATIOS[own.family],
                *effect.format_cells(),
            ]


def _group_by_term(own: FittedModel) -> dict[designs.Term, list[int]]:
    places: dict[designs.Term, list[int]] = {}
    for place, coefficient in enumerate(own.coefficients):
        if coefficient.term:
            places.setdefault(coefficient.term, []).append(place)
    return places


def _to_scale(family: str, *values: float) -> tuple[float, float, float]:
    estimate, low, high = values if family == "gaussian" else np.exp(np.clip(values, -700, 700))
    return estimate, low, high


def _format_counts(own: FittedModel, places: Sequence[int]) -> list[str]:
    """Return the events and rows of a factor's reference and of its other levels."""
    sums = own.moments["moments"][:, 0]
    rows, events = (
        np.rint([total - values[places].sum(), *values[places]]).astype(int)
        for total, values in ((own.rows, sums), (sums[-2], own.moments["events"]))
    )
    has_events = own.model.formula.outcome.is_category
    if outputs.is_small(np.array([events, rows - events]) if has_events else rows).any():
        return ["hidden"] * len(rows)  # the other levels would give a small count away
    return [
        f"{event:,} of {row:,}" if has_events else f"{row:,}" for event, row in zip(events, rows, strict=True)
    ]
