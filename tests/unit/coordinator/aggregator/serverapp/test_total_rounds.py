"""Tests for the number of rounds, and for raises of this number at any time."""

from __future__ import annotations

from pathlib import Path

import pytest

from coordinator.aggregator import progress_collector
from coordinator.aggregator.journal import database
from coordinator.aggregator.serverapp import total_rounds

FACTS = {"training": "cardiology/hospitals", "uid": "uid-3"}


def process(directory: Path, rounds: int, *raised: int, played: int) -> int:
    """The number of rounds after an aggregator has finished some and has received these raises."""
    journal = database.Journal(directory, FACTS)
    try:
        counted = total_rounds.Total(rounds, journal, progress_collector.Collector())
        for number in raised:
            counted.raised(number)
        return counted.after(played)
    finally:
        journal.close()


@pytest.mark.parametrize(
    ("raised", "want"), [((), 3), ((5,), 5), ((5, 4), 5), ((2,), 3), ((0,), 3), ((4, 9), 9)], ids=str
)
def test_after_the_last_round(raised: tuple[int, ...], want: int, tmp_path: Path) -> None:
    """The largest requested number counts. A hub that does not know the number sends 0."""
    assert process(tmp_path, 3, *raised, played=3) == want


def test_another_process_plays_as_many(tmp_path: Path) -> None:
    """What was acted upon stays, also if the manifest that the next one is given is an older one."""
    assert process(tmp_path, 3, 5, played=3) == 5
    assert process(tmp_path, 3, played=3) == 5
    assert process(tmp_path, 7, played=5) == 7
    assert process(tmp_path, 3, played=7) == 7


def test_what_comes_after_the_end_changes_nothing(tmp_path: Path) -> None:
    """Nobody plays those rounds; neither the journal nor the status has them."""
    journal, collector = database.Journal(tmp_path, FACTS), progress_collector.Collector()
    counted = total_rounds.Total(3, journal, collector)
    collector.set_total(counted.rounds)
    counted.raised(4)
    assert collector.report(with_history=True).rounds_total == 4
    assert counted.after(3) == 4
    assert counted.after(4) == 4
    counted.raised(9)
    assert (counted.rounds, collector.report(with_history=True).rounds_total) == (4, 4)
    journal.close()
    assert process(tmp_path, 3, played=4) == 4
