"""The known conflicts between apps and modes, each with the words of the sentence that names it.

A sentence counts only for the apps that are listed with it, and only for what it explains. So a line about a
dropped metric cannot excuse a wrong model, and an app without a conflict must give Flower's result.
"""

from __future__ import annotations

import dataclasses
import enum
import re
from collections.abc import Collection

from tests.conformance.table import cells, comparison, flower, simulation
from tests.conformance.table.cells import PROTECTIONS, Mode


class Explains(enum.IntEnum):
    """VALUES: other values in result.json. ARRAYS: also other arrays. FAILURE: also a failed training."""

    VALUES = 1
    ARRAYS = 2
    FAILURE = 3


@dataclasses.dataclass(frozen=True)
class Conflict:
    """modes: each of them causes it. sentence: a regular expression. cases: their names, with spaces."""

    modes: Collection[Mode]
    sentence: str
    explains: Explains
    cases: str

    def is_named(self, cell: cells.Cell, printed: str) -> bool:
        applies = cell.case.name in self.cases.split() and not cell.modes.isdisjoint(self.modes)
        return applies and re.search(self.sentence, printed) is not None


_METRICS_STAY = r"dropped \d+ metric|withholds all metrics"

CONFLICTS = (
    Conflict(
        PROTECTIONS,
        r"dropped .*other value",
        Explains.FAILURE,
        "actions configuration-overrides files large lifespan",
    ),
    Conflict(
        PROTECTIONS,
        r"dropped \d+ array",
        Explains.ARRAYS,
        "queries queries-unsent second-record-unsent",
    ),
    Conflict(PROTECTIONS, r"replies to queries keep only", Explains.ARRAYS, "records"),
    Conflict(
        PROTECTIONS,
        r"the train message has no arrays",
        Explains.FAILURE,
        "growing mods secure-aggregation state",
    ),
    Conflict(PROTECTIONS, r"only train, evaluate and query messages", Explains.FAILURE, "legacy-client"),
    Conflict(PROTECTIONS, r"the app failed; the client's log has its error", Explains.VALUES, "errors"),
    Conflict(
        PROTECTIONS,
        r"has another shape than the hub's",
        Explains.FAILURE,
        "strategy-FedXgbBagging strategy-FedXgbCyclic",
    ),
    Conflict(
        PROTECTIONS,
        r"records have other names than the ServerApp gets",
        Explains.FAILURE,
        "actions errors growing iterables mods push-pull state threads ttl",
    ),
    Conflict({Mode.MASKS}, r"dropped .*other value", Explains.FAILURE, "secure-aggregation"),
    Conflict(
        {Mode.MASKS},
        r"secure aggregation needs arrays of floats or integers",
        Explains.FAILURE,
        "growing mods secure-aggregation state",
    ),
    Conflict({Mode.MASKS}, r"which secure aggregation cannot add", Explains.FAILURE, "records"),
    Conflict({Mode.MASKS}, r"only their sum is real", Explains.ARRAYS, "second-record-unsent"),
    Conflict(
        {Mode.MASKS},
        r"Own.aggregate_train reads single updates",
        Explains.FAILURE,
        "own-aggregation own-mean",
    ),
    Conflict(
        {Mode.MASKS},
        r"uses Flower's older API|fetches updates one by one",
        Explains.FAILURE,
        "fedbuff legacy-cid legacy-client legacy-numpy",
    ),
    Conflict(
        {Mode.MASKS},
        r"needs each cluster's own update",
        Explains.FAILURE,
        "privacy strategy-Bulyan strategy-FedMedian strategy-FedTrimmedAvg strategy-FedXgbBagging "
        "strategy-FedXgbCyclic strategy-Krum strategy-MultiKrum strategy-QFedAvg "
        "strategy-DifferentialPrivacyServerSideAdaptiveClipping "
        "strategy-DifferentialPrivacyServerSideFixedClipping",
    ),
    Conflict(
        {Mode.PRIVATE},
        r"is private, so a training must state 1 to \d+ rounds",
        Explains.FAILURE,
        "configuration-overrides files growing iterables lifespan mods push-pull records threads ttl",
    ),
    Conflict(
        {Mode.PRIVATE},
        r"a private dataset answers no queries",
        Explains.FAILURE,
        "actions errors queries queries-unsent",
    ),
    Conflict(
        {Mode.PRIVATE},
        _METRICS_STAY,
        Explains.VALUES,
        "fedbuff legacy-cid legacy-numpy override-start strategy-FedAdam",
    ),
    Conflict(
        {Mode.PRIVATE}, r"integer arrays, such as counters, do not change", Explains.ARRAYS, "integer-buffers"
    ),
    Conflict({Mode.PRIVATE}, r"no metric leaves, because", Explains.VALUES, "legacy-cid"),
    Conflict({Mode.PRIVATE}, _METRICS_STAY, Explains.FAILURE, "several-starts"),
    Conflict({Mode.PRIVATE}, r"replies failed and counted as no change", Explains.VALUES, "privacy"),
)


def named(cell: cells.Cell, printed: str) -> list[Conflict]:
    return [conflict for conflict in CONFLICTS if conflict.is_named(cell, printed)]


def unexplained(cell: cells.Cell, expectation: flower.Expectation, outcome: simulation.Outcome) -> list[str]:
    """Return a line for each difference from Flower's result that no printed sentence explains."""
    explained = max((conflict.explains for conflict in named(cell, outcome.printed)), default=0)
    if outcome.result is None:
        return [] if explained >= Explains.FAILURE else ["the training failed"]
    arrays = comparison.differing_arrays(cell, expectation, outcome.result)
    values = comparison.differing_values(cell, expectation, outcome.result)
    return (arrays if explained < Explains.ARRAYS else []) + (values if explained < Explains.VALUES else [])
