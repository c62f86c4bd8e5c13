"""Measures Hanse on this machine, and writes docs/reference/benchmarks.md and bench-results/PART.json.

Both are written after each part. If a part fails, the others continue, and the exit code is 1.
"""

from __future__ import annotations

import argparse
import dataclasses
import json
import sys
from typing import Any

from tests.bench import (
    bandwidth_limit,
    edits,
    everyday,
    file_serving,
    gate_cost,
    growth,
    hanse,
    history,
    hospitals,
    idle_edge,
    image_sizes,
    many_edges,
    memory,
    packages,
    parts,
    reconnect,
    report,
    rounds,
    runner,
    sandboxes,
    scoring,
    second_run,
    slow_lines,
    start,
    studies,
    sweeps,
    tables,
)
from tests.bench.realistic import comparison, ranks, sampled

PAGE = hanse.ROOT / "docs" / "reference" / "benchmarks.md"
RESULTS = hanse.ROOT / "bench-results"

PARTS = (
    comparison.PART,
    slow_lines.PART,
    reconnect.PART,
    memory.PART,
    idle_edge.PART,
    comparison.DISTILBERT_PART,
    ranks.PART,
    start.PART,
    second_run.PART,
    image_sizes.PART,
    edits.PART,
    rounds.PART,
    history.PART,
    gate_cost.PART,
    sandboxes.PART,
    bandwidth_limit.PART,
    packages.PART,
    hospitals.PART,
    everyday.PART,
    tables.PART,
    scoring.PART,
    file_serving.PART,
    studies.PART,
    sweeps.PART,
    many_edges.PART,
    sampled.PART,
    sampled.TEXT_PART,
    growth.PART,
    rounds.GIGABYTE_PART,
)
"""In the order of the page, whose introduction lists the first five."""


def _chosen(names: str) -> list[parts.Part]:
    by_name = {part.name: part for part in PARTS}
    try:
        return [by_name[name.strip()] for name in names.split(",")]
    except KeyError as error:
        raise argparse.ArgumentTypeError(f"no part {error}; choose from {', '.join(by_name)}") from None


def _parser() -> argparse.ArgumentParser:
    lines = [f"  {part.name:14}{part.expected_seconds:4.0f} s  {part.title}" for part in PARTS]
    parser = argparse.ArgumentParser(
        prog="python -m tests.bench",
        description=__doc__,
        epilog="\n".join(["parts, with the expected time on two idle cores:", *lines]),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument(
        "--only",
        type=_chosen,
        default=PARTS,
        metavar="PART,...",
        help="measure these parts in this order; the page keeps the others (default: all)",
    )
    parser.add_argument("--quick", action="store_true", help="try the parts in small sizes; write no file")
    parser.add_argument("-o", "--output", choices=("text", "json"), default="text", help="what to print")
    parser.add_argument("--note", default="", help="a remark on the machine, e.g. what else ran on it")
    return parser


def _document(run: parts.Run) -> dict[str, Any]:
    targets = [dataclasses.asdict(target) | {"verdict": target.verdict} for target in run.targets]
    return dataclasses.asdict(run) | {"targets": targets}


def main() -> int:
    arguments = _parser().parse_args()
    runs: dict[str, parts.Run] = {}
    for part in arguments.only:
        print(f"{part.name}:", file=sys.stderr)
        timeout_seconds = 2 * part.expected_seconds + (600 if arguments.quick else 120)
        run = runs[part.name] = runner.measure(part, quick=arguments.quick, timeout_seconds=timeout_seconds)
        if arguments.note:
            run.machine["note"] = arguments.note
        if arguments.output == "text":
            print(report.output(part, run), end="\n\n", flush=True)
        if not arguments.quick:
            RESULTS.mkdir(exist_ok=True)
            (RESULTS / f"{part.name}.json").write_text(json.dumps(_document(run), indent=2) + "\n", "utf-8")
            PAGE.write_text(report.updated(PAGE.read_text("utf-8"), PARTS, runs), "utf-8")
    if arguments.output == "json":
        print(json.dumps({name: _document(run) for name, run in runs.items()}, indent=2))
    if failed := [name for name, run in runs.items() if run.failures]:
        print(f"Some measurements failed; repeat them with --only {','.join(failed)}", file=sys.stderr)
    return 1 if failed else 0


if __name__ == "__main__":
    raise SystemExit(main())
