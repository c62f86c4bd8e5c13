"""Compares the size of the gate with the figure that the manual states."""

from pathlib import Path

import grimp

ROOT = Path(__file__).resolve().parents[4]


def count_lines(module: str) -> int:
    path = ROOT / module.replace(".", "/")
    return len((path / "__init__.py" if path.is_dir() else path.with_suffix(".py")).read_text().splitlines())


def test_the_manual_states_how_many_lines_the_gate_imports() -> None:
    graph = grimp.build_graph("edge_agent", "federation", exclude_type_checking_imports=True, cache_dir=None)
    imported, pending = set(), {"edge_agent.gate.__main__"}
    while pending:
        imported.add(module := pending.pop())
        package = module.rpartition(".")[0] or module
        pending |= {package, *graph.find_modules_directly_imported_by(module)} - imported

    lines = round(sum(map(count_lines, imported)), -3)

    assert f"about {lines:,} lines" in (ROOT / "docs/security.md").read_text()
