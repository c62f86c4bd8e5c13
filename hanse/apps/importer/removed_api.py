"""Finds code for an API that Flower has removed, and names its replacement. Hanse does not emulate it."""

from __future__ import annotations

import ast
import importlib
import pkgutil
from collections.abc import Iterator, Sequence

from federation.apps import flower_changes
from hanse.apps.importer import entry_points
from hanse.apps.importer.sources import Source, read_keywords

_NAMES = {
    "Weights": "flwr.common.NDArrays",
    "weights_to_parameters": "flwr.common.ndarrays_to_parameters",
    "parameters_to_weights": "flwr.common.parameters_to_ndarrays",
    "ParametersRes": "flwr.common.GetParametersRes",
    "KerasClient": "flwr.client.NumPyClient",
    **{name: f"the number {number}" for name, number in flower_changes.REMOVED_NUMBERS.items()},
}
_KEYWORDS = {
    "eval_fn": "evaluate_fn, which takes (server_round, parameters, config)",
    "fraction_eval": "fraction_evaluate",
    "min_eval_clients": "min_evaluate_clients",
}
_PUBLIC_MODULES = ("common", "client", "server", "server.strategy", "app", "simulation")
_START_FUNCTIONS = f"{entry_points.START_SERVER}|{entry_points.START_CLIENT}|{entry_points.START_SIMULATION}"


def find(sources: Sequence[Source]) -> list[str]:
    """Return a sentence for each place. This imports Flower."""
    if not sources:
        return []
    importlib.import_module("federation.flower")  # it switches Flower's telemetry off
    return [
        f"{source.path}:{line}: Flower has removed {removed}; {advice}"
        for source in sources
        for line, removed, advice in sorted({*_find_names(source), *_find_signatures(source)})
    ]


def _find_names(source: Source) -> Iterator[tuple[int, str, str]]:
    attributes = [node for node in source.nodes if isinstance(node, ast.Attribute)]
    inner = {node.value for node in attributes}
    uses = [(node.lineno, source.resolve(node)) for node in attributes if node not in inner]
    uses += [(entry.line, entry.full_name) for entry in source.imports]
    first_lines: dict[str, int] = {}
    for line, name in sorted(uses):
        first_lines.setdefault(name, line)
    for name, line in first_lines.items():
        if name.startswith("flwr.") and not _exists(name.removesuffix(".*")):
            last = name.rpartition(".")[2]
            moved = (f"flwr.{module}.{last}" for module in _PUBLIC_MODULES)
            replacement = _NAMES.get(last) or next(filter(_exists, moved), None)
            yield line, name, f"use {replacement}" if replacement else "see Flower's changelog"


def _exists(name: str) -> bool:
    try:
        pkgutil.resolve_name(name)
    except (ImportError, AttributeError, ValueError):
        return False
    return True


def _find_signatures(source: Source) -> Iterator[tuple[int, str, str]]:
    for call in source.find_calls(r"flwr\..*|.*(Strategy|Fed)\w*"):
        for keyword, value in read_keywords(call).items():
            if keyword in _KEYWORDS:
                yield value.lineno, keyword, f"use {_KEYWORDS[keyword]}"
    for call in source.find_calls(_START_FUNCTIONS):
        keywords = read_keywords(call)
        if call.args:
            yield call.lineno, "the address as first argument", "write server_address=..."
        if isinstance(rounds := keywords.get("num_rounds", keywords.get("config")), ast.Dict | ast.Constant):
            removed = "a dictionary as config" if isinstance(rounds, ast.Dict) else "num_rounds"
            yield rounds.lineno, removed, "use config=flwr.server.ServerConfig(num_rounds=...)"
    for node in source.nodes:
        if isinstance(node, ast.ClassDef) and any(
            "NumPyClient" in source.resolve(base) for base in node.bases
        ):
            for method in node.body:
                match method:
                    case ast.FunctionDef(name="get_parameters", args=ast.arguments(args=[_], kwarg=None)):
                        yield method.lineno, "get_parameters(self)", "use get_parameters(self, config)"
