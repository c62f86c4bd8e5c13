"""The texts of the benchmark: its output with the targets, and docs/reference/benchmarks.md without them."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Mapping, Sequence

from tests.bench import figures, methods, parts

_HEAD = """<!-- Made by `make bench`; do not edit. -->
# Benchmark results

The first five results help you to choose and size a system:

- [A ResNet-18 at two sites](#a-resnet-18-at-two-sites) compares a round with Flower and NVFLARE.
- [Slow links](#slow-links) shows what latency and little bandwidth cost.
- [Many agents on one hub](#many-agents-on-one-hub) shows what a coordinator needs for many edges.
- [Peak memory](#peak-memory) shows what an aggregator and a client need for a model.
- [An idle edge](#an-idle-edge) shows what a site pays while nothing trains.

A lower bound is what any system needs for the same work. Compare figures only within one section, because
the cores were shared and their speed varies twofold. The last line of each section describes the machine.
[`make bench`](../contribute/testing.md#running-benchmarks) measures the figures on your own machine."""

_MARKER = re.compile(r"^<!-- part: (\S+) -->$", re.MULTILINE)


def output(part: parts.Part, run: parts.Run) -> str:
    """Return what the benchmark prints for a part."""
    blocks = [f"## {part.title}"]
    if run.is_disturbed:
        blocks.append("The machine had other work, so these figures do not replace those in the manual.")
    if run.targets:
        blocks.append(_table([("target", "limit", "measured", ""), *map(_target_row, run.targets)]))
    return "\n\n".join([*blocks, *map(_table, run.tables), *_conditions(part, run)])


def section(part: parts.Part, run: parts.Run) -> str:
    """Return a part's section of the page: its method, and what was measured."""
    method = textwrap.dedent(methods.BY_PART[part.name]).strip()
    blocks = [f"## {part.title}", method, *map(_table, run.tables)]
    rows = [_target_row(target) for target in run.targets if not (target.is_single or target.is_in_table)]
    if results := [(text, value) for text, _, value, _ in rows if value]:
        blocks.append(_table([("", "measured"), *results]))
    return "\n\n".join([*blocks, *_conditions(part, run)])


def updated(page: str, all_parts: Sequence[parts.Part], runs: Mapping[str, parts.Run]) -> str:
    """Return the page with the figures of these runs. A part without new figures keeps its section."""
    pieces = _MARKER.split(page)
    previous = dict(zip(pieces[1::2], pieces[2::2], strict=True))
    blocks = [_HEAD]
    for part in all_parts:
        run = runs.get(part.name, parts.Run())
        is_new = run.has_figures and not run.is_disturbed
        if text := section(part, run) if is_new else previous.get(part.name, "").strip():
            blocks.append(f"<!-- part: {part.name} -->\n{text}")
    return "\n\n".join(blocks) + "\n"


def _conditions(part: parts.Part, run: parts.Run) -> list[str]:
    failures = "\n".join(f"- Failed: {' '.join(failure.split())}" for failure in run.failures)
    facts = ", ".join(f"{name} {value}" for name, value in run.machine.items())
    return [*filter(None, [failures]), f"`--only {part.name}`: {facts}."]


def _target_row(target: figures.Target) -> tuple[str, ...]:
    limit = f"{'at least ' if target.at_least else ''}{figures.number(target.limit)} {target.unit}"
    measured = "" if target.value is None else f"{figures.number(target.value)} {target.unit}"
    return target.text, limit, measured, target.verdict


def _table(rows: Sequence[Sequence[str]]) -> str:
    header, *body = rows
    rule = ["---", *["---:"] * (len(header) - 1)]
    return "\n".join(f"| {' | '.join(row)} |" for row in (header, rule, *body))
