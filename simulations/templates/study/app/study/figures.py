"""Draws the flow chart, the forest plots and the survival curves with matplotlib."""

import contextlib
import io
import math
import textwrap
import warnings
from collections.abc import Iterator, Sequence

import matplotlib as mpl
import numpy as np
from matplotlib import ticker
from matplotlib.axes import Axes
from matplotlib.figure import Figure

from .curves import Curves
from .effects import Effect

COLOURS = ("#1769aa", "#d55e00", "#009e73", "#8e44ad", "#b8860b", "#555555")
WIDTH, LINE = 6.6, 0.24
"""In inches: the text of a page, and a line of text. Sizes below are in inches unless they say otherwise."""
MAXIMUM_LINES = 60
PRINT_DPI = 300
_POINTS_PER_INCH = 72
_ROUND_STEPS = [1, 2, 5, 10]
_LARGEST_RATIO = 1e6
"""A wider axis would squeeze all other intervals into a point."""

# The flow chart. x is a share of the width, and y counts the steps.
_STEP_HEIGHT, _FLOW_MARGIN = 0.8, 0.5
_STEP_X, _ARROW_END_X, _REMOVED_X = 0.2, 0.39, 0.4
_BELOW_BOX, _ABOVE_NEXT_BOX, _BETWEEN_BOXES, _AROUND_CHART = 0.15, 0.83, 0.5, 0.3
_STEP_CHARACTERS, _REMOVED_CHARACTERS, _REMOVED_LINE_CHARACTERS = 40, 150, 55
_BOX = {"boxstyle": "round,pad=0.4", "facecolor": "white", "edgecolor": "#555"}
_ARROW = {"arrowstyle": "-|>", "color": "#555"}

# The forest plot. Labels are left of its axes, and numbers right of them.
_FOREST_LEFT, _FOREST_WIDTH = 0.33, 0.39  # shares of the figure's width
_FOREST_SPARE, _FOREST_BELOW, _FOREST_MARGINS = 0.7, 0.55, 0.6
_TEXT_GAP = 0.04  # a share of the axes' width
_AROUND_EFFECTS = 0.6  # in lines
_LABEL_CHARACTERS = 32
_FOREST_TICKS, _MOST_RATIO_TICKS = 4, 8
_NARROW_RANGE, _WIDE_RANGE = 4, 200
"""Of an axis of ratios, as the quotient of its ends. A narrow one has even ticks, a wide one powers of 10."""

# The survival curves. The numbers at risk are below their axes.
_CURVES_LEFT, _CURVES_WIDTH = 0.2, 0.76  # shares of the figure's width
_CURVES_HEIGHT, _AXES_HEIGHT, _BELOW_AXES = 3, 2.9, 0.85
_TOP = 1.01  # leaves room for the line at 100 %
_AT_RISK_LEFT, _AT_RISK_BELOW = 20, 44  # in points from the origin
_TIME_TICKS, _TIME_LABEL_CHARACTERS, _GROUP_CHARACTERS = 7, 60, 15
_BAND_OPACITY = 0.15

_STYLE = {"font.size": 9, "svg.fonttype": "none", "svg.hashsalt": "study", "text.parse_math": False}


@contextlib.contextmanager
def style() -> Iterator[None]:
    """Texts stay texts, and the same numbers give the same file."""
    with mpl.rc_context(_STYLE), warnings.catch_warnings():
        warnings.filterwarnings("ignore", "Glyph .* missing")
        yield


def render(figure: Figure, form: str) -> bytes:
    """Return a figure as the content of a file.

    form: svg or png.
    """
    content = io.BytesIO()
    metadata = {"Date": None} if form == "svg" else {}
    figure.savefig(content, format=form, dpi=PRINT_DPI, metadata=metadata)
    return content.getvalue()


def draw_flow(steps: Sequence[tuple[str, str]], last: str) -> Figure:
    """Draw who is included.

    steps: the text of a box, and what is removed after it.
    """
    figure = Figure((WIDTH, _STEP_HEIGHT * len(steps) + _FLOW_MARGIN))
    axes = figure.add_axes((0, 0, 1, 1), xlim=(0, 1), ylim=(len(steps) + _AROUND_CHART, -_AROUND_CHART))
    axes.set_axis_off()
    for place, (text, removed) in enumerate([*steps, (last, "")]):
        axes.text(_STEP_X, place, _shorten(text, _STEP_CHARACTERS), ha="center", va="center", bbox=_BOX)
        if not removed:
            continue
        start, branch, end = place + _BELOW_BOX, place + _BETWEEN_BOXES, place + _ABOVE_NEXT_BOX
        axes.annotate("", (_STEP_X, end), (_STEP_X, start), arrowprops=_ARROW)
        axes.annotate("", (_ARROW_END_X, branch), (_STEP_X, branch), arrowprops=_ARROW)
        lines = textwrap.fill(_shorten(removed, _REMOVED_CHARACTERS), _REMOVED_LINE_CHARACTERS)
        axes.text(_REMOVED_X, branch, lines, va="center", bbox=_BOX)
    return figure


def draw_forest(effects: Sequence[Effect], measure: str, *, is_ratio: bool, pooled: int = 0) -> Figure:
    """Draw estimates with their intervals.

    pooled: so many of the last effects are drawn as diamonds.
    """
    effects = effects[-MAXIMUM_LINES:] if pooled else effects[:MAXIMUM_LINES]
    height = LINE * len(effects) + _FOREST_SPARE
    figure = Figure((WIDTH, height))
    box = _FOREST_LEFT, _FOREST_BELOW / height, _FOREST_WIDTH, 1 - _FOREST_MARGINS / height
    axes = figure.add_axes(box, ylim=(len(effects) - 1 + _AROUND_EFFECTS, -_AROUND_EFFECTS), yticks=[])
    axes.spines[["left", "right", "top"]].set_visible(False)
    no_effect = 1 if is_ratio else 0
    axes.axvline(no_effect, color="#999", linewidth=1)
    beside_axes = axes.get_yaxis_transform()
    for place, effect in enumerate(effects):
        if effect.values:
            estimate, *limits = (
                np.clip(effect.values, 1 / _LARGEST_RATIO, _LARGEST_RATIO) if is_ratio else effect.values
            )
            is_pooled = place >= len(effects) - pooled
            marker, colour = ("D", COLOURS[1]) if is_pooled else ("o", COLOURS[0])
            axes.plot(limits, [place, place], color=colour)
            axes.plot(estimate, place, marker, color=colour, markersize=5)
        label = _shorten(effect.label, _LABEL_CHARACTERS)
        axes.text(-_TEXT_GAP, place, label, transform=beside_axes, ha="right", va="center")
        axes.text(1 + _TEXT_GAP, place, effect.format_estimate(), transform=beside_axes, va="center")
    axes.xaxis.set_major_locator(ticker.MaxNLocator(_FOREST_TICKS, steps=_ROUND_STEPS))
    if is_ratio:
        axes.set_xscale("log")
        axes.set_xticks(_choose_ratio_ticks(*axes.get_xlim()))
        axes.minorticks_off()
    axes.xaxis.set_major_formatter(ticker.StrMethodFormatter("{x:g}"))
    axes.set_xlabel(f"{measure} (95 % interval)")
    return figure


def draw_survival(curves: Curves, time_label: str) -> Figure:
    """Draw each group's curve with its band, and a line with its numbers at risk."""
    below = _BELOW_AXES + LINE * len(curves.groups)
    height = _CURVES_HEIGHT + below
    figure = Figure((WIDTH, height))
    starts = np.append(0, curves.times)
    box = _CURVES_LEFT, below / height, _CURVES_WIDTH, _AXES_HEIGHT / height
    axes = figure.add_axes(box, xlim=(0, starts[-1] or 1), ylim=(0, _TOP))
    axes.spines[["right", "top"]].set_visible(False)
    axes.set(xlabel=_shorten(time_label, _TIME_LABEL_CHARACTERS), ylabel="without the event")
    axes.yaxis.set_major_formatter(ticker.PercentFormatter(1))
    ticks = _choose_even_ticks(0, starts[-1], _TIME_TICKS)
    axes.set_xticks(ticks)

    _write_below(axes, None, 0, "at risk", "black")
    for place, group in enumerate(curves.groups):
        colour = COLOURS[place % len(COLOURS)]
        count = int((curves.at_risk[place] > 0).sum()) + 1  # the curve ends when nobody is at risk
        line, lower, upper = (
            np.append(1, curve[place])[:count] for curve in (curves.survival, curves.lower, curves.upper)
        )
        axes.step(starts[:count], line, where="post", color=colour)
        axes.fill_between(
            starts[:count], lower, upper, step="post", color=colour, alpha=_BAND_OPACITY, linewidth=0
        )
        _write_below(axes, None, place + 1, _shorten(group, _GROUP_CHARACTERS), colour)
        for tick in ticks:
            starts_here = np.isclose(starts[:-1], tick)
            if starts_here.any():
                at_risk = curves.at_risk[place, starts_here.argmax()]
                _write_below(axes, tick, place + 1, f"{at_risk:,}", colour)
    return figure


def _write_below(axes: Axes, time: float | None, line: int, text: str, colour: str) -> None:
    """Write a cell of the table below the curves. time: None for the heading of the line."""
    left, alignment = (-_AT_RISK_LEFT, "right") if time is None else (0, "center")
    axes.annotate(
        text,
        (time or 0, 0),
        xycoords=("data", "axes fraction"),
        xytext=(left, -_AT_RISK_BELOW - _POINTS_PER_INCH * LINE * line),
        textcoords="offset points",
        ha=alignment,
        color=colour,
    )


def _choose_even_ticks(low: float, high: float, count: int) -> list[float]:
    ticks = ticker.MaxNLocator(count, steps=_ROUND_STEPS).tick_values(low, high)
    return [tick for tick in ticks if low <= tick <= high]


def _choose_ratio_ticks(low: float, high: float) -> list[float]:
    if high / low < _NARROW_RANGE:
        return _choose_even_ticks(low, high, _FOREST_TICKS)
    steps = (1, 2, 5) if high / low < _WIDE_RANGE else (1,)
    powers = range(math.floor(math.log10(low)), math.ceil(math.log10(high)) + 1)
    ticks = [step * 10.0**power for power in powers for step in steps]
    ticks = [tick for tick in ticks if low <= tick <= high]
    return ticks[:: len(ticks) // _MOST_RATIO_TICKS + 1]


def _shorten(text: str, size: int) -> str:
    if len(text) > size:
        text = f"{text[: size // 2]}…{text[1 - size // 2 :]}"
    return "".join(filter(str.isprintable, text))
