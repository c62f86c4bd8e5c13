"""Finds the lines of a script that run or not depending on what another line has found out."""

from __future__ import annotations

import ast
import collections
import dataclasses
import functools
from collections.abc import Iterator, Mapping, Sequence

from edge_agent.client import script_conditions


@dataclasses.dataclass(frozen=True)
class _Branch:
    """Some lines, and the code whose result or exception decides whether they run."""

    lines: range
    deciders: Sequence[ast.AST]


@functools.cache
def find(source: str) -> dict[int, set[range]]:
    """Return the lines of each branch in a file, by the lines that decide it, also through variables."""
    nodes = script_conditions.parse(source)
    branches = [
        branch
        for block in nodes
        for node in ast.iter_child_nodes(block)
        for branch in _list_branches(node, script_conditions.list_lines(block).stop)
    ]
    origins = _find_origins(nodes, branches)
    by_line: dict[int, set[range]] = collections.defaultdict(set)
    for branch in branches:
        for decider in _trace(branch.deciders, origins):
            for line in script_conditions.list_lines(decider):
                by_line[line].add(branch.lines)
    return dict(by_line)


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


def _find_origins(nodes: Sequence[ast.AST], branches: Sequence[_Branch]) -> dict[str, list[ast.AST]]:
    """Return the code that decides each variable: its value, or for a flag the branches that set it."""
    origins: dict[str, list[ast.AST]] = collections.defaultdict(list)
    for node in nodes:
        if not isinstance(node, ast.Assign | ast.AnnAssign) or node.value is None:
            continue
        deciders: list[ast.AST] = [node.value]
        if isinstance(node.value, ast.Constant):
            deciders = [
                code for branch in branches if node.lineno in branch.lines for code in branch.deciders
            ]
        for name in _list_variables(node, ast.Store):
            origins[name] += deciders
    return origins


def _trace(deciders: Sequence[ast.AST], origins: Mapping[str, Sequence[ast.AST]]) -> set[ast.AST]:
    """Return this code, and all code on which the variables of its expressions depend."""
    found, waiting = set(deciders), list(deciders)
    while waiting:
        if isinstance(code := waiting.pop(), ast.expr):
            new = {origin for name in _list_variables(code, ast.Load) for origin in origins.get(name, ())}
            waiting += new - found
            found |= new
    return found


@functools.lru_cache(maxsize=4096)
def _list_variables(code: ast.AST, use: type[ast.expr_context]) -> list[str]:
    return [
        ast.unparse(part)
        for part in ast.walk(code)
        if isinstance(part, ast.Name | ast.Attribute | ast.Subscript) and isinstance(part.ctx, use)
    ]
