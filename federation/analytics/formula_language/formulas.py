"""Reads the factors of a formula such as `death ~ age + C(stage, ref=2) * log(dose)`. Pure.

It leaves the terms to the library formulaic, which comes with the app. That library would run a factor as
Python, so it gets a skeleton such as `f0 + f1 * f2`.
"""

from __future__ import annotations

import ast
import dataclasses
import re
from collections.abc import Callable
from typing import Final

from federation.analytics.formula_language import expressions
from federation.analytics.formula_language.expressions import Expression

FAMILIES: Final = ("gaussian", "binomial", "poisson", "cox")
MAXIMUM_CHARACTERS: Final = 2000
_MOST_CROSSED: Final = 10
"""Each factor that `*` crosses with all others doubles the terms."""


@dataclasses.dataclass(frozen=True)
class Factor:
    """Describes one column or expression in a formula.

    is_category: its values are levels, even if they are numbers.
    """

    label: str
    expression: Expression
    is_category: bool = False
    reference: str = ""
    is_offset: bool = False

    @property
    def column(self) -> str:
        """The name of its values in a site's table. No column of a file begins with a blank."""
        return self.expression.column or f" {self.expression.label}"


@dataclasses.dataclass(frozen=True)
class Formula:
    """Holds a formula that has been read.

    skeleton: the right side, with f0, f1, … for the `predictors`. An event is an outcome with levels.
    """

    text: str
    family: str
    outcome: Factor
    time: Factor | None
    skeleton: str
    predictors: tuple[Factor, ...]

    @property
    def factors(self) -> list[Factor]:
        """Each once, the outcome first."""
        return list(dict.fromkeys(filter(None, [self.outcome, self.time, *self.predictors])))


def parse(text: str, family: str) -> Formula:
    """Read a formula, or raise ValueError. family: may be empty for `Surv(time, event) ~ …`."""
    left, _, right = text.partition("~")
    has_times = left.strip().startswith("Surv(")
    if not (left.strip() and right.strip()) or "~" in right:
        raise ValueError("a formula needs two sides, as in `death ~ age + sex`")
    family = family.strip().lower() or ("cox" if has_times else "")
    if family not in FAMILIES:
        raise ValueError(f"the family is {family or 'missing'}, and must be one of {', '.join(FAMILIES)}")
    if (family == "cox") != has_times:
        raise ValueError("the family cox goes with a formula `Surv(time, event) ~ …`")
    if len(text) > MAXIMUM_CHARACTERS:
        raise ValueError(f"a formula has at most {MAXIMUM_CHARACTERS:,} characters")
    tree, write = expressions.to_tree(left)
    time: Factor | None
    match tree:
        case ast.Call(func=ast.Name("Surv"), args=[first, second], keywords=[]):
            time, outcome = _to_factor(first, write), _to_factor(second, write)
        case _:
            time, outcome = None, _to_factor(tree, write)
    has_events = family in ("binomial", "cox")
    if outcome.is_offset or (outcome.is_category and not has_events) or (time and time.is_category):
        raise ValueError(f"{left.strip()} is not an outcome of the family {family}")
    skeleton, predictors = _split(right)
    if family == "cox" and all(factor.is_offset for factor in predictors):
        raise ValueError("the formula has no term")
    outcome = dataclasses.replace(outcome, is_category=has_events)
    return Formula(" ".join(text.split()), family, outcome, time, skeleton, predictors)


def _split(right: str) -> tuple[str, tuple[Factor, ...]]:
    words, factors = [], dict[str, Factor]()
    start, depth = -1, 0
    for token in expressions.TOKEN.finditer(right):
        if start < 0 and not (token["word"] or token["name"]):
            words.append(token[0])
            continue
        start = token.start() if start < 0 else start
        depth += {"(": 1, ")": -1}.get(token[0], 0)
        if not depth and not token["word"]:
            factor, start = _to_factor(*expressions.to_tree(right[start : token.end()])), -1
            if factors.setdefault(factor.label, factor) != factor:
                raise ValueError(f"{factor.label} has two references")
            words.append(f"f{list(factors).index(factor.label)}")
    skeleton = " ".join(words)
    has_high_power = re.search(r"(\*\*|\^) (?![23]\b)", skeleton)
    if has_high_power or min(len(factors), skeleton.count("*")) > _MOST_CROSSED:
        raise ValueError("the formula is too large")
    try:
        ast.parse(re.sub(r"[:^]", "*", skeleton), mode="eval")
        is_formula = start < 0 and re.fullmatch(r"(f\d+|[0-3]|[-+*:^/() ])+", skeleton)
    except (SyntaxError, RecursionError, MemoryError):
        is_formula = False
    if not is_formula:
        raise ValueError(f"{right.strip()[:80]} is not a list of terms such as `age + sex * I(age^2)`")
    return skeleton, tuple(factors.values())


def _to_factor(node: ast.expr, write: Callable[[ast.AST], str]) -> Factor:
    match node:
        case ast.Call(func=ast.Name("offset"), args=[only], keywords=[]):
            return Factor(write(node), expressions.from_tree(only, write), is_offset=True)
        case ast.Call(func=ast.Name("C" | "factor" | "as_factor"), args=[values, *_]):
            expression = expressions.from_tree(values, write)
            return Factor(f"C({write(values)})", expression, True, _read_reference(node, write))
    expression = expressions.from_tree(node, write)
    return Factor(write(node), expression, expressions.is_category(expression))


def _read_reference(call: ast.Call, write: Callable[[ast.AST], str]) -> str:
    """Return the level that `C(x, ref=2)` or `C(x, Treatment(2))` names. Raises: ValueError."""
    match [*call.args[1:], *(keyword.value for keyword in call.keywords)]:
        case []:
            return ""
        case [ast.Name() as coding] if write(coding) == "Treatment":
            return ""
        case [ast.Call(func=ast.Name("Treatment" | "contr_treatment") as name) as coding]:
            return _read_reference(ast.Call(name, [name, *coding.args], coding.keywords), write)
        case [level] if (value := expressions.to_constant(level)) is not None:
            return f"{value:.15g}" if isinstance(value, float) else str(value)
    raise ValueError(f"{write(call)} may name only a reference, as C(stage, ref=2) does")
