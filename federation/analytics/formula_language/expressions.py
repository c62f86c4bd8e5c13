"""Reads and computes a study's expressions in R's spelling, such as `age >= 18 & stage %in% c(1, 2)`. Pure.

They come from the hub. Python's parser only builds the tree, and `compute` knows nothing but the operations
below, so an expression cannot run code. `values` has the types, and R's rules for each operation.
"""

from __future__ import annotations

import ast
import dataclasses
import itertools
import re
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

import numpy as np

from federation.analytics import reading
from federation.analytics.formula_language import values
from federation.analytics.formula_language.values import Constant, Values
from federation.analytics.formula_language.values import NoNumbers as NoNumbers
from federation.analytics.reader import cells, notation
from federation.analytics.reader.cells import Column

MAXIMUM_POWER: Final = 4
TOKEN: Final = re.compile(
    r"""(?P<text>"[^"]*"|'[^']*')|(?P<number>(?:\d+\.?\d*|\.\d+)(?:[eE][-+]?\d+)?(?![\w.]))"""
    r"""|(?P<word>[\w.]+(?=\s*(?:\(|=(?!=))))|(?P<name>`[^`]+`|[\w.]+)|%in%|&&|\|\||[!<>=]=|\*\*|\S"""
)

_SPELLINGS: Final = {
    "^": "**",
    "&": "and",
    "&&": "and",
    "|": "or",
    "||": "or",
    "!": "not",
    "%in%": "@",  # see `_RulesOfR`
    "@": "?",  # no syntax in R, and none in Python
    "Inf": "1e999",
    "TRUE": "True",
    "FALSE": "False",
}
_IN_R: Final = {"1e309": "Inf"}
"""`ast.unparse` writes infinity as a number that overflows."""
_MISSING: Final = "NA"
_SHORT_TRUTHS: Final = {"T": True, "F": False}
_SIGNS: Final[Mapping[type, str]] = {
    ast.Add: "+",
    ast.Sub: "-",
    ast.Mult: "*",
    ast.Div: "/",
    ast.Pow: "**",
    ast.And: "&",
    ast.Or: "|",
    ast.Lt: "<",
    ast.LtE: "<=",
    ast.Gt: ">",
    ast.GtE: ">=",
    ast.Eq: "==",
    ast.NotEq: "!=",
}
_FUNCTIONS: Final = ("log", "log2", "log10", "sqrt", "abs")
_CONDITIONS: Final = (*values.ORDERS, "==", "!=", "in", "&", "|", "!", "is_na")
_ALLOWED: Final = "only columns, + - * / ^, comparisons, & | !, %in%, is.na, cut, ifelse, first, I and"

Writer = Callable[[ast.AST], str]
"""Returns the text of a node, with the names of its columns."""


@dataclasses.dataclass(frozen=True)
class Expression:
    """Holds one node of an expression's tree.

    operation: `column`, `constant`, a sign or a function.
    values: the name of a column; a constant; those of `in`; or for `cut` its option `right` and its bounds.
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

    def list_comparisons(self) -> Iterator[tuple[str, Constant]]:
        """Yield each column with each constant that `==`, `!=` or `%in%` looks for in it."""
        for part in self.walk():
            if part.operation not in ("==", "!=", "in"):
                continue
            constants = part.values or [
                side.values[0] for side in part.operands if side.operation == "constant"
            ]
            for operand, constant in itertools.product(part.operands, constants):
                if operand.column and constant is not None:
                    yield operand.column, constant


def spell_constant(constant: Constant) -> str:
    """Return a constant as a level of a column is written."""
    return str(constant).upper() if isinstance(constant, bool) else cells.category(constant)


# ---- reading ----


def parse(text: str) -> Expression:
    """Read an expression, or raise ValueError."""
    return dataclasses.replace(from_tree(*to_tree(text)), label=" ".join(text.split()))


def to_tree(text: str) -> tuple[ast.expr, Writer]:
    """Return Python's tree of a text, or raise ValueError. A column's name becomes `_0_`, `_1_` and so on."""
    names: list[str] = []

    def translate(token: re.Match[str]) -> str:
        if token["text"]:
            return repr(token[0][1:-1])
        if token["number"]:
            return re.sub(r"^0+(?=\d)", "", token[0])
        if token["word"]:
            return token[0].removeprefix("np.").replace(".", "_")
        if token["name"] and token[0] not in (*_SPELLINGS, _MISSING, *_SHORT_TRUTHS):
            names.append(token[0].strip("`"))
            return f"_{len(names) - 1}_"
        return _SPELLINGS.get(token[0], token[0])

    def write(node: ast.AST) -> str:
        return re.sub(
            r"""'[^']*'|"[^"]*"|\b_(\d+)_\b|\b1e309\b""",
            lambda match: names[int(match[1])] if match[1] else _IN_R.get(match[0], match[0]),
            ast.unparse(node),
        )

    try:
        tree = ast.parse(" ".join(map(translate, TOKEN.finditer(text))), mode="eval")
        return _RulesOfR().visit(tree.body), write
    except (SyntaxError, RecursionError, MemoryError):
        hint = ", and `==` compares" if re.search(r"[^=!<>]=[^=]", text) else ""
        raise ValueError(f"{text.strip()[:80]} is not an expression{hint}") from None


class _RulesOfR(ast.NodeTransformer):
    """Changes a tree where R reads the same text in another way than Python.

    `%in%` binds tighter than `*`. Python has no such operator, so it is parsed as `@`, and moved here.

    T and F are truths where a constant is usual: in `x == T`, in a list, as an option, and as both branches
    of `ifelse`. Elsewhere they are columns, as in `Surv(T, E)`.
    """

    def visit_BinOp(self, node: ast.BinOp) -> ast.expr:
        left = node.left
        has_parentheses = left.col_offset > node.col_offset
        is_product = isinstance(left, ast.BinOp) and isinstance(left.op, ast.Mult | ast.Div)
        self.generic_visit(node)
        if not isinstance(node.op, ast.MatMult):
            return node
        if is_product and not has_parentheses and isinstance(node.left, ast.BinOp):
            node.left.right = ast.Compare(node.left.right, [ast.In()], [node.right])
            return node.left
        return ast.Compare(node.left, [ast.In()], [node.right])

    def visit_Compare(self, node: ast.Compare) -> ast.expr:
        self.generic_visit(node)
        if isinstance(node.ops[0], ast.Eq | ast.NotEq):
            node.comparators = [_to_truth(side) for side in node.comparators]
        return node

    def visit_Call(self, node: ast.Call) -> ast.expr:
        self.generic_visit(node)
        for option in node.keywords:
            option.value = _to_truth(option.value)
        match node:
            case ast.Call(func=ast.Name("c")):
                node.args = [_to_truth(argument) for argument in node.args]
            case ast.Call(
                func=ast.Name("ifelse"), args=[condition, ast.Name("T" | "F"), ast.Name("T" | "F")]
            ):
                node.args = [condition, *map(_to_truth, node.args[1:])]
        return node


def _to_truth(node: ast.expr) -> ast.expr:
    if isinstance(node, ast.Name) and node.id in _SHORT_TRUTHS:
        return ast.Constant(_SHORT_TRUTHS[node.id])
    return node


def from_tree(root: ast.expr, write: Writer) -> Expression:
    """Convert a tree of `to_tree`, or raise ValueError if it has another operation or no column."""
    try:
        expression = _convert(root, write)
    except RecursionError:
        raise ValueError("an expression is nested too deeply") from None
    if not expression.columns:
        raise ValueError(f"{write(root)} has no column")
    for part in expression.walk():
        if part.operation in values.ARITHMETIC and any(side.operation == "cut" for side in part.operands):
            raise ValueError(f"{part.label} computes with a category")
    return expression


def _convert(node: ast.expr, write: Writer) -> Expression:
    def make(operation: str, *operands: ast.expr, constants: tuple[Any, ...] = ()) -> Expression:
        converted = tuple(_convert(operand, write) for operand in operands)
        return Expression(operation, converted, constants, write(node))

    if _is_constant(node):
        return make("constant", constants=(to_constant(node),))
    match node:
        case ast.Name():
            return make("column", constants=(notation.key(write(node)),))
        case ast.UnaryOp(op=ast.USub(), operand=operand):
            return make("negative", operand)
        case ast.UnaryOp(op=ast.Not(), operand=operand):
            return make("!", operand)
        case ast.BinOp(op=ast.Pow(), right=power) if to_constant(power) not in range(2, MAXIMUM_POWER + 1):
            raise ValueError(f"{write(node)} needs a whole power from 2 to {MAXIMUM_POWER}")
        case ast.BinOp(left=left, op=sign, right=right) if type(sign) in _SIGNS:
            return make(_SIGNS[type(sign)], left, right)
        case ast.BoolOp(op=sign, values=operands):
            return make(_SIGNS[type(sign)], *operands)
        case ast.Compare(left=left, ops=[ast.In()], comparators=[listed]):
            return make("in", left, constants=_list_constants(listed, write))
        case ast.Compare(left=left, ops=[sign], comparators=[right]) if type(sign) in _SIGNS:
            return make(_SIGNS[type(sign)], left, right)
        case ast.Call(func=ast.Name("I"), args=[only], keywords=[]):
            return dataclasses.replace(_convert(only, write), label=write(node))
        case ast.Call(func=ast.Name(name), args=[only], keywords=[]) if name in _FUNCTIONS:
            return make(name, only)
        case ast.Call(func=ast.Name("is_na" | "first" | "as_numeric" as name), args=[only], keywords=[]):
            return make(name, only)
        case ast.Call(func=ast.Name("ifelse"), args=[condition, then, otherwise], keywords=[]):
            return make("ifelse", condition, then, otherwise)
        case ast.Call(func=ast.Name("cut"), args=[numbers, *listed], keywords=options):
            return make("cut", numbers, constants=_read_breaks(listed, options, write))
    raise ValueError(f"{write(node)} is not allowed, {_ALLOWED} {', '.join(_FUNCTIONS)}")


def to_constant(node: ast.expr) -> Constant:
    """Return the value of a constant; None for NA, and for any other node."""
    match node:
        case ast.Constant(value=bool() | str() as value):
            return value
        case ast.Constant(value=int() | float() as number):
            return str(number) if notation.is_long_code(str(number)) else float(number)
        case ast.UnaryOp(op=ast.USub(), operand=ast.Constant() as operand):
            magnitude = to_constant(operand)
            return None if magnitude is None or isinstance(magnitude, str) else -float(magnitude)
    return None


def _is_constant(node: ast.expr) -> bool:
    return to_constant(node) is not None or (isinstance(node, ast.Name) and node.id == _MISSING)


def _list_constants(node: ast.expr, write: Writer) -> tuple[Constant, ...]:
    match node:
        case ast.Call(func=ast.Name("c"), args=[_, *_] as items, keywords=[]) if all(
            map(_is_constant, items)
        ):
            return tuple(map(to_constant, items))
    raise ValueError(f"{write(node)} is not a list such as c(1, 2)")


def _read_breaks(listed: list[ast.expr], options: list[ast.keyword], write: Writer) -> tuple[Any, ...]:
    """Return whether the intervals are closed on the right, and their bounds."""
    named = {option.arg: option.value for option in options}
    if "breaks" in named:
        listed = [*listed, named.pop("breaks")]
    right = to_constant(named.pop("right", ast.Constant(True)))
    if named:
        raise ValueError("cut has only the options breaks and right, and ifelse gives other labels")
    if right not in (True, False):
        raise ValueError("the option right of cut is TRUE or FALSE")
    breaks = _list_constants(listed[0], write) if len(listed) == 1 else ()
    bounds = [bound for bound in breaks if isinstance(bound, float)]
    is_ascending = all(low < high for low, high in itertools.pairwise(bounds))
    if len(bounds) < len(breaks) or len(bounds) < 3 or not is_ascending:
        raise ValueError("cut needs ascending bounds, as in cut(age, c(0, 50, 70, Inf), right = FALSE)")
    return bool(right), *bounds


def is_category(expression: Expression) -> bool:
    """Whether the result has levels, whatever the columns have."""
    if expression.operation == "constant":
        return isinstance(expression.values[0], str | bool)
    if expression.operation == "ifelse":
        branches = expression.operands[1:]
        has_text = any(
            branch.operation == "constant" and isinstance(branch.values[0], str) for branch in branches
        )
        return has_text or all(map(is_category, branches))
    return expression.operation in (*_CONDITIONS, "cut")


# ---- computing ----


def evaluate(expression: Expression, table: reading.Table, on_part: Callable[[Column], None]) -> Column:
    """Return the column of an expression over the columns of a table. See `compute`."""
    return compute(expression, table, {}, on_part).column


def compute(
    expression: Expression,
    table: reading.Table,
    derived: Mapping[str, Values],
    on_part: Callable[[Column], None],
) -> Values:
    """Return a value for each row, or raise NoNumbers.

    derived: computed columns with their types. They come before those of the table.
    on_part: receives each product, quotient, power and function. A sum could hide that one person decides it.
    """
    operands = [compute(operand, table, derived, on_part) for operand in expression.operands]
    match expression.operation:
        case "column":
            return read_column(table, expression.column, derived)
        case "constant":
            return values.from_constant(expression.values[0], len(table))
        case "first":
            return operands[0][_find_first_rows(operands[0], table)]
        case "as_numeric":
            return values.from_numbers(values.to_numbers(operands[0]))
        case "negative":
            return values.from_numbers(-values.to_numbers(operands[0]))
        case "is_na":
            return values.from_truths(operands[0].is_missing.astype(np.float64))
        case "!":
            return values.from_truths(1 - values.to_truths(operands[0]))
        case "&" | "|" as sign:
            return values.connect(sign, operands)
        case "in":
            return values.find_among(operands[0], expression.values)
        case "ifelse":
            return values.choose(*operands)
        case "cut":
            return values.cut(operands[0], expression.values[1:], is_right_closed=expression.values[0])
        case operation if operation in values.ARITHMETIC:
            result = values.calculate(operation, operands)
            if operation not in ("+", "-"):
                on_part(result.column)
            return result
        case sign:
            return values.compare(sign, *operands)


def read_column(table: reading.Table, name: str, derived: Mapping[str, Values]) -> Values:
    if name in derived:
        return derived[name]
    return values.from_column(table[name], table.codebooks.get(name))


def _find_first_rows(column: Values, table: reading.Table) -> cells.Indices:
    """Return for each row the first row of its person that has a value; itself if there is none."""
    sources = np.arange(len(table))
    if table.person_keys is None:
        return sources
    filled = np.flatnonzero(~column.is_missing)
    keys, starts = np.unique(table.person_keys[filled], return_index=True)
    has_source = np.isin(table.person_keys, keys) & (table.person_keys > 0)  # the key 0 is a missing value
    sources[has_source] = filled[starts][np.searchsorted(keys, table.person_keys[has_source])]
    return sources
