"""Finds code that works on its author's machine, and fails or trains a wrong model on edges."""

from __future__ import annotations

import ast
import re
import shlex
from collections.abc import Iterator, Sequence
from pathlib import Path

from hanse.apps.importer import commands, entry_points
from hanse.apps.importer import sources as project_sources
from hanse.apps.importer.sources import Source, read_literal

_STARTS_FLOWER = re.compile(rb"ClientApp|start_(numpy_)?client|start_simulation")


def find_questions(used: Sequence[Source]) -> Iterator[str]:
    """Yield a sentence for each call of `input`. Nobody sits at the hub or at an edge to answer it."""
    for source in used:
        for call in source.find_calls("input"):
            yield (
                f"{source.path}:{call.lineno} calls input(), and nobody can answer in a training; write "
                'os.environ["ANSWER"] in its place, and put ANSWER=VALUE or ANSWER={partition-id} before '
                "the script in [tool.hanse.scripts]"
            )


def find_unseeded_generators(used: Sequence[Source]) -> Iterator[str]:
    """Yield a sentence for each generator that draws other numbers in each copy of a simulation's script."""
    for source in used:
        for call in source.find_calls(r"numpy\.random\.(default_rng|RandomState)|random\.(System)?Random"):
            if not call.args and not call.keywords:
                yield (
                    f"{source.path}:{call.lineno} calls {ast.unparse(call)} without a seed, so the hub and "
                    "each edge draw other numbers; if it splits the data, use a generator with a seed, or "
                    "clients train on the server's test rows"
                )


def find_fixed_numbers(used: Sequence[Source]) -> Iterator[str]:
    """Yield a sentence for each line like `client_id = 0`, which the author changes before each start."""
    for source in used:
        assigned = [node for node in source.nodes if isinstance(node, ast.Assign)]
        targets = [ast.unparse(node.targets[0]) for node in assigned]
        for node, target in zip(assigned, targets, strict=True):
            is_a_number = commands.NUMBER_OF_A_PARTY.fullmatch(target.lower().replace("_", "-"))
            is_never_changed = targets.count(target) == 1
            if is_a_number and is_never_changed and isinstance(read_literal(node.value), int):
                yield (
                    f"all edges run with {ast.unparse(node)} ({source.path}:{node.lineno}); write "
                    'int(os.environ["SITE"]) for that number, and put SITE={partition-id} before the '
                    "client's script in [tool.hanse.scripts]"
                )


def find_simulations_at_import(used: Sequence[Source]) -> Iterator[str]:
    """Yield a sentence for each call that would start Ray when Hanse imports a component."""
    for source, line in entry_points.find_simulations_at_import(used):
        yield (
            f"{source.path}:{line} calls run_simulation when it is imported; move that call below "
            '`if __name__ == "__main__":`'
        )


def describe_notebooks(project: Path) -> str:
    """Return the next step for a project whose Flower code is in notebooks; empty if it has none."""
    notebooks = (path for path in project_sources.walk(project) if path.suffix == ".ipynb")
    with_flower = [shlex.quote(str(path)) for path in notebooks if _STARTS_FLOWER.search(path.read_bytes())]
    if not with_flower:
        return ""
    return (
        "its Flower code is in a notebook, and Hanse runs Python files; write one with "
        f"`jupyter nbconvert --to python {with_flower[0]}`, remove its lines with get_ipython(), and run "
        "this command again"
    )
