"""Draws the forest plot and the survival curves as SVG. All texts become text nodes."""

import math
from collections.abc import Iterable, Sequence
from xml.etree import ElementTree as ET

import numpy as np

from federation.tables.cells import Floats, Indices

COLOURS = ("#1769aa", "#d55e00", "#009e73", "#8e44ad", "#b8860b", "#555555")
WIDTH, LEFT, RIGHT, LINE = 640, 220, 610, 22

Point = tuple[float, float]


def forest(effects: Sequence[tuple[str, float, float, float]], measure: str, is_ratio: bool) -> str:
    """effects: name, value, lower and upper limit."""
    values = np.array([row[1:] for row in effects])
    values, bottom = np.log(values) if is_ratio else values, LINE * (len(effects) + 0.5)
    low, high = min(values.min(), 0), max(values.max(), 0)
    picture = _picture(bottom + 45)

    def x(value: float) -> float:
        return LEFT + (RIGHT - LEFT) * (value - low) / (high - low or 1)

    _line(picture, [(x(0), 5), (x(0), bottom)], "#999")
    _line(picture, [(LEFT, bottom), (RIGHT, bottom)], "#000")
    for tick in (0, *(own for own in np.linspace(low, high, 5) if abs(x(own) - x(0)) > 45)):
        _line(picture, [(x(tick), bottom), (x(tick), bottom + 4)], "#000")
        _text(picture, x(tick), bottom + 17, f"{math.exp(tick) if is_ratio else tick:.3g}")
    _text(picture, (LEFT + RIGHT) / 2, bottom + 37, f"{measure} (95 % interval)")
    for place, ((name, *_), (value, lower, upper)) in enumerate(zip(effects, values, strict=True), start=1):
        y = LINE * place - 5
        _text(picture, LEFT - 12, y + 4, name, "end")
        _line(picture, [(x(lower), y), (x(upper), y)], COLOURS[0])
        ET.SubElement(picture, "circle", cx=f"{x(value):.1f}", cy=str(y), r="3.5", fill=COLOURS[0])
    return ET.tostring(picture, "unicode")


def survival(
    groups: Sequence[str],
    times: Sequence[float],
    estimates: Sequence[Floats],
    at_risk: Indices,
    time_label: str,
) -> str:
    """estimates: the curves and their two limits, each groups x times. at_risk: before each time."""
    left, top, bottom = 130, 10, 290
    picture, starts = _picture(bottom + 65 + LINE * len(groups)), [0, *times]

    def x(time: float) -> float:
        return left + (RIGHT - left) * time / (times[-1] or 1)

    def steps(shares: Floats, count: int) -> list[Point]:
        heights = bottom - (bottom - top) * np.append(1, shares)
        return [
            (x(starts[at + 1]) if later else x(starts[at]), heights[at])
            for at in range(count)
            for later in (0, 1)
        ] + [(x(starts[count]), heights[count])]

    _line(picture, [(left, top), (left, bottom), (RIGHT, bottom)], "#000")
    for share in (0, 0.25, 0.5, 0.75, 1):
        _text(picture, left - 8, bottom + 4 - (bottom - top) * share, f"{share:.0%}", "end")
    _text(picture, 40, (top + bottom) / 2, "no event")
    _text(picture, (left + RIGHT) / 2, bottom + 35, time_label)
    _text(picture, left - 30, bottom + 52, "at risk", "end")
    ticks = range(0, len(times), math.ceil(len(times) / 8))
    for at in ticks:
        _text(picture, x(starts[at]), bottom + 17, f"{starts[at]:g}")
    for place, group in enumerate(groups):
        colour, count = COLOURS[place % len(COLOURS)], int((at_risk[place] > 0).sum())
        curve, lower, upper = (steps(own[place], count) for own in estimates)
        ET.SubElement(picture, "polygon", points=_points(lower + upper[::-1]), fill=colour, opacity="0.15")
        _line(picture, curve, colour)
        y = bottom + 52 + LINE * (place + 1)
        _text(picture, left - 30, y, group[:15], "end", colour)
        for at in ticks:
            _text(picture, x(starts[at]), y, f"{at_risk[place, at]:,}", colour=colour)
    return ET.tostring(picture, "unicode")


def _picture(height: float) -> ET.Element:
    size = {"viewBox": f"0 0 {WIDTH} {height}", "font-size": "12", "font-family": "sans-serif"}
    return ET.Element("svg", size, xmlns="http://www.w3.org/2000/svg")


def _points(points: Iterable[Point]) -> str:
    return " ".join(f"{x:.1f},{y:.1f}" for x, y in points)


def _line(picture: ET.Element, points: Iterable[Point], colour: str) -> None:
    ET.SubElement(
        picture, "polyline", {"stroke-width": "1.5"}, points=_points(points), stroke=colour, fill="none"
    )


def _text(
    picture: ET.Element, x: float, y: float, text: str, anchor: str = "middle", colour: str = "#000"
) -> None:
    node = ET.SubElement(picture, "text", {"text-anchor": anchor}, x=f"{x:.1f}", y=f"{y:.1f}", fill=colour)
    node.text = "".join(filter(str.isprintable, text if len(text) < 34 else f"{text[:16]}…{text[-16:]}"))
