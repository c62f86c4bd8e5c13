"""A sweep over seeds compares settings by their mean."""

import pytest

from hanse.simulation import seed_groups


def outcomes(seed: str = "seed", **values_by_rate: list) -> list[seed_groups.Outcome]:
    return [
        seed_groups.Outcome(f"{rate}-{number}", {seed: str(number), "rate": rate}, value)
        for rate, values in values_by_rate.items()
        for number, value in enumerate(values)
    ]


@pytest.mark.parametrize("seed", ["seed", "split-seed", "random_state", "spec.strategy.parameters.seed"])
def test_the_luckiest_run_does_not_win(seed: str) -> None:
    runs = outcomes(seed, lucky=[0.95, 0.5, 0.5], steady=[0.8, 0.7, 0.9])
    steady, lucky = seed_groups.group(runs, is_maximised=True)
    assert (steady.label, steady.mean, steady.deviation) == (
        "rate=steady",
        pytest.approx(0.8),
        pytest.approx(0.1),
    )
    assert lucky.document()["runs"] == ["lucky-0", "lucky-1", "lucky-2"]
    assert seed_groups.group(runs, is_maximised=False) == [lucky, steady]


def test_settings_with_which_a_seed_fails_come_last() -> None:
    runs = outcomes(broken=[None, float("nan")], fragile=[0.99, None], steady=[0.6, 0.6])
    ranked = seed_groups.group(runs, is_maximised=True)
    assert [(group.settings["rate"], group.mean, group.deviation) for group in ranked] == [
        ("steady", 0.6, 0.0),
        ("fragile", 0.99, None),
        ("broken", None, None),
    ]


def test_without_a_varying_seed_there_are_no_groups() -> None:
    assert seed_groups.group(outcomes(fast=[0.9], slow=[0.8]), is_maximised=True) == []
    assert seed_groups.group(outcomes("seedlings", fast=[0.9, 0.8]), is_maximised=True) == []
