"""Reads and computes a study's expressions in R's spelling, such as `age >= 18 & stage %in% c(1, 2)`. Pure.

They come from the hub. Python's parser only builds the tree, and `evaluate` knows nothing but the operations
below, so an expression cannot run code. A comparison, `cut` and `ifelse` give categories, which cannot enter
arithmetic: `age + (id == 7) / 1000` would mark one person in each sum.
"""

from __future__ import annotations

import ast
import dataclasses
import itertools
import math
import re
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

import numpy as np

from federation.tables import cells, notation, reading, schema
from federation.tables.cells import Column, Floats

MAXIMUM_POWER: Final = 4
NO, YES = "no", "yes"
TOKEN: Final = re.compile(
    r"""(?P<text>"[^"]*"|'[^']*')|(?P<number>(?:\d+\.?\d*|\.\d+)(?:[eE][-+]?\d+)?(?![\w.]))"""
    r"""|(?P<word>[\w.]+(?=\s*(?:\(|=(?!=))))|(?P<name>`[^`]+`|[\w.]+)|%in%|&&|\|\||[!<>=]=|\*\*|\S"""
)

_SPELLINGS: Final = {"^": "**", "&": "and", "&&": "and", "|": "or", "||": "or", "!": "not", "%in%": "in"}
_CONSTANTS: Final = {"Inf": "1e999", "TRUE": "True", "FALSE": "False"}
_SIGNS: Final[Mapping[type, str]] = {
    **{ast.Add: "+", ast.Sub: "-", ast.Mult: "*", ast.Div: "/", ast.Pow: "**", ast.And: "&", ast.Or: "|"},
    **{ast.Lt: "<", ast.LtE: "<=", ast.Gt: ">", ast.GtE: ">=", ast.Eq: "==", ast.NotEq: "!="},
}
_FUNCTIONS: Final = ("log", "log2", "log10", "sqrt", "abs")
_ARITHMETIC: Final[Mapping[str, Callable[..., Any]]] = {
    **{"+": np.add, "-": np.subtract, "*": np.multiply, "/": np.divide, "**": np.power},
    **{name: getattr(np, name) for name in _FUNCTIONS},
}
_ORDERS: Final[Mapping[str, Callable[..., Any]]] = {
    **{"<": np.less, "<=": np.less_equal, ">": np.greater, ">=": np.greater_equal},
    **{"==": np.equal, "!=": np.not_equal},
}
_ALLOWED: Final = "only columns, + - * / ^, comparisons, & | !, %in%, is.na, cut, ifelse, first, I and"


class NoNumbers(ValueError):
    """Arithmetic has met a text that is no date."""


@dataclasses.dataclass(frozen=True)
class Expression:
    """Holds one node of an expression's tree.

    operation: `column`, `constant`, a sign or a function. values: the name, or the constants of it.
    """

    operation: str
    operands: tuple[Expression, ...] = ()
    values: tuple[Any, ...] = ()
    label: str = dataclasses.field(default="", compare=False)

    def walk(self) -> Iterator[Expression]:
        yield self
        for operand in self.operands:
            yield from operand.walk()

    @property
    def column(self) -> str:
        """The name of its column, if it is nothing but that."""
        return str(self.values[0]) if self.operation == "column" else ""

    @property
    def columns(self) -> list[str]:
        return list(dict.fromkeys(part.column for part in self.walk() if part.column))

    def list_sought(self) -> Iterator[tuple[str, str]]:
        """Yield each column with each value that `==`, `!=` or `%in%` looks for in it."""
        for part in (part for part in self.walk() if part.operation in ("==", "!=", "in")):
            values = part.values or [own.values[0] for own in part.operands if own.operation == "constant"]
            for operand, value in itertools.product(part.operands, values):
                if operand.column and not isinstance(value, bool):
                    yield operand.column, cells.category(value)


def to_tree(text: str) -> tuple[ast.expr, Callable[[ast.AST], str]]:
    """Return the tree of a text, and a function that writes a node. Raises: ValueError."""
    names: list[str] = []

    def translate(token: re.Match[str]) -> str:
        if token["name"] and token[0] not in _CONSTANTS:
            names.append(token[0].strip("`"))
            return f"_{len(names) - 1}_"
        if token["text"]:
            return repr(token[0][1:-1])
        if token["number"]:
            return re.sub(r"^0+(?=\d)", "", token[0])
        return (
            token[0].removeprefix("np.").replace(".", "_")
            if token["word"]
            else (_SPELLINGS | _CONSTANTS).get(token[0], token[0])
        )

    def write(node: ast.AST) -> str:
        return re.sub(
            r"'[^']*'|\b_(\d+)_\b",
            lambda match: names[int(match[1])] if match[1] else match[0],
            ast.unparse(node),
        )

    try:
        return ast.parse(" ".join(map(translate, TOKEN.finditer(text))), mode="eval").body, write
    except (SyntaxError, RecursionError, MemoryError):
        hint = ", and `==` compares" if re.search(r"[^=!<>]=[^=]", text) else ""
        raise ValueError(f"{text.strip()[:80]} is no expression{hint}") from None


def parse(text: str) -> Expression:
    """Read an expression, or raise ValueError."""
    return dataclasses.replace(from_tree(*to_tree(text)), label=" ".join(text.split()))


def from_tree(root: ast.expr, write: Callable[[ast.AST], str]) -> Expression:
    """Convert a tree of `to_tree`, or raise ValueError if it has another operation or no column."""

    def convert(node: ast.expr) -> Expression:
        def make(operation: str, *operands: ast.expr, values: tuple[Any, ...] = ()) -> Expression:
            return Expression(operation, tuple(map(convert, operands)), values, write(node))

        if (value := to_constant(node)) is not None:
            return make("constant", values=(value,))
        match node:
            case ast.Name():
                return make("column", values=(notation.key(write(node)),))
            case ast.UnaryOp(op=ast.USub(), operand=operand):
                return make("-", ast.Constant(0), operand)
            case ast.UnaryOp(op=ast.Not(), operand=operand):
                return make("!", operand)
            case ast.BinOp(op=ast.Pow(), right=power) if to_constant(power) not in range(
                2, MAXIMUM_POWER + 1
            ):
                raise ValueError(f"{write(node)} needs a whole power from 2 to {MAXIMUM_POWER}")
            case ast.BinOp(left=left, op=sign, right=right) if type(sign) in _SIGNS:
                return make(_SIGNS[type(sign)], left, right)
            case ast.BoolOp(op=sign, values=operands):
                return make(_SIGNS[type(sign)], *operands)
            case ast.Compare(left=left, ops=[ast.In()], comparators=[listed]):
                return make("in", left, values=_list_constants(listed, write))
            case ast.Compare(left=left, ops=[sign], comparators=[right]) if type(sign) in _SIGNS:
                return make(_SIGNS[type(sign)], left, right)
            case ast.Call(func=ast.Name("I" | "as_numeric"), args=[only], keywords=[]):
                return dataclasses.replace(convert(only), label=write(node))
            case ast.Call(func=ast.Name(name), args=[only], keywords=[]) if name in (
                *_FUNCTIONS,
                "is_na",
                "first",
            ):
                return make(name, only)
            case ast.Call(func=ast.Name("ifelse"), args=[condition, then, otherwise], keywords=[]):
                return make("ifelse", condition, then, otherwise)
            case ast.Call(func=ast.Name("cut"), args=[values, *listed], keywords=options):
                return make("cut", values, values=_read_breaks(listed, options, write))
        raise ValueError(f"{write(node)} is not allowed, {_ALLOWED} {', '.join(_FUNCTIONS)}")

    try:
        expression = convert(root)
    except RecursionError:
        raise ValueError("an expression is nested too deeply") from None
    if not expression.columns:
        raise ValueError(f"{write(root)} has no column")
    for part in expression.walk():
        if part.operation in _ARITHMETIC and any(map(is_category, part.operands)):
            raise ValueError(f"{part.label} computes with a category")
    return expression


def is_category(expression: Expression) -> bool:
    """Whether the result has categories, whatever the columns have."""
    return expression.operation not in (*_ARITHMETIC, "column", "constant", "first")


def to_constant(node: ast.expr) -> float | str | bool | None:
    match node:
        case ast.Constant(value=bool() | str() as value):
            return value
        case ast.Constant(value=int() | float() as number):
            return str(number) if notation.is_long_code(str(number)) else float(number)
        case ast.UnaryOp(op=ast.USub(), operand=ast.Constant(value=int() | float() as number)):
            return -float(number)
    return None


def evaluate(expression: Expression, table: reading.Table, on_part: Callable[[Column], None]) -> Column:
    """Return a value for each row. A gap gives a gap, and an undefined number is infinite.

    on_part: receives each product, quotient, power and function. A sum could hide that one person decides it.
    Raises: NoNumbers.
    """
    operation, values = expression.operation, expression.values
    if operation == "column":
        return table[expression.column]
    if operation == "constant":
        cell = (NO, YES)[values[0]] if isinstance(values[0], bool) else values[0]
        return Column.of([cell])[np.zeros(len(table), np.intp)]
    operands = [evaluate(operand, table, on_part) for operand in expression.operands]
    if operation in _ARITHMETIC:
        column = _compute(operation, [to_numbers(operand) for operand in operands])
        if operation not in "+-":
            on_part(column)
        return column
    if operation == "first":
        return _take_first(operands[0], table)
    if operation == "cut":
        return _cut(to_numbers(operands[0]), *values)
    if operation == "ifelse":
        flags, then, otherwise = to_flags(operands[0]), *map(_to_texts, operands[1:])
        both = Column.joined([then, otherwise])[np.arange(len(table)) + len(table) * (flags == 0)]
        return both.with_value(np.isnan(flags), None)
    return _from_codes(_judge(expression, operands), [NO, YES])


def to_numbers(column: Column) -> Floats:
    """Return a column's numbers; a date counts in days. Raises: NoNumbers."""
    if not column.text_counts:
        return column.numbers
    days: Floats = column.by_text(schema.day, np.nan)
    if (np.isnan(days) & ~column.is_gap).any():
        raise NoNumbers
    return days


def to_flags(column: Column) -> Floats:
    """Return 1 for yes, 0 for no, and NaN for a gap. Raises: NoNumbers."""
    places = column.indices_in(["0", "1", NO, YES, "false", "true"])
    if ((places < 0) & ~column.is_gap).any():
        raise NoNumbers
    return np.where(places < 0, np.nan, places % 2)


def _compute(operation: str, operands: list[Floats]) -> Column:
    with np.errstate(all="ignore"):
        numbers = _ARITHMETIC[operation](*operands)
    is_undefined = ~np.isfinite(operands).all(axis=0) | np.isnan(numbers)
    numbers = np.where(np.isnan(operands).any(axis=0), np.nan, np.where(is_undefined, np.inf, numbers))
    return dataclasses.replace(Column.of_gaps(len(numbers)), numbers=numbers)


def _judge(expression: Expression, operands: list[Column]) -> Floats:
    """Return `to_flags` of a condition. As in R, `no & gap` is no."""
    operation, first = expression.operation, operands[0]
    if operation == "is_na":
        return first.is_gap.astype(np.float64)
    if operation == "in":
        return (first.indices_in(list(map(cells.category, expression.values))) >= 0).astype(np.float64)
    if operation == "!":
        return 1 - to_flags(first)
    if operation in "&|":
        flags, decisive = np.array(list(map(to_flags, operands))), float(operation == "|")
        return np.where((flags == decisive).any(axis=0), decisive, flags.mean(axis=0))
    is_gap = first.is_gap | operands[1].is_gap
    if any(isinstance(value, bool) for operand in expression.operands for value in operand.values[:1]):
        return np.where(is_gap, np.nan, _ORDERS[operation](*map(to_flags, operands)))
    if operation in ("==", "!="):
        places = Column.joined(operands).categories()[1]
        return np.where(is_gap, np.nan, _ORDERS[operation](*np.split(places, 2)))
    return np.where(is_gap, np.nan, _ORDERS[operation](*map(to_numbers, operands)))


def _take_first(column: Column, table: reading.Table) -> Column:
    """Give each row the first value of its person. Rows without a person, and any without persons, keep
    theirs.
    """
    if table.person_keys is None:
        return column
    filled, sources = np.flatnonzero(~column.is_gap), np.arange(len(column))
    keys, starts = np.unique(table.person_keys[filled], return_index=True)
    rows = np.isin(table.person_keys, keys) & (table.person_keys > 0)
    sources[rows] = filled[starts][np.searchsorted(keys, table.person_keys[rows])]
    return column[sources]


def _cut(numbers: Floats, is_right_closed: bool, *breaks: float) -> Column:
    places = np.searchsorted(breaks, numbers, side="left" if is_right_closed else "right") - 1
    form = "({:g},{:g}]" if is_right_closed else "[{:g},{:g})"
    names = [form.format(*pair).replace("inf", "Inf") for pair in itertools.pairwise(breaks)]
    return _from_codes(np.where((places < 0) | (places >= len(names)), np.nan, places), names)


def _from_codes(codes: Floats, texts: list[str]) -> Column:
    places = np.where(np.isnan(codes), cells.NO_TEXT, codes).astype(np.int32)
    return dataclasses.replace(Column.of_gaps(len(codes)), codes=places, texts=texts)


def _to_texts(column: Column) -> Column:
    if np.isnan(column.numbers).all():
        return column
    texts, places = column.categories()
    return _from_codes(np.where(places > 0, places, np.nan), texts)


def _list_constants(node: ast.expr, write: Callable[[ast.AST], str]) -> tuple[Any, ...]:
    is_list = isinstance(node, ast.Call) and write(node.func) == "c" and node.args and not node.keywords
    values = tuple(map(to_constant, node.args)) if isinstance(node, ast.Call) and is_list else (None,)
    if None in values:
        raise ValueError(f"{write(node)} is no list such as c(1, 2)")
    return values


def _read_breaks(
    listed: list[ast.expr], options: list[ast.keyword], write: Callable[[ast.AST], str]
) -> tuple[Any, ...]:
    """Return whether the intervals are closed on the right, and their bounds."""
    named = {option.arg: option.value for option in options}
    listed = [*listed, *filter(None, [named.pop("breaks", None)])]
    is_right_closed = to_constant(named.pop("right", ast.Constant(True)))
    if named:
        raise ValueError("cut has only the options breaks and right, and ifelse gives other labels")
    breaks = _list_constants(listed[0], write) if len(listed) == 1 else ()
    are_numbers = len(breaks) > 2 and all(isinstance(own, float) and not math.isnan(own) for own in breaks)
    if not are_numbers or any(low >= high for low, high in itertools.pairwise(breaks)):
        raise ValueError("cut needs ascending bounds, as in cut(age, c(0, 50, 70, Inf), right = FALSE)")
    return bool(is_right_closed), *breaks
