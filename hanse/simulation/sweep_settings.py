"""The settings of a sweep and their combinations. Pure."""

from __future__ import annotations

import itertools
import math
from collections.abc import Mapping, Sequence

import yaml

from hanse.common.session.errors import Refused
from hanse.results import setting_paths

MAX_RUNS = 1_000
MAX_PARALLEL = 64

Grid = Mapping[str, Sequence[str]]
"""The values of each setting, as the YAML text that `--set` takes."""


def parse(options: Sequence[str]) -> Grid:
    """Read `--sweep NAME=A,B`. A value with a comma has quotes or brackets. Raises: Refused."""
    values_by_name: dict[str, list[str]] = {}
    for option in options:
        name, _, text = (part.strip() for part in option.partition("="))
        name, values = name.removeprefix(setting_paths.RUN_CONFIG), _values(text)
        if not name or not values:
            raise Refused(f"--sweep {option[:200]}: write it as NAME=A,B, e.g. learning-rate=0.1,0.3")
        if name in values_by_name:
            raise Refused(f"--sweep {name} is given twice; write all its values as {name}=A,B")
        values_by_name[name] = values
    return values_by_name


def _values(text: str) -> list[str]:
    sequence = f"[{text}]"
    try:
        node = yaml.compose(sequence, yaml.SafeLoader)
    except (OverflowError, RecursionError, ValueError, yaml.YAMLError):
        return []
    if not isinstance(node, yaml.SequenceNode):
        return []
    if len(node.value) == 1 and isinstance(node.value[0], yaml.SequenceNode):  # NAME=[A,B]
        node = node.value[0]
    return [sequence[item.start_mark.index : item.end_mark.index] for item in node.value]


def combinations(grid: Grid) -> list[dict[str, str]]:
    """Return the settings of each run. The last setting changes fastest. Raises: Refused."""
    count = math.prod(map(len, grid.values())) if grid else 0
    if not 1 <= count <= MAX_RUNS:
        raise Refused(f"--sweep: these values make {count:,} runs; a sweep has 1 to {MAX_RUNS:,}")
    for name, values in grid.items():
        if repeated := [value for value in values if values.count(value) > 1]:
            raise Refused(
                f"--sweep {name} has the value {repeated[0]} twice; name each once, with a point for decimals"
            )
    return [dict(zip(grid, values, strict=True)) for values in itertools.product(*grid.values())]
