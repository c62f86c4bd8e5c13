"""The rounds in which an owner's data changed, as a card lists them."""

import pathlib

from coordinator.aggregator.recording import rounds_file
from coordinator.models import data_changes
from federation.models import round_history


def record(number: int, **revisions: int) -> round_history.Round:
    replies = {
        name: round_history.Reply("Reported", data_revision=count) for name, count in revisions.items()
    }
    phases = {name: round_history.Phase(clusters=replies) for name in ("Train", "Evaluate")}
    return round_history.Round(round=number, phases=phases)


def test_each_change_is_listed_once_also_by_a_restarted_aggregator(tmp_path: pathlib.Path) -> None:
    revisions = [(0, 0), (1, 0), (1, 0), (0, 1), (3, 1)]  # in round 4, a stored reply of the first client
    for number, (bern, graz) in enumerate(revisions, 1):
        file = rounds_file.RoundsFile(tmp_path / "rounds.jsonl")
        file.append(record(number, bern=bern, graz=graz))
        file.close()
    on_card = data_changes.to_card(file.data_changes)
    assert [(change["cluster"], change["round"]) for change in on_card] == [
        ("bern", 2),
        ("graz", 4),
        ("bern", 5),
    ]
    assert "bern by round 2, graz by round 4" in data_changes.describe(on_card)[0]
    assert data_changes.describe([]) == []


def test_an_edge_cannot_fill_a_card() -> None:
    changes = ()
    for number in range(1, 1100):
        changes = data_changes.extend(changes, record(number, bern=number))
    assert len(changes) == 1000
