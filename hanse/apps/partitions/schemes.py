"""Assigns each row of a table to one edge. The result depends only on the rows and the seed.

numpy promises the same numbers in all its releases only for RandomState, so that is the generator.

The Dirichlet partitioner of `flwr-datasets` 0.6.1 is not used, because it draws again and may give up, and
its rounding gives the last part a row from almost every class. With 1,797 digits, ten edges and alpha 0.1,
over 100 seeds, its parts have 5.0 classes and ours 4.7, and the largest class makes up 60% and 59%.
"""

from __future__ import annotations

import dataclasses
import difflib
import heapq
import re
import unicodedata
from collections.abc import Mapping, Sequence

import numpy as np
import numpy.typing as npt

from federation.analytics import settings
from hanse.common.session.errors import SimulationError

DEFAULT_EDGES = 3
MAX_EDGES = 1_000
MAX_CLASSES = 1_000
MIN_ALPHA, MAX_ALPHA = 0.01, 1e6
MIN_ROWS = 10
"""What a Dirichlet distribution leaves each edge, if the table has enough rows."""

_TYPO_SIMILARITY = 0.8
"""As `difflib` measures it. Five letters of which two are swapped reach it."""

Indices = npt.NDArray[np.int64]


@dataclasses.dataclass(frozen=True)
class Scheme:
    """The options of `hanse new --partition`. Raises: SimulationError."""

    edges: int | None = None
    by: str = ""
    dirichlet: float | None = None
    label: str = ""
    seed: int = 0
    person: str = ""
    shuffle: bool = False
    """Whether the rows of a table's parts get a random order."""
    time: str = ""
    """The column by which the rows are a series."""
    label_option: str = dataclasses.field(default="--label", compare=False)
    """The option with which the user has named the label."""

    def without_none(self) -> Scheme:
        """Return it without the answer `none`, which divides the rows as if the option were absent."""
        person, time = ("" if settings.is_none(column) else column for column in (self.person, self.time))
        return dataclasses.replace(self, person=person, time=time)

    def __post_init__(self) -> None:
        if self.by and self.dirichlet is not None:
            raise SimulationError(
                "--by and --dirichlet are two ways to divide the rows; pass only one of them"
            )
        if self.edges is not None and not 2 <= self.edges <= MAX_EDGES:
            raise SimulationError(f"--edges {self.edges}: want 2 to {MAX_EDGES:,} edges")
        if self.dirichlet is not None and not MIN_ALPHA <= self.dirichlet <= MAX_ALPHA:
            raise SimulationError(
                f"--dirichlet {self.dirichlet:g}: want {MIN_ALPHA} (very skewed) to {MAX_ALPHA:,.0f} (IID)"
            )
        if not 0 <= self.seed < 2**32:
            raise SimulationError(f"--seed {self.seed}: want a number from 0 to {2**32 - 1}")


def assign(scheme: Scheme, groups: Indices, values: Sequence[str]) -> tuple[list[str], Indices]:
    """Return the names of the edges, and the index of each row's edge.

    values: the different values of the column `by`, or of the label. groups: each row's index in them.

    Raises: SimulationError.
    """
    if scheme.by and scheme.edges is None:
        if not 2 <= len(values) <= MAX_EDGES:
            raise SimulationError(
                f"--by {scheme.by}: want 2 to {MAX_EDGES:,} different values, got {len(values):,}; choose "
                "another column" + (", or add --edges N" if values[1:] else "")
            )
        return _name_with_twins(values, np.bincount(groups).tolist()), groups
    edges, generator = scheme.edges or DEFAULT_EDGES, np.random.RandomState(scheme.seed)
    count, unit = (len(values), f"values of {scheme.by}") if scheme.by else (len(groups), "rows")
    if count < edges:
        raise SimulationError(f"{edges} edges need as many {unit}, and the table has {count}; lower --edges")
    names = [f"edge-{number:0{len(str(edges))}}" for number in range(1, edges + 1)]
    if scheme.by:
        return names, _whole_groups(groups, edges, generator)
    if scheme.dirichlet is None:
        return names, generator.permutation(len(groups)) % edges
    if len(values) < 2:
        raise SimulationError(
            f"--dirichlet: {scheme.label} has the same value in all rows; specify the class with --label"
        )
    if len(values) > min(MAX_CLASSES, len(groups) // 2):
        raise SimulationError(
            f"--dirichlet: {scheme.label} has {len(values):,} different values in {len(groups):,} rows; "
            f"specify a column with up to {MAX_CLASSES:,} classes with --label"
        )
    return names, _dirichlet(groups, edges, scheme.dirichlet, generator)


def count_classes(
    names: Sequence[str], owners: Indices, groups: Indices, values: Sequence[str]
) -> dict[str, dict[str, int]]:
    """Return the rows of each class at each edge, the largest class first. See `assign`."""
    counts = np.bincount(owners * len(values) + groups, minlength=len(names) * len(values))
    return {
        name: {values[index]: int(row[index]) for index in np.argsort(-row, kind="stable") if row[index]}
        for name, row in zip(names, counts.reshape(len(names), -1), strict=True)
    }


def _whole_groups(groups: Indices, edges: int, generator: np.random.RandomState) -> Indices:
    """Give each group, the largest first, to the edge with the fewest rows."""
    sizes = np.bincount(groups)
    shuffled = generator.permutation(len(sizes))
    loads, owners = [(0, edge) for edge in range(edges)], np.zeros(len(sizes), np.int64)
    for group in shuffled[np.argsort(-sizes[shuffled], kind="stable")]:
        rows, edge = loads[0]
        owners[group] = edge
        heapq.heapreplace(loads, (rows + int(sizes[group]), edge))
    return owners[groups]


def _dirichlet(classes: Indices, edges: int, alpha: float, generator: np.random.RandomState) -> Indices:
    """Divide each class by its own shares from Dir(alpha). The largest edges then fill up the smallest.

    Drawing again until each edge has enough rows would not end for many edges and a small alpha.
    """
    owners = np.zeros(len(classes), np.int64)
    for rows in np.split(np.argsort(classes, kind="stable"), np.cumsum(np.bincount(classes))[:-1]):
        weights = generator.standard_gamma(alpha, edges) + np.finfo(float).tiny  # all of them may underflow
        ends = np.rint(np.cumsum(weights / weights.sum()) * len(rows)).astype(np.int64)
        owners[generator.permutation(rows)] = np.repeat(np.arange(edges), np.diff(ends, prepend=0))
    sizes, minimum = np.bincount(owners, minlength=edges), min(MIN_ROWS, len(classes) // edges)
    while sizes.min() < minimum:
        smallest, largest = sizes.argmin(), sizes.argmax()
        count = min(minimum - sizes[smallest], sizes[largest] - minimum)
        owners[generator.choice(np.flatnonzero(owners == largest), count, replace=False)] = smallest
        sizes[smallest] += count
        sizes[largest] -= count
    return owners


def describe_twins(column: str, values: Sequence[str], rows_by_edge: Mapping[str, int]) -> list[str]:
    """Return a note for each value that looks like a slip for another. Each value has become an edge."""
    edges, rows = list(rows_by_edge), list(rows_by_edge.values())
    return [
        f'{column} is "{values[twin]}" in {rows[twin]:,} row{"" if rows[twin] == 1 else "s"} and '
        f'"{values[original]}" in {rows[original]:,}, which makes the two edges {edges[twin]} and '
        f"{edges[original]}; if they are the same, fix the table, and divide it again"
        for twin, original in _find_twins(values, rows).items()
    ]


def _find_twins(values: Sequence[str], rows: Sequence[int]) -> dict[int, int]:
    """Return for the place of each near twin that of the commoner value which it resembles.

    Twins have the same letters and digits. A rare value may also have a typo, but `site 1` is not `site 2`.
    """
    originals, twins = dict[str, int](), dict[int, int]()
    for place in sorted(range(len(values)), key=lambda place: -rows[place]):
        letters = "".join(filter(str.isalnum, unicodedata.normalize("NFKD", values[place]).casefold()))
        matches = [letters] if letters in originals else []
        if not matches and rows[place] < MIN_ROWS:
            candidates = [
                other
                for other, other_place in originals.items()
                if rows[other_place] >= MIN_ROWS * rows[place]
                and re.findall(r"\d+", other) == re.findall(r"\d+", letters)
            ]
            matches = difflib.get_close_matches(letters, candidates, 1, _TYPO_SIMILARITY)
        if matches:
            twins[place] = originals[matches[0]]
        elif letters:
            originals[letters] = place
    return twins


def _name_with_twins(values: Sequence[str], rows: Sequence[int]) -> list[str]:
    """The commoner of two twins gets the plain name, wherever its first row is."""
    twins = _find_twins(values, rows)
    order = sorted(range(len(values)), key=lambda place: place in twins)
    names = dict(zip(order, edge_names([values[place] for place in order]), strict=True))
    return [names[place] for place in range(len(values))]


def edge_names(values: Sequence[str]) -> list[str]:
    """Return a different, valid name of a cluster for each value: `St. Gallen` gives `st-gallen`."""
    reserved = ("aggregator", "coordinator")  # their logs have these names
    names: dict[str, None] = {}
    for value in values:
        letters = unicodedata.normalize("NFKD", value.casefold()).encode("ascii", "ignore").decode()
        stem = re.sub(r"[^a-z0-9]+", "-", letters)[:50].strip("-") if value else "unknown"
        if not stem[:1].isalpha() or stem in reserved:
            stem = f"edge-{stem}".rstrip("-")
        name, number = stem, 1
        while name in names:
            number += 1
            name = f"{stem}-{number}"
        names[name] = None
    return list(names)
