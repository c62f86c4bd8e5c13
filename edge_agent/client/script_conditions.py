"""Finds the lines of a script that decide an `if`, and tells a guard from a cleanup.

On a first start, `if exists(path): remove(path)` does the same as `if not exists(path): create(path)`, so
only the source shows what the next start will do.
"""

from __future__ import annotations

import ast
import functools
import pathlib
from collections.abc import Iterable, Iterator
from typing import Final

_REMOVING_CALLS: Final = ("remove", "unlink", "rmtree", "rename", "move")


@functools.cache
def find(source: str) -> dict[int, bool]:
    """Return the lines of a file's conditions, each with whether it reads `if exists(path): remove(path)`.

    They include an assignment to a variable that a condition tests, unless that `if` removes anything.
    """
    nodes = parse(source)
    conditions: dict[int, bool] = {}
    tested: set[str] = set()
    for node in nodes:
        if isinstance(node, ast.If):
            mentions = list_mentions(node.test)
            removed = set(_find_removed_paths((*node.body, *node.orelse)))
            # A second question about the file, such as whether it is empty, makes its removal an exception.
            removes = any(mentions.count(path) == 1 for path in removed)
            conditions |= dict.fromkeys(list_lines(node.test), removes)
            tested.update(() if removed else mentions)
    for node in nodes:
        if isinstance(node, ast.Assign) and ast.unparse(node.targets[0]) in tested:
            conditions = dict.fromkeys(list_lines(node.value), False) | conditions
    return conditions


def parse(source: str) -> list[ast.AST]:
    try:
        return list(ast.walk(ast.parse(pathlib.Path(source).read_bytes())))
    except (OSError, SyntaxError):
        return []


def list_mentions(test: ast.expr) -> list[str]:
    return [ast.unparse(part) for part in ast.walk(test) if isinstance(part, ast.expr)]


def list_lines(node: ast.AST) -> range:
    """A `case` has no position of its own, and counts as empty."""
    return range(getattr(node, "lineno", 1), getattr(node, "end_lineno", 0) + 1)


def _find_removed_paths(nodes: Iterable[ast.AST]) -> Iterator[str]:
    """Yield what calls such as `path.unlink()` remove, unless that takes an error or another condition."""
    for node in nodes:
        if isinstance(node, ast.Call):
            owner, _, function = ast.unparse(node.func).rpartition(".")
            if function in _REMOVING_CALLS:
                yield from map(ast.unparse, node.args[:1]) if owner in ("", "os", "shutil") else (owner,)
        if not isinstance(node, ast.If | ast.ExceptHandler):
            yield from _find_removed_paths(ast.iter_child_nodes(node))
