"""Finds the lines of a script that run or not depending on what another line has found out."""

from __future__ import annotations

import ast
import collections
import dataclasses
import functools
from collections.abc import Iterable, Iterator, Sequence

from edge_agent.client import script_conditions


@dataclasses.dataclass(frozen=True)
class _Branch:
    """Some lines, and the code whose result or exception decides whether they run."""

    lines: range
    deciders: Sequence[ast.AST]


class Branches:
    """The branches of one file. An answer is followed through its variables, by their names."""

    def __init__(self, source: str) -> None:
        self._nodes = script_conditions.parse(source)
        self._branches = [
            branch
            for block in self._nodes
            for node in ast.iter_child_nodes(block)
            for branch in _list_branches(node, script_conditions.list_lines(block).stop)
        ]
        self._origins: dict[str, list[ast.AST]] = collections.defaultdict(list)
        """For each variable, the code that decides it: its value, or the branches that set a constant."""
        self._flags: set[str] = set()
        for node in self._nodes:
            if isinstance(node, ast.Assign | ast.AnnAssign) and node.value is not None:
                names, deciders = _list_variables(node, ast.Store), self._find_deciders(node.value)
                self._flags.update(names if _is_flag(node.value) else ())
                for name in names:
                    self._origins[name] += deciders
        self.by_deciding_line: dict[int, set[range]] = {}
        for branch in self._branches:
            for line in _collect_lines(self._trace(branch.deciders)):
                self.by_deciding_line.setdefault(line, set()).add(branch.lines)
        self.trace_arguments = functools.cache(self._trace_arguments)

    @functools.cached_property
    def lines_behind_returned_flags(self) -> set[int]:
        """The lines that decide whether a function returns true or false, also within a tuple."""
        values = [node.value for node in self._nodes if isinstance(node, ast.Return) and node.value]
        parts = [
            part for value in values for part in (value.elts if isinstance(value, ast.Tuple) else [value])
        ]
        flags = [part for part in parts if _is_flag(part) or ast.unparse(part) in self._flags]
        return _collect_lines(self._trace([code for flag in flags for code in self._find_deciders(flag)]))

    @functools.cached_property
    def lines_decided_by_parameters(self) -> set[int]:
        parameters = {node.arg for node in self._nodes if isinstance(node, ast.arg)} - {"self"}
        return {
            line
            for branch in self._branches
            for code in self._trace(branch.deciders)
            if isinstance(code, ast.expr) and parameters.intersection(_list_variables(code, ast.Load))
            for line in branch.lines
        }

    def _trace_arguments(self, line: int) -> set[int]:
        """Return the lines that decide the flags which the calls in this line pass on."""
        calls = (node for node in self._nodes if isinstance(node, ast.Call) and node.lineno == line)
        values = (value for call in calls for value in (*call.args, *(word.value for word in call.keywords)))
        flags = [value for value in values if _is_flag(value) or ast.unparse(value) in self._flags]
        return _collect_lines(self._trace([flag for flag in flags if not isinstance(flag, ast.Constant)]))

    def _find_deciders(self, value: ast.expr) -> list[ast.AST]:
        if not isinstance(value, ast.Constant):
            return [value]
        return [code for branch in self._branches if value.lineno in branch.lines for code in branch.deciders]

    def _trace(self, deciders: Sequence[ast.AST]) -> set[ast.AST]:
        """Return this code, and all code on which the variables of its expressions depend."""
        found, waiting = set(deciders), list(deciders)
        while waiting:
            if isinstance(code := waiting.pop(), ast.expr):
                names = _list_variables(code, ast.Load)
                new = {origin for name in names for origin in self._origins.get(name, ())}
                waiting += new - found
                found |= new
        return found


@functools.cache
def find(source: str) -> Branches:
    return Branches(source)


def _list_branches(node: ast.AST, end_of_block: int) -> Iterator[_Branch]:
    """A statement that can leave its block early also decides the rest of that block."""

    def span(first: ast.AST, last: ast.AST, statements: Sequence[ast.stmt] = ()) -> range:
        is_leaving = any(isinstance(statement, ast.Return | ast.Continue) for statement in statements)
        end = end_of_block if is_leaving else script_conditions.list_lines(last).stop
        return range(script_conditions.list_lines(first).start, end)

    match node:
        case ast.If() if "__name__" not in script_conditions.list_mentions(node.test):
            yield _Branch(span(node.body[0], node, node.body), [node.test])
        case ast.IfExp():
            yield _Branch(span(node, node), [node.test])
        case ast.BoolOp():
            yield _Branch(span(node.values[1], node), node.values[:-1])
        case ast.Try() if node.handlers:
            yield _Branch(span(node.handlers[0], node.handlers[-1], node.orelse or node.body), node.body)
            for handler in filter(_expects_existing_path, node.handlers):  # it begins with `mkdir`
                yield _Branch(span(node, (node.orelse or node.body)[-1], handler.body), node.body[:1])


def _expects_existing_path(handler: ast.ExceptHandler) -> bool:
    return handler.type is not None and "FileExistsError" in script_conditions.list_mentions(handler.type)


def _is_flag(value: ast.expr) -> bool:
    """Whether this looks like true or false, rather than like the data that a cache holds."""
    match value:
        case ast.Constant(bool()) | ast.UnaryOp(ast.Not()) | ast.Compare():
            return True
        case ast.Call():
            return (
                ast.unparse(value.func).rpartition(".")[2].startswith(("exists", "is", "has", "any", "all"))
            )
        case ast.BoolOp():
            return any(map(_is_flag, value.values))
    return False


def _collect_lines(nodes: Iterable[ast.AST]) -> set[int]:
    return {line for node in nodes for line in script_conditions.list_lines(node)}


@functools.lru_cache(maxsize=4096)
def _list_variables(code: ast.AST, use: type[ast.expr_context]) -> list[str]:
    return [
        ast.unparse(part)
        for part in ast.walk(code)
        if isinstance(part, ast.Name | ast.Attribute | ast.Subscript) and isinstance(part.ctx, use)
    ]
