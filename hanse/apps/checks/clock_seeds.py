"""Warns of a seed from the clock with which a ServerApp cannot resume exactly after a crash.

The aggregator records the seeds of the global generators (`coordinator.aggregator.resume.recorded_seeds`),
but it cannot see those of a generator that the app creates, nor change the variable that holds a seed.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator, Sequence

from hanse.apps.importer.sources import Source

_UNRECORDED = (
    r"numpy\.random\.(default_rng|RandomState|SeedSequence|PCG64|MT19937|Philox)|random\.Random"
    r"|jax\.random\.(PRNGKey|key)|tensorflow\.random\.set_seed|.*keras\.utils\.set_random_seed"
)
_RECORDED = r"(numpy\.)?random\.seed|torch\.manual_seed"
_OF_DEVICES = r"torch\.\w+\.manual_seed(_all)?"
_READINGS = r"time\.time(_ns)?|datetime\.datetime\.(now|utcnow|today)|uuid\.uuid[14]"


def find(server_sources: Sequence[Source]) -> Iterator[str]:
    """Yield a sentence for each such seed that is passed directly, or through variables of its file."""
    for source in server_sources:
        calls = source.find_calls(_UNRECORDED) + _find_torch_generators(source)
        recorded = source.find_calls(_RECORDED)
        readings = set(source.find_calls(_READINGS)) if calls or recorded else set()
        variables = _list_derived_variables(source, readings)
        for call in calls:
            if _depends_on(call, readings, variables):
                yield (
                    f"{source.path}:{call.lineno} seeds a generator from the clock, so the ServerApp would "
                    "draw different numbers after a restart and could not resume; take the seed from the run "
                    "config instead"
                )
        seeding = [*calls, *recorded, *source.find_calls(_OF_DEVICES)]
        if use := _find_second_use(source, recorded, seeding, variables):
            yield (
                f"{source.path}:{use.lineno} uses the seed `{ast.unparse(use)}`, which comes from the clock; "
                "after a restart, the generators get the first seed again but this line gets a new one, so "
                "take the seed from the run config instead"
            )


def _find_second_use(
    source: Source, recorded: Sequence[ast.Call], seeding: Sequence[ast.Call], variables: set[str]
) -> ast.expr | None:
    """Return the first place that reads a recorded seed from the clock without seeding anything with it."""
    seeds = {name for call in recorded for name in _list_names(call)} & variables
    steps: list[ast.AST] = list(seeding)
    assignments = [node for node in source.nodes if isinstance(node, ast.Assign)] if seeds else []
    for assignment in sorted(assignments, key=lambda node: -node.lineno):
        if seeds.intersection(map(ast.unparse, assignment.targets)):
            seeds |= _list_names(assignment.value) & variables
            steps.append(assignment.value)
            # In `config["seed"] = seed = ...`, the second target is the second use.
            for target in assignment.targets:
                if isinstance(target, ast.Subscript):
                    return target
    if not seeds:
        return None
    first_uses = {node for step in steps for node in ast.walk(step)}
    uses = [
        node
        for node in source.nodes
        if isinstance(node, ast.Name | ast.Attribute)
        and isinstance(node.ctx, ast.Load)
        and node not in first_uses
        and ast.unparse(node) in seeds
    ]
    return min(uses, key=lambda node: node.lineno, default=None)


def _list_names(expression: ast.AST) -> set[str]:
    return {ast.unparse(node) for node in ast.walk(expression) if isinstance(node, ast.Name | ast.Attribute)}


def _find_torch_generators(source: Source) -> list[ast.Call]:
    """Return the calls of `manual_seed` on a generator, as opposed to torch's own function."""
    calls = (node for node in source.nodes if isinstance(node, ast.Call))
    return [
        call
        for call in calls
        if isinstance(call.func, ast.Attribute)
        and call.func.attr == "manual_seed"
        and not source.resolve(call.func).startswith("torch.")
    ]


def _list_derived_variables(source: Source, readings: set[ast.Call]) -> set[str]:
    variables: set[str] = set()
    assignments = [node for node in source.nodes if isinstance(node, ast.Assign)] if readings else []
    for assignment in sorted(assignments, key=lambda node: node.lineno):
        if _depends_on(assignment.value, readings, variables):
            variables.update(map(ast.unparse, assignment.targets))
    return variables


def _depends_on(expression: ast.expr, readings: set[ast.Call], variables: set[str]) -> bool:
    return any(
        node in readings or (isinstance(node, ast.Name | ast.Attribute) and ast.unparse(node) in variables)
        for node in ast.walk(expression)
    )
