"""The notices of gates in a training's history."""

import pathlib

from coordinator.aggregator.recording import rounds_file
from federation.api.owner_rules import release, release_words
from federation.models import round_history


def record(number: int, **notices: tuple[str, ...]) -> round_history.Round:
    replies = {name: round_history.Reply("Reported", notices=words) for name, words in notices.items()}
    return round_history.Round(number, phases={"Train": round_history.Phase(clusters=replies)})


def test_a_restarted_aggregator_still_reports_the_notices_of_earlier_rounds(tmp_path: pathlib.Path) -> None:
    first = rounds_file.RoundsFile(tmp_path / "rounds")
    first.append(record(1, north=("Clipped", "OfALaterVersion"), south=()))
    first.close()
    second = rounds_file.RoundsFile(tmp_path / "rounds")
    second.append(record(2, north=(), east=("Clipped",), south=("MetricsWithheld",)))
    second.close()
    assert release_words.about_notices(second.notices) == [
        "At east, north, updates reach release.clipNorm, which scales larger ones down.",
        "At south, the egress policy withholds all metrics.",
    ]


def test_each_notice_has_a_sentence() -> None:
    assert set(release_words.NOTICES) == set(release.Notice)
