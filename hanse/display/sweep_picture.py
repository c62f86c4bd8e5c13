"""Draws the runs of a sweep: their learning curves, and beside them the ranking of their models."""

from __future__ import annotations

import dataclasses
import logging
import textwrap
from collections.abc import Sequence
from pathlib import Path

from federation.api import sentences

_NAMED_RUNS = 10
"""As many as matplotlib has colours. The curves of the other runs are grey."""


@dataclasses.dataclass(frozen=True)
class Line:
    """points: (round, value) in round order. result: the value of the model that was kept."""

    label: str
    points: Sequence[tuple[int, float]]
    result: float


def draw(path: Path, title: str, metric: str, lines: Sequence[Line]) -> None:
    """Write a PNG file. lines: the best run first. Raises: OSError."""
    logging.getLogger("matplotlib").setLevel(logging.ERROR)
    from matplotlib.figure import Figure  # it takes half a second

    figure = Figure(figsize=(11, 4.2), layout="constrained")
    curves, ranking = figure.subplots(1, 2, width_ratios=(2, 1))
    named = lines[:_NAMED_RUNS]
    for line in lines[_NAMED_RUNS:]:
        curves.plot(*zip(*line.points, strict=True), color="lightgray", linewidth=0.8, zorder=-_NAMED_RUNS)
    for rank, line in enumerate(named):
        width = 1.2 if rank else 2.5
        curves.plot(
            *zip(*line.points, strict=True), marker=".", color=f"C{rank}", linewidth=width, zorder=-rank
        )
        ranking.plot(line.result, rank, "o", color=f"C{rank}", markersize=9)
        ranking.annotate(
            sentences.number(line.result),
            (line.result, rank),
            (8, 0),
            textcoords="offset points",
            va="center",
        )
    values = [value for line in lines for _, value in line.points]
    if values and 0 < 1000 * min(values) < max(values):  # one diverging run would flatten all others
        curves.set_yscale("log")
        ranking.set_xscale("log")
    curves.set_xlabel("round")
    curves.xaxis.get_major_locator().set_params(integer=True)
    curves.set_title(metric, parse_math=False)
    curves.grid(alpha=0.3)
    labels = [textwrap.fill(line.label, 48, max_lines=2, break_on_hyphens=False) for line in named]
    ranking.set_yticks(range(len(named)), labels, parse_math=False, fontsize=9)
    ranking.set_ylim(len(named) - 0.5, -0.5)
    ranking.margins(x=0.45)
    ranking.set_title(
        "kept models" if len(named) == len(lines) else f"best {len(named)} of {len(lines)} models"
    )
    figure.suptitle(title, parse_math=False)
    figure.savefig(path, dpi=110)
