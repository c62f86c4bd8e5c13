"""Reads a formula such as `death ~ age + C(stage, ref=2) * log(dose) + offset(log(days))`.

The formula comes from the hub, and formulaic would run its parts as Python. So formulaic only splits it into
terms and codes the categories. `Factor.values` computes each part, and knows nothing but columns, numbers,
arithmetic and FUNCTIONS.
"""

import ast
import dataclasses
import operator
import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import formulaic
import numpy as np
import pandas as pd
from formulaic.parser import types

from federation.apps.errors import NoResult
from federation.tables import settings
from federation.tables.cells import Floats

FAMILIES = ("gaussian", "binomial", "poisson", "cox")
FUNCTIONS = {"log": np.log, "log2": np.log2, "log10": np.log10, "sqrt": np.sqrt, "I": operator.pos}
OPERATORS = {
    ast.Add: np.add,
    ast.Sub: np.subtract,
    ast.Mult: np.multiply,
    ast.Div: np.divide,
    ast.Pow: np.power,
}
MAXIMUM_CHARACTERS, MAXIMUM_POWER = 2000, 4


@dataclasses.dataclass(frozen=True)
class Factor:
    """steps: a column's name, a number, or a function followed by the steps of its arguments."""

    label: str
    steps: object
    is_category: bool = False
    reference: str = ""

    @property
    def column(self) -> str:
        """The name of its column, if it is nothing but that."""
        return self.steps if isinstance(self.steps, str) else ""

    @property
    def columns(self) -> list[str]:
        return self._computed(
            lambda name: [name], lambda _: [], lambda _, *parts: [n for own in parts for n in own]
        )

    def values(self, numbers_of: Callable[[str], Floats]) -> Floats:
        with np.errstate(all="ignore"):
            return self._computed(numbers_of, float, lambda function, *parts: function(*parts))

    def _computed(
        self, of_column: Callable[[str], Any], of_number: Callable[[float], Any], of_call: Callable[..., Any]
    ) -> Any:
        def value(steps: Any) -> Any:
            if isinstance(steps, tuple):
                return of_call(steps[0], *map(value, steps[1:]))
            return of_column(steps) if isinstance(steps, str) else of_number(steps)

        return value(self.steps)


Term = tuple[Factor, ...]


def label_of(term: Sequence[Factor]) -> str:
    return ":".join(factor.label for factor in term)


@dataclasses.dataclass(frozen=True)
class Formula:
    """terms: each has the factors that it multiplies. The intercept has none."""

    family: str
    outcome: Factor
    time: Factor | None
    terms: tuple[Term, ...]
    offsets: tuple[Factor, ...]

    @property
    def factors(self) -> list[Factor]:
        """Each once, the outcome first."""
        used = [self.outcome, self.time, *(factor for term in self.terms for factor in term), *self.offsets]
        return list(dict.fromkeys(filter(None, used)))

    @property
    def columns(self) -> list[str]:
        return list(dict.fromkeys(name for factor in self.factors for name in factor.columns))

    @property
    def subjects(self) -> list[str]:
        """What a site's refusal can name."""
        terms = [label_of(term) for term in self.terms if term]
        return list(dict.fromkeys([*(factor.label for factor in self.factors), *terms]))

    def matrix(
        self, values: Mapping[str, Any], levels: Mapping[str, Sequence[str]]
    ) -> tuple[Floats, list[str], list[Term]]:
        """Return rows x coefficients, their names, and the term of each.

        values: by the label of a factor, its numbers, or the places in its `levels`.
        """
        frame = pd.DataFrame(
            {
                label: pd.Categorical.from_codes(own, levels[label]) if label in levels else own
                for label, own in values.items()
            }
        )
        terms = [
            types.Term([types.Factor(factor.label, eval_method="lookup") for factor in term])
            if term
            else types.Term([types.Factor("1", eval_method="literal")])
            for term in self.terms
        ]
        matrix = formulaic.Formula(terms).get_model_matrix(
            frame, context={}, output="numpy", na_action="ignore"
        )
        own_terms = dict(zip(terms, self.terms, strict=True))
        owners = [own_terms[term] for term, places in matrix.model_spec.term_indices.items() for _ in places]
        first = int(self.family == "cox")  # the baseline hazards take the intercept's place
        return (
            np.asarray(matrix, float)[:, first:],
            list(matrix.model_spec.column_names)[first:],
            owners[first:],
        )


def parse(text: str, family: str) -> Formula:
    """Raises: NoResult."""
    left, _, right = text.partition("~")
    if family not in FAMILIES:
        raise NoResult(f"family is {family!r}; write one of {', '.join(FAMILIES)} in training.yaml")
    if (family == "cox") != left.strip().startswith("Surv("):
        raise NoResult("the family cox goes with a formula `Surv(time, event) ~ …`; change one of them")
    try:
        if len(text) > MAXIMUM_CHARACTERS or re.search(r"\)\s*(\*\*|\^)\s*([4-9]|\d\d)", right):
            raise ValueError("it is too large")
        parsed = formulaic.Formula(right)
        if not (left.strip() and right.strip() and isinstance(parsed, formulaic.SimpleFormula)):
            raise ValueError("it needs two sides")
        *times, outcome = _factors(left.strip())
        if len(times) != (family == "cox"):
            raise ValueError("its left side is no outcome")
        terms, offsets = list[Term]([()] * (family == "cox")), []
        for term in parsed:
            texts = [
                f"`{own.expr}`" if own.eval_method.value == "lookup" else own.expr for own in term.factors
            ]
            if len(texts) == 1 and texts[0].startswith("offset("):
                offsets += _factors(texts[0])
            else:
                terms.append(tuple(factor for own in texts if own != "1" for factor in _factors(own)))
        if not any(terms) and (family == "cox" or not terms):
            raise ValueError("it has no term")
    except (formulaic.errors.FormulaicError, SyntaxError, ValueError, RecursionError) as error:
        cause = str(error).partition("\n")[0].rstrip(".")[:200]
        raise NoResult(f"the formula cannot be used: {cause}; write it as in `death ~ age + sex`") from None
    outcome = dataclasses.replace(outcome, is_category=family in ("binomial", "cox"))
    if outcome.is_category and not outcome.column:
        raise NoResult(
            f"the event is {outcome.label}; name a column, and its value with event in training.yaml"
        )
    return Formula(family, outcome, next(iter(times), None), tuple(dict.fromkeys(terms)), tuple(offsets))


def _factors(text: str) -> list[Factor]:
    """Return the factor in this text; for Surv, its two. Raises: ValueError, SyntaxError."""
    quoted = re.findall(r"`([^`]+)`", text)
    source = re.sub(r"`([^`]+)`", lambda match: f"_quoted_{quoted.index(match[1])}_", text)

    def label(node: ast.expr) -> str:
        return re.sub(r"_quoted_(\d+)_", lambda match: quoted[int(match[1])], ast.unparse(node))

    def is_name(node: ast.expr) -> bool:  # R's names have points
        return isinstance(node, ast.Name) or (isinstance(node, ast.Attribute) and is_name(node.value))

    def steps(node: ast.expr) -> object:
        match node:
            case _ if is_name(node):
                return settings.name(label(node))
            case ast.Constant(value=int() | float() as number):
                return float(number)
            case ast.UnaryOp(op=ast.USub(), operand=operand):
                return np.negative, steps(operand)
            case ast.BinOp(op=ast.Pow(), right=power) if steps(power) not in range(2, MAXIMUM_POWER + 1):
                raise ValueError(f"{label(node)} needs a whole power from 2 to {MAXIMUM_POWER}")
            case ast.BinOp(left=left, op=sign, right=right) if type(sign) in OPERATORS:
                return OPERATORS[type(sign)], steps(left), steps(right)
            case ast.Call(func=name, args=[only], keywords=[]) if (
                label(name).removeprefix("np.") in FUNCTIONS
            ):
                return FUNCTIONS[label(name).removeprefix("np.")], steps(only)
        raise ValueError(
            f"{label(node)} is not allowed, only columns, + - * / **, C, offset, {', '.join(FUNCTIONS)}"
        )

    def factor(node: ast.expr, own_label: str = "") -> Factor:
        if not (result := Factor(own_label or label(node), steps(node))).columns:
            raise ValueError(f"{label(node)} has no column")
        return result

    match node := ast.parse(source, mode="eval").body:
        case ast.Call(func=ast.Name("Surv"), args=[time, event], keywords=[]):
            return [factor(time), factor(event)]
        case ast.Call(func=ast.Name("offset"), args=[only], keywords=[]):
            return [factor(only, label(node))]
        case ast.Call(func=ast.Name("C" | "factor"), args=[column, *_]) if is_name(column):
            return [Factor(f"C({label(column)})", steps(column), True, _reference(node))]
    return [factor(node)]


def _reference(call: ast.Call) -> str:
    """Return the level that `C(x, ref=2)` or `C(x, Treatment(2))` names. Raises: ValueError."""
    match [*call.args[1:], *(keyword.value for keyword in call.keywords)]:
        case [] | [ast.Name("Treatment")]:
            return ""
        case [ast.Call(func=name) as coding] if ast.unparse(name) in ("Treatment", "contr.treatment"):
            return _reference(ast.Call(name, [name, *coding.args], coding.keywords))
        case [ast.Constant() | ast.UnaryOp(op=ast.USub(), operand=ast.Constant()) as level]:
            return str(ast.literal_eval(level))
    raise ValueError(f"{ast.unparse(call)} may name only a reference, as C(stage, ref=2) does")
