"""Tests are grouped by subject, and share code only through modules that are not tests."""

import ast
from pathlib import Path

import pytest

TESTS = Path(__file__).parents[1]


def find_imported_tests(source: str) -> list[str]:
    names = []
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            names += [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            names += [f"{node.module}.{alias.name}" for alias in node.names]
    return [name for name in names if name.startswith("tests.") and ".test_" in name]


@pytest.mark.parametrize(
    ("source", "count"),
    [
        ("import tests.unit.test_a", 1),
        ("from tests.unit import builders, test_a", 1),
        ("def f():\n    from tests.unit.test_a import build", 1),
        ("from aiohttp import test_utils", 0),
    ],
)
def test_each_form_of_import_is_found(source: str, count: int) -> None:
    assert len(find_imported_tests(source)) == count


def test_no_file_imports_a_test_file() -> None:
    sources = {path: path.read_text() for path in TESTS.rglob("*.py")}
    suspects = {
        path: text
        for path, text in sources.items()
        if " test_" in text.replace("def test_", "") or ".test_" in text
    }
    found = {str(path): names for path, text in suspects.items() if (names := find_imported_tests(text))}
    assert not found, "move what two test files need into a module beside them, or into tests/fakes"


@pytest.mark.parametrize("directory", ["loopback", "process"])
def test_each_test_is_in_the_folder_of_a_subject(directory: str) -> None:
    assert [path.name for path in (TESTS / directory).glob("test_*.py")] == []
