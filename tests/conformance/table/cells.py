"""The modes, the apps, and the cells in which they meet."""

from __future__ import annotations

import dataclasses
import enum
import itertools
from collections.abc import Iterator
from typing import Any

from federation.apps import config as app_config
from tests.conformance import reference


class Mode(enum.StrEnum):
    """POOL: `--pool`.
    RELEASE: each edge has a `release` that allows all arrays and the app's metrics, with norms that
        the app's changes keep.
    MASKS: secure aggregation.
    DIFFERENCES: arrays travel as differences.
    RESUME: the aggregator and a client are killed, and continue from what they have saved.
    PRIVATE: each dataset is private.
    PACKAGES: each module of the app imports a package from its lock.
    SERVING: `hanse serve` must answer with the model that the training has stored.
    """

    POOL = "pool"
    RELEASE = "release"
    MASKS = "masks"
    DIFFERENCES = "differences"
    RESUME = "resume"
    PRIVATE = "private"
    PACKAGES = "packages"
    SERVING = "serving"


PROTECTIONS = frozenset({Mode.RELEASE, Mode.MASKS, Mode.PRIVATE})
"""In these modes a gate builds each reply. The others must not change a bit."""


@dataclasses.dataclass(frozen=True)
class Cell:
    case: reference.Case
    modes: frozenset[Mode]

    @property
    def name(self) -> str:
        return f"{self.case.name}:{'+'.join(mode for mode in Mode if mode in self.modes)}"

    @property
    def run_config(self) -> dict[str, Any]:
        """The app's defaults with the case's overrides."""
        return dict(app_config.merge(app_config.load(self.case.directory).defaults, self.case.run_config))

    @property
    def rounds(self) -> int:
        """The rounds that the training states; 0 for an app that has none."""
        return int((self.case.strategy or {}).get("rounds") or self.run_config.get("num-server-rounds", 0))

    def examples(self, site: int) -> int | None:
        """Return the weight that a gate gives the site's replies; None if the app's own counts.

        Members that share their noise have equal weights, so private datasets are declared equally large.
        """
        if not self.modes & PROTECTIONS:
            return None
        return 10 if Mode.PRIVATE in self.modes else 10 + 3 * site


_CASES = {case.name: case for case in reference.CASES}
_NEED_FOUR_NODES = {"errors", "growing", "legacy-numpy", "privacy", "secure-aggregation"}
_HAVE_LARGE_ARRAYS = {"large", "integer-buffers"}
_AROUND_THE_APP = {Mode.PACKAGES, Mode.SERVING}
_MEET_ALL_MODES = {"integer-buffers", "strategy-FedAdam"}
"""Packages and serving hardly depend on what an app computes, so only these apps meet them."""


def _case(name: str, variant: str = "", run_config: dict[str, Any] | None = None) -> reference.Case:
    """Return a case with the three nodes that masks need, which all start at once."""
    case = _CASES[name]
    nodes = case.nodes if name in _NEED_FOUR_NODES or case.app == "strategies" else 3
    overrides = {**case.run_config, **(run_config or {})}
    return dataclasses.replace(case, name=variant or name, nodes=nodes, run_config=overrides, late=0)


def _apps() -> Iterator[reference.Case]:
    """Yield one case of each app. Of the strategies it is one with a state."""
    for name, case in _CASES.items():
        if name == "large":
            yield _case(name, run_config={"megabytes": 1})
        elif name == "strategy-FedAdam" or (case.app != "strategies" and name != "configuration"):
            yield _case(name)


def _variants() -> Iterator[tuple[reference.Case, list[set[Mode]]]]:
    """Yield further cases of these apps, with the modes to which their difference matters."""
    each_protection = [{mode} for mode in Mode if mode in PROTECTIONS]
    for strategy in reference.STRATEGIES:
        if strategy != "FedAdam":
            yield _case(f"strategy-{strategy}"), [{Mode.RELEASE}, {Mode.MASKS}]
    yield _case("second-record", "second-record-unsent", {"sends-control": False}), each_protection
    yield _case("queries", "queries-unsent", {"sends-zeros": False}), each_protection
    for rule in ("mean", "weighted-mean", "momentum"):
        yield (
            _case("own-aggregation", f"own-{rule}", {"rule": rule}),
            [{Mode.MASKS}, {Mode.MASKS, Mode.RESUME}],
        )
    own_generator = _case("seeded", "seeded-own", {"generator": "own"})
    yield own_generator, [{Mode.POOL}, {Mode.RESUME}, {Mode.POOL, Mode.RESUME}]


def _columns(case: reference.Case) -> Iterator[set[Mode]]:
    """Yield each mode and each pair.

    Only arrays of 64 KiB or more travel as differences. For an app without one, a mode's run with
    differences is also its run alone.
    """
    modes = [mode for mode in Mode if mode not in _AROUND_THE_APP or case.name in _MEET_ALL_MODES]
    for mode in modes:
        if mode is Mode.DIFFERENCES or case.name in _HAVE_LARGE_ARRAYS:
            yield {mode}
    yield from map(set, itertools.combinations(modes, 2))


CELLS = (
    *(Cell(case, frozenset(modes)) for case in _apps() for modes in _columns(case)),
    *(Cell(case, frozenset(modes)) for case, columns in _variants() for modes in columns),
)
