"""Draws the learning curve, in the terminal and as a picture."""

from __future__ import annotations

import dataclasses
import io
import logging
import math
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

from federation.api import sentences
from federation.models import round_history

_LEVELS = "▁▂▃▄▅▆▇█"
_HEIGHT = 8
_WIDTH = 80
_LEAST_COLUMNS = 16
"""There must be room for the first and the last round below the curve."""
_MARK_CHARACTERS = 36
_MARK_COLOURS = ("dimgray", "tab:orange", "tab:purple", "tab:brown", "tab:pink")


@dataclasses.dataclass(frozen=True)
class Steady:
    """A metric on the clusters that stayed while others came or went.

    marks: by round, a text such as `without zurich`.
    points: (round, value); none if no cluster stayed, or if all did in the end.
    """

    marks: Mapping[int, str] = dataclasses.field(default_factory=dict)
    label: str = ""
    points: Sequence[tuple[int, float]] = ()


def steady_curves(run: Path, phase: str, metrics: Iterable[str]) -> dict[str, Steady]:
    """Return the metrics whose clusters change in the history of a run; none if it cannot be read."""
    try:
        with (run / round_history.FILE).open(encoding="utf-8", errors="replace") as lines:
            history = round_history.read(lines)
    except OSError:
        return {}
    from hanse.common.display import cluster_changes  # numpy takes a tenth of a second

    curves = {}
    for metric in metrics:
        if changes := cluster_changes.of_history(history, phase, metric):
            values = zip(history, changes.values, strict=True)
            points = [(record.round, value) for record, value in values if math.isfinite(value)]
            curves[metric] = Steady(changes.marks, changes.label, [] if changes.are_all_steady else points)
    return curves


def terminal_on_same_clusters(
    metric: str, points: Sequence[tuple[int, float]], steady: Steady | None, width: int = _WIDTH
) -> str:
    """Draw the curve of the clusters that stayed if there is one, and name each change below it."""
    steady = steady or Steady()
    title = f"{metric} on {steady.label}" if steady.points else metric
    notes = (f"From round {number} {text}." for number, text in steady.marks.items())
    return "\n".join([terminal(title, steady.points or points, width), *notes])


def terminal(
    title: str, points: Sequence[tuple[int, float]], width: int = _WIDTH, height: int = _HEIGHT
) -> str:
    """Draw values over rounds with block characters.

    Shapes: points are (round, value) in round order. If there are more than fit into `width` columns,
    including labels, some are selected evenly.
    Returns an empty string for fewer than two points.
    """
    if len(points) < 2:
        return ""
    values = [value for _, value in points]
    low, high = min(values), max(values)
    label_width = max(len(sentences.number(high)), len(sentences.number(low)))
    columns = max(width - label_width - len(" │"), _LEAST_COLUMNS)
    if len(points) > columns:
        points = [points[i * (len(points) - 1) // (columns - 1)] for i in range(columns)]
        values = [value for _, value in points]
    # use halves, because the difference of two large numbers may be infinite
    span = (high / 2 - low / 2) or 1.0
    column_width = max(1, min(3, columns // len(points)))
    steps = height * len(_LEVELS)
    heights = [1 + round((value / 2 - low / 2) / span * (steps - 1)) for value in values]
    lines = [title]
    for row in reversed(range(height)):
        cells = []
        for filled in heights:
            in_row = min(max(filled - row * len(_LEVELS), 0), len(_LEVELS))
            cells.append((_LEVELS[in_row - 1] if in_row else " ") * column_width)
        label = sentences.number(high) if row == height - 1 else sentences.number(low) if row == 0 else ""
        lines.append(f"{label:>{label_width}} │{''.join(cells)}")
    first, last = points[0][0], points[-1][0]
    axis = f"round {first}"
    tail = f"round {last}"
    room = max(len(points) * column_width - len(axis), len(tail) + 1)
    lines.append(f"{'':>{label_width}} └{'─' * (len(points) * column_width)}")
    lines.append(f"{'':>{label_width}}  {axis}{tail:>{room}}")
    return "\n".join(lines)


def picture(
    path: Path,
    title: str,
    series: Mapping[str, Sequence[tuple[int, float]]],
    steady: Mapping[str, Steady] | None = None,
    kept_round: int | None = None,
) -> None:
    """Write the curves to a PNG file: one panel for each metric, with rounds on the horizontal axis.

    Shapes: series has the (round, value) points of each metric in round order.

    Raises: OSError if the file cannot be written.
    """
    # without a writable home directory it warns that it uses a temporary one
    logging.getLogger("matplotlib").setLevel(logging.ERROR)
    # importing matplotlib takes half a second, so this is done only when it is needed
    from matplotlib.figure import Figure  # pyplot would change the backend of a notebook
    from PIL import Image

    figure = Figure(figsize=(4.5 * max(len(series), 1), 3.2))
    axes = figure.subplots(1, max(len(series), 1), squeeze=False)
    for axis, (name, points) in zip(axes[0], series.items(), strict=False):
        changes = (steady or {}).get(name, Steady())
        axis.plot(
            *zip(*points, strict=True),
            marker="o",
            markersize=3,
            label="all clusters" if changes.points else None,
        )
        if changes.points:
            axis.plot(*zip(*changes.points, strict=True), "--", color="tab:green", label=changes.label)
        for (number, text), colour in zip(changes.marks.items(), _MARK_COLOURS, strict=False):
            caption = text if len(text) <= _MARK_CHARACTERS else f"{text[: _MARK_CHARACTERS - 1]}…"
            axis.axvline(number, color=colour, linestyle=":", label=f"from round {number} {caption}")
        if kept_points := [point for point in points[:-1] if point[0] == kept_round]:
            axis.plot(
                *kept_points[0], "*", color="black", markersize=11, label=f"kept model: round {kept_round}"
            )
        if kept_points or changes.points or changes.marks:
            axis.legend(fontsize=8)
        axis.set_xlabel("round")
        axis.xaxis.get_major_locator().set_params(integer=True)
        axis.set_title(name, parse_math=False)  # a name may contain dollar signs
        axis.grid(alpha=0.3)
    figure.suptitle(title, parse_math=False)
    figure.tight_layout()
    drawn = io.BytesIO()
    figure.savefig(drawn, dpi=120)
    # With a palette the file is much smaller. This method keeps the colours of thin lines.
    Image.open(drawn).convert("RGB").quantize(128, Image.Quantize.MAXCOVERAGE).save(path, optimize=True)
