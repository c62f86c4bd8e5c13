"""The text of docs/reference/benchmarks.md: one section for each part, with its own date and machine."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from tests.bench import figures, parts

_HEAD = """<!-- Made by `make bench`; do not edit. -->
# Benchmark results

`make bench` measures these figures ([method](../contribute/benchmarks.md)).
Compare them only within one section."""

_MARKER = re.compile(r"^<!-- part: (\S+) -->$", re.MULTILINE)


def section(part: parts.Part, run: parts.Run) -> str:
    blocks = [f"## {part.title}"]
    if run.targets:
        blocks.append(_table([("target", "limit", "measured", ""), *map(_target_row, run.targets)]))
    blocks += map(_table, run.tables)
    if run.failures:
        blocks.append("\n".join(f"- Failed: {' '.join(failure.split())}" for failure in run.failures))
    facts = ", ".join(f"{name} {value}" for name, value in run.machine.items())
    return "\n\n".join([*blocks, f"`--only {part.name}`: {facts}."])


def updated(page: str, all_parts: Sequence[parts.Part], runs: Mapping[str, parts.Run]) -> str:
    """Return the page with the figures of these runs. A part without new figures keeps its section."""
    pieces = _MARKER.split(page)
    previous = dict(zip(pieces[1::2], pieces[2::2], strict=True))
    blocks = [_HEAD]
    for part in all_parts:
        run = runs.get(part.name, parts.Run())
        text = section(part, run) if run.has_figures else previous.get(part.name, "").strip()
        if text:
            blocks.append(f"<!-- part: {part.name} -->\n{text}")
    return "\n\n".join(blocks) + "\n"


def _target_row(target: figures.Target) -> tuple[str, ...]:
    limit = f"{'at least ' if target.at_least else ''}{figures.number(target.limit)} {target.unit}"
    measured = "" if target.value is None else f"{figures.number(target.value)} {target.unit}"
    return target.text, limit, measured, target.verdict


def _table(rows: Sequence[Sequence[str]]) -> str:
    header, *body = rows
    rule = ["---", *["---:"] * (len(header) - 1)]
    return "\n".join(f"| {' | '.join(row)} |" for row in (header, rule, *body))
