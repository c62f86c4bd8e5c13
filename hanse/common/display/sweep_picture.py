"""Draws a sweep: each run's learning curve beside the ranking, or each method's mean over its seeds."""

from __future__ import annotations

import dataclasses
import logging
import math
import textwrap
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from federation.api import sentences

_MARKERS = "os^vDPX*<>"
"""They tell the methods apart in a print without colours."""
_PANELS_IN_A_ROW = 3
_NAMED_RUNS = 10
"""As many as matplotlib has colours. The curves of the other runs are grey."""


@dataclasses.dataclass(frozen=True)
class Line:
    """Describes the curve of one run.

    points: (round, value) in round order. result: the value of the model that was kept.
    """

    label: str
    points: Sequence[tuple[int, float]]
    result: float
    has_diverged: bool = False


@dataclasses.dataclass(frozen=True)
class Band:
    """Describes the curve of one method over its seeds. result: its cell in the sweep's table."""

    label: str
    result: str
    rounds: Sequence[int]
    means: Sequence[float]
    deviations: Sequence[float]


def draw_bands(path: Path, title: str, metric: str, panels: Mapping[str, Sequence[Band]]) -> None:
    """Write a PNG file with a panel for each partition. A method has one colour in all. Raises: OSError."""
    logging.getLogger("matplotlib").setLevel(logging.ERROR)
    from matplotlib.figure import Figure  # it takes half a second

    labels = list(dict.fromkeys(band.label for bands in panels.values() for band in bands))
    styles = {label: number for number, label in enumerate(labels[:_NAMED_RUNS])}
    columns = min(len(panels), _PANELS_IN_A_ROW)
    rows = math.ceil(len(panels) / columns)
    figure = Figure(figsize=(max(5.5 * columns, 8), 4.2 * rows), layout="constrained")
    all_axes = figure.subplots(rows, columns, sharey=True, squeeze=False).ravel()
    for axes in all_axes[len(panels) :]:
        axes.remove()
    for axes, (partition, bands) in zip(all_axes, panels.items(), strict=False):
        for band in bands:
            _draw_band(axes, band, styles.get(band.label))
        axes.set_title(partition, parse_math=False)
        axes.set_xlabel("round")
        axes.xaxis.get_major_locator().set_params(integer=True)
        axes.grid(alpha=0.3)
        if any(band.label in styles for band in bands):
            for text in axes.legend(fontsize=9).get_texts():
                text.set_parse_math(False)
    has_bands = any(any(band.deviations) for bands in panels.values() for band in bands)
    figure.supylabel(
        f"{metric}, mean ± standard deviation" if has_bands else metric, parse_math=False, size=10
    )
    figure.suptitle(title, parse_math=False)
    figure.savefig(path, dpi=150)


def _draw_band(axes: Any, band: Band, style: int | None) -> None:
    if style is None:
        axes.plot(band.rounds, band.means, color="lightgray", linewidth=0.8, zorder=0)
        return
    label = textwrap.fill(band.label, 48, max_lines=2, break_on_hyphens=False)
    colour, marker = f"C{style}", _MARKERS[style % len(_MARKERS)]
    axes.plot(
        band.rounds, band.means, marker=marker, markersize=4, color=colour, label=f"{label}: {band.result}"
    )
    pairs = list(zip(band.means, band.deviations, strict=True))
    lower = [mean - deviation for mean, deviation in pairs]
    upper = [mean + deviation for mean, deviation in pairs]
    axes.fill_between(band.rounds, lower, upper, color=colour, alpha=0.18, linewidth=0)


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
        if _leaves_axis(line, lines):
            place = ranking.get_yaxis_transform()
            ranking.text(
                0.97, rank, f"{sentences.number(line.result)} →", transform=place, ha="right", va="center"
            )
            continue
        ranking.plot(line.result, rank, "o", color=f"C{rank}", markersize=9)
        ranking.annotate(
            sentences.number(line.result),
            (line.result, rank),
            (8, 0),
            textcoords="offset points",
            va="center",
        )
    _scale(curves, ranking, lines)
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


def _leaves_axis(line: Line, lines: Sequence[Line]) -> bool:
    """Whether a diverged run would flatten the curves of the others."""
    sound = [abs(value) for other in lines if not other.has_diverged for _, value in other.points]
    return line.has_diverged and bool(sound) and any(abs(value) > 3 * max(sound) for _, value in line.points)


def _scale(curves: Any, ranking: Any, lines: Sequence[Line]) -> None:
    fitting = [line for line in lines if not _leaves_axis(line, lines)]
    values = [value for line in fitting for _, value in line.points]
    if not values:
        return
    low, high = min(values), max(values)
    if 0 < 1000 * low < high:
        curves.set_yscale("log")
        ranking.set_xscale("log")
        curves.set_ylim(low / 2, high * 2)
    elif len(fitting) < len(lines):
        space = (high - low or abs(high) or 1) * 0.06
        curves.set_ylim(low - space, high + space)
