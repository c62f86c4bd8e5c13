"""Reads the Python files of a project as syntax trees."""

from __future__ import annotations

import ast
import contextlib
import dataclasses
import functools
import os
import re
import warnings
from collections.abc import Iterator, Sequence
from pathlib import Path

_SKIPPED = re.compile(r"\..*|tests?|test_.*|.*_test\.py|build|dist|env|venv|site-packages|hanse-runs")


@dataclasses.dataclass(frozen=True)
class Source:
    """One file. path: within the project."""

    path: str
    tree: ast.Module

    @property
    def module(self) -> str:
        return self.path.removesuffix(".py").replace("/", ".").removesuffix(".__init__")

    @functools.cached_property
    def nodes(self) -> list[ast.AST]:
        return list(ast.walk(self.tree))

    @functools.cached_property
    def imports(self) -> list[tuple[str, str, int]]:
        """Each import as its local name, the full name that this stands for, and its line."""
        imports = []
        for node in self.nodes:
            if isinstance(node, ast.Import):
                imports += [(alias.asname or alias.name, alias.name, node.lineno) for alias in node.names]
            elif isinstance(node, ast.ImportFrom):
                prefix = "." * node.level + (f"{node.module}." if node.module else "")
                imports += [
                    (alias.asname or alias.name, prefix + alias.name, alias.lineno) for alias in node.names
                ]
        return imports

    def resolve(self, node: ast.AST) -> str:
        """Return `flwr.server.start_server` for `fl.server.start_server`; empty if it is no dotted name."""
        if isinstance(node, ast.Name):
            return next((full for local, full, _ in self.imports if local == node.id), node.id)
        if isinstance(node, ast.Attribute) and (parent := self.resolve(node.value)):
            return f"{parent}.{node.attr}"
        return ""

    def find_calls(self, pattern: str) -> list[ast.Call]:
        """Return the calls whose full names match the pattern, in the order of their lines."""
        calls = (node for node in self.nodes if isinstance(node, ast.Call))
        matches = (call for call in calls if re.fullmatch(pattern, self.resolve(call.func)))
        return sorted(matches, key=lambda call: call.lineno)

    @property
    def texts(self) -> list[str]:
        constants = (node.value for node in self.nodes if isinstance(node, ast.Constant))
        return [value for value in constants if isinstance(value, str)]


def walk(directory: Path) -> Iterator[Path]:
    """Yield the project's files, without tests, hidden files and virtual environments."""
    for parent, directories, names in os.walk(directory):
        directories[:] = sorted(
            name
            for name in directories
            if not _SKIPPED.fullmatch(name) and not Path(parent, name, "pyvenv.cfg").exists()
        )
        paths = (Path(parent, name) for name in sorted(names) if not _SKIPPED.fullmatch(name))
        yield from filter(Path.is_file, paths)


def read(directory: Path) -> list[Source]:
    """Return the files that Python can parse. Raises: OSError."""
    sources = []
    for path in (path for path in walk(directory) if path.suffix == ".py"):
        with contextlib.suppress(SyntaxError, ValueError, RecursionError), warnings.catch_warnings():
            warnings.simplefilter("ignore")  # such as those about invalid escapes
            sources.append(Source(path.relative_to(directory).as_posix(), ast.parse(path.read_bytes())))
    return sources


def follow_imports(scripts: Sequence[Source], sources: Sequence[Source]) -> list[Source]:
    """Return the scripts, and those of the project's files that they may import."""
    reached = list(scripts)
    for source in reached:
        names = {part for _, full, _ in source.imports for part in full.split(".")}
        reached += [
            file for file in sources if file.module.rpartition(".")[2] in names and file not in reached
        ]
    return reached


def find_packages(used: Sequence[Source], sources: Sequence[Source]) -> set[str]:
    """Return the top-level modules that the used files import from outside the project."""
    own = {part for source in sources for part in source.module.split(".")}
    return {full.partition(".")[0] for source in used for _, full, _ in source.imports} - own - {""}


def read_literal(node: ast.AST | None) -> object:
    """Return the value of a literal; None for all else."""
    with contextlib.suppress(ValueError, TypeError, RecursionError):
        return None if node is None else ast.literal_eval(node)
    return None


def read_keywords(call: ast.Call) -> dict[str, ast.expr]:
    return {keyword.arg: keyword.value for keyword in call.keywords if keyword.arg}
