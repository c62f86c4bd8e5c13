"""No test replaces a function, method or class of Hanse."""

from __future__ import annotations

import ast
import re
import sys
from pathlib import Path

import pytest

TESTS = Path(__file__).parents[1]
PATCHING = re.compile(r"\b(setattr|delattr|mock)\b")


def replacements(source: str) -> list[str]:
    """Return each statement that could replace code of Hanse.

    A patch may set a constant, whose name has capital letters only, or an attribute of the standard library.
    """
    tree = ast.parse(source)
    origins: dict[str, str] = {}
    statements = []
    for node in ast.walk(tree):
        if isinstance(node, ast.Import | ast.ImportFrom):
            for alias in node.names:
                path = f"{getattr(node, 'module', None) or ''}.{alias.name}".lstrip(".")
                origins[alias.asname or alias.name.partition(".")[0]] = path.partition(".")[0]
                if "mock" in path.split("."):
                    statements.append(ast.unparse(node))
    for node in ast.walk(tree):
        match node:
            case ast.Call(ast.Attribute(attr="setattr" | "delattr"), [ast.Constant(str(path)), *_]):
                origin, name = path.partition(".")[0], path.rpartition(".")[2]
            case ast.Call(ast.Attribute(attr="setattr" | "delattr"), [target, attribute, *_]):
                origin = origins.get(ast.unparse(target).partition(".")[0], "")
                name = attribute.value if isinstance(attribute, ast.Constant) else ""
            case _:
                continue
        if origin not in sys.stdlib_module_names and not str(name).isupper():
            statements.append(ast.unparse(node))
    return statements


def test_no_test_replaces_code_of_hanse() -> None:
    """Cause the condition from outside: see "Rules" in docs/contribute/testing.md."""
    sources = {str(path.relative_to(TESTS)): path.read_text() for path in TESTS.rglob("*.py")}
    assert len(sources) > 100
    assert [
        f"{name}: {statement}"
        for name, source in sources.items()
        if PATCHING.search(source)
        for statement in replacements(source)
    ] == []


@pytest.mark.parametrize(
    ("source", "is_allowed"),
    [
        ("from federation.wire import limits; patch.setattr(limits, 'CHUNK_BYTES', 4)", True),
        ("import os; patch.setattr(os, 'fsync', fail)", True),
        ("from pathlib import Path; patch.setattr(Path, 'replace', fail)", True),
        ("patch.setattr('os.fsync', fail)", True),
        ("from federation.wire.encoding import digests; patch.setattr(digests, 'digest', count)", False),
        ("from edge_agent.gate import app; patch.setattr(app.Gate, name, fail)", False),
        ("patch.setattr(journal, 'commit', fail)", False),
        ("patch.setattr('federation.wire.encoding.digests.digest', count)", False),
        ("from unittest import mock", False),
    ],
)
def test_the_rule_tells_code_from_constants_and_the_system(source: str, is_allowed: bool) -> None:
    assert (not replacements(source)) == is_allowed
