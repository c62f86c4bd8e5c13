"""What depends on how a training aggregates: plainly, with one trainer, or with masks."""

from __future__ import annotations

import contextlib
import dataclasses
import pathlib
from collections.abc import Callable
from typing import Protocol, TypeVar

from flwr.app import Context
from flwr.serverapp import ServerApp

from coordinator.aggregator.journal import masked_attempts
from coordinator.aggregator.masked import masked_grid
from coordinator.aggregator.serverapp import grid, one_trainer
from federation.api import training
from federation.flower import averages, kept_rounds

_Grid = TypeVar("_Grid", bound=grid.HanseGrid)


class GridBuilder(Protocol):
    def __call__(self, kind: type[_Grid], /) -> _Grid: ...


@dataclasses.dataclass(frozen=True)
class Conclusion:
    """What secure aggregation adds to the end of a training.

    Attributes:
        failed_attempt: The attempt in which the training has ended, for a retry.
        is_round_final: A retry cannot repeat the round in which the training has failed.
        notes: Sentences about what masks have changed.
    """

    failed_attempt: masked_attempts.Attempt | None = None
    is_round_final: bool = False
    notes: tuple[str, ...] = ()


class Aggregation:
    """The ServerApp reads each reply as its cluster has sent it.

    has_fast_average: whether Hanse's average gives the result of the installed Flower.
    """

    def __init__(self, app_grid: grid.HanseGrid, spool: pathlib.Path, *, has_fast_average: bool) -> None:
        self.grid, self._spool, self._has_fast_average = app_grid, spool, has_fast_average

    def call(self, app: ServerApp, context: Context) -> None:
        averaging = averages.used(self._spool) if self._has_fast_average else contextlib.nullcontext()
        with contextlib.suppress(kept_rounds.RoundsOver), averaging:
            app(self.grid, context)

    def conclude(self) -> Conclusion:
        return Conclusion()


class MaskedAggregation(Aggregation):
    """The ServerApp gets placeholders for a sum. plain_ids: see `MaskedGrid.fix_members`."""

    grid: masked_grid.MaskedGrid

    def __init__(self, app_grid: masked_grid.MaskedGrid, spool: pathlib.Path, plain_ids: int) -> None:
        super().__init__(app_grid, spool, has_fast_average=True)
        self._plain_ids = plain_ids

    def call(self, app: ServerApp, context: Context) -> None:
        self.grid.fix_members(self._plain_ids)
        with (
            contextlib.suppress(kept_rounds.RoundsOver),
            averages.used(self._spool, self.grid.supervisor.for_flowers_average),
        ):
            app(self.grid, context)
        self.grid.check_result({})

    def conclude(self) -> Conclusion:
        return Conclusion(self.grid.failed_attempt, self.grid.is_round_final, tuple(self.grid.notes()))


def choose(
    spec: training.FederatedTrainingSpec,
    build_grid: GridBuilder,
    spool: pathlib.Path,
    *,
    node_of: Callable[[str], int],
    plain_ids: int,
    has_fast_average: bool,
) -> Aggregation:
    """Return the aggregation that a spec asks for. node_of: returns the node id of a cluster."""
    if spec.masks_updates:
        return MaskedAggregation(build_grid(masked_grid.MaskedGrid), spool, plain_ids)
    if not spec.clusters.train_only:
        return Aggregation(build_grid(grid.HanseGrid), spool, has_fast_average=has_fast_average)
    app_grid = build_grid(one_trainer.OneTrainerGrid)
    app_grid.trainer = node_of(spec.clusters.train_only)
    return Aggregation(app_grid, spool, has_fast_average=has_fast_average)
