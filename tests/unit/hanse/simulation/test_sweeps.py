"""How many runs of a sweep share a machine."""

import pytest

from hanse.simulation import sweeps


@pytest.mark.parametrize(
    ("edges", "cores", "is_pooled", "runs"),
    [(10, 2, True, 2), (16, 8, True, 8), (10, 2, False, 1), (1000, 8, True, 1), (10, 256, True, 64)],
)
def test_only_small_pooled_runs_get_a_core_each(edges: int, cores: int, is_pooled: bool, runs: int) -> None:
    assert sweeps.count_parallel_runs(edges, cores, is_pooled=is_pooled) == runs
