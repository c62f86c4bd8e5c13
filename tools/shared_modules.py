"""A contract for import-linter: each module of a package is used by all of some other packages.

A module also counts as used if it is reached through the package's other modules. The exceptions are not
checked, and whatever they import counts as used by all. `pyproject.toml` has the settings.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import cast

from grimp import ImportGraph
from importlinter import Contract, ContractCheck, fields, output


class SharedModules(Contract):
    package = fields.StringField()
    users = fields.ListField(subfield=fields.StringField())
    exceptions = fields.ListField(subfield=fields.StringField())

    def check(self, graph: ImportGraph, verbose: bool) -> ContractCheck:
        modules = _list_modules(graph, [cast(str, self.package)])
        exceptions = _list_modules(graph, cast(list[str], self.exceptions))
        leaves = {module for module in modules - exceptions if not graph.find_children(module)}
        faults = []
        for user in cast(list[str], self.users):
            used = _follow_imports(graph, _list_modules(graph, [user]) | exceptions)
            faults += [f"{user} does not use {module}" for module in sorted(leaves - used)]
        return ContractCheck(kept=not faults, metadata={"faults": faults})

    def render_broken_contract(self, check: ContractCheck) -> None:
        for fault in check.metadata["faults"]:
            output.print_error(f"{fault}; move it to the package that does.")


def _list_modules(graph: ImportGraph, names: Iterable[str]) -> set[str]:
    return {module for name in names for module in (name, *graph.find_descendants(name))}


def _follow_imports(graph: ImportGraph, starts: set[str]) -> set[str]:
    reached, newest = set(starts), starts
    while newest:
        newest = set().union(*map(graph.find_modules_directly_imported_by, newest)) - reached
        reached |= newest
    return reached
