"""Stops a study whose sites write a compared column in different ways.

With `sex == "female"`, a site that writes 1 and 2 would add all its patients as men.
"""

from collections.abc import Collection, Sequence

from federation.api import sentences
from federation.apps.errors import NoResult
from federation.tables import cells, notation, plans

from . import levels
from .rounds import Sites, Sums

_MOST_DOUBTFUL = 50
"""A site has one bit of a metric for each, and a float has 53."""


def check(sites: Sites, plan: plans.Plan, kinds: Sums) -> None:
    """Raise NoResult if a comparison matches nobody at a site that has other codes for its column."""
    # A column that varies at no site names the site, and each has its own code.
    lacking_counts = {
        comparison: int(lacking)
        for comparison, (matching, lacking, varying) in zip(
            sorted(plan.comparisons), kinds["comparisons"], strict=False
        )
        if matching and lacking and varying
    }
    doubtful = list(lacking_counts)[:_MOST_DOUBTFUL]
    keys = [str(entry) for entry in range(2 * len(doubtful))]
    codes = list(levels.collect_texts(sites, "codes", keys, {"comparisons": doubtful}).values())
    for place, (column, constant) in enumerate(doubtful):
        usual, other = codes[2 * place], codes[2 * place + 1]
        in_plan = [spelling for name, spelling in plan.comparisons if name == column]
        if not _is_other_coding(other, usual, in_plan):
            continue
        names = sites.name_flagged("hanse.lacks", place, lacking_counts[column, constant])
        listed = ", ".join(map(_quote, dict.fromkeys([*usual, *other])))
        raise NoResult(
            f"the column {column} is {constant} for nobody at {names}: it has {sentences.listed(other, 10)} "
            f"there, and {sentences.listed(usual, 10)} elsewhere; if they mean the same, map them with "
            f"values in training.yaml; if not, add `known = {column} %in% c({listed})` to derive"
        )


def _is_other_coding(other: Sequence[str], usual: Sequence[str], in_plan: Collection[str]) -> bool:
    """Whether some sites have a code that neither the other sites nor the plan's author know."""
    if not usual or set(map(cells.category, other)) <= set(map(cells.category, [*usual, *in_plan])):
        return False
    # Counts such as 0 to 5 visits beside 1 to 7 are no codes. Another coding has no more values.
    are_numbers = all(notation.number(code) is not None for code in [*other, *usual])
    return not are_numbers or len(other) <= len(usual)


def _quote(code: str) -> str:
    if notation.number(code) is not None:
        return code
    return f'"{code}"' if "'" in code else f"'{code}'"
