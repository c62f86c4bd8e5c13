"""Clusters that keep returning the arrays that they were sent get a warning, and no others do."""

from pathlib import Path

import pytest

from coordinator.aggregator.recording import rounds_file
from coordinator.aggregator.updates import echoes
from coordinator.models import unchanged_replies
from federation.flower import secagg
from federation.models import round_history
from federation.wire import hanse_pb2 as pb


def header(
    *digests: bytes, kind: str = "train", shape: tuple = (3,), examples: int = 9, **fields
) -> pb.MessageHeader:
    message = pb.MessageHeader(message_type=kind, **fields)
    arrays = message.records.add(name="arrays").arrays
    for place, digest in enumerate(digests):
        arrays.entries.add(name=str(place), digest=digest, length_bytes=140, shape=shape)
    message.records.add(name="metrics").metrics.entries.add(name="num-examples").value.integer = examples
    return message


MODEL = header(b"body", b"head")


@pytest.mark.parametrize(
    ("sent", "reply", "want"),
    [
        pytest.param(MODEL, MODEL, True, id="all arrays"),
        pytest.param(MODEL, header(b"head"), True, id="the only array that the app returns"),
        pytest.param(MODEL, header(b"body", b"head", notices=["MetricsWithheld"]), True, id="through a gate"),
        pytest.param(MODEL, header(b"body", b"trained"), False, id="frozen layers"),
        pytest.param(MODEL, header(b"body", b"head", b"sums"), False, id="sums next to the model"),
        pytest.param(MODEL, header(b"body", b"head", notices=["ArraysWithheld"]), False, id="withheld"),
        pytest.param(MODEL, header(b"body", b"head", examples=0), False, id="no rows"),
        pytest.param(MODEL, header(), False, id="no arrays"),
        pytest.param(header(b"x", shape=(0,)), header(b"x", shape=(0,)), False, id="empty arrays"),
        pytest.param(header(b"body", kind="evaluate"), header(b"body"), False, id="an evaluation"),
    ],
)
def test_only_a_reply_without_any_new_array_is_an_echo(sent, reply, want: bool) -> None:
    assert echoes.is_echo(sent, reply) is want


def test_a_masked_reply_is_not_compared() -> None:
    sent = header(b"body", b"head")
    sent.records.add(name=secagg.RECORD_NAME)
    assert not echoes.is_echo(sent, MODEL)


REPLIES = {
    "=": round_history.Reply("Reported", seconds=1, is_unchanged=True),
    "r": round_history.Reply("Reported", seconds=1, is_repeated=True),
    "b": round_history.Reply("Reported", seconds=1, is_unchanged=True, is_repeated=True),
    "+": round_history.Reply("Reported", seconds=1),
    "?": round_history.Reply("Reported"),  # from the journal
    "x": round_history.Reply("ClientAppFailed", seconds=1),
}


def warn(path: Path, numbers: list[int], **rounds_by_cluster: str) -> str:
    """Return the warning of an aggregator that restarts after each round."""
    for place, number in enumerate(numbers):
        clusters = {name: REPLIES[signs[place]] for name, signs in rounds_by_cluster.items()}
        file = rounds_file.RoundsFile(path)
        file.append(round_history.Round(number, phases={"Train": round_history.Phase(clusters=clusters)}))
        file.close()
    return " ".join(unchanged_replies.describe(file.unchanged))


def test_a_streak_outlasts_restarts_and_ends_with_a_change(tmp_path: Path) -> None:
    warning = warn(tmp_path / "rounds", [1, 2, 3, 4], idle="=?x=", late="+===", once="+++=", mended="==+?")
    assert warning.startswith(
        "Warning: idle, late returned the received arrays unchanged in the last 2 or more"
    )


def test_a_repeated_round_counts_once(tmp_path: Path) -> None:
    assert warn(tmp_path / "rounds", [1, 1], idle="==") == ""


def test_a_reply_that_is_exempt_from_one_comparison_is_exempt_from_both() -> None:
    assert echoes.list_digests(MODEL, header(b"body", b"mine")) == {b"body", b"mine"}
    for reply in (header(b"mine", examples=0), header(b"mine", notices=["Rounded"])):
        assert not echoes.list_digests(MODEL, reply)


def test_an_edge_that_repeats_itself_gets_one_warning(tmp_path: Path) -> None:
    warning = warn(tmp_path / "rounds", [1, 2, 3, 4], stuck="+rrr", idle="=bbb", once="+++r", mended="+rr+")
    first, second = warning.split(" Warning: ")
    assert first.startswith("Warning: idle returned the received arrays unchanged in the last 4 rounds")
    assert second.startswith("stuck sent the same arrays as in the round before in the last 3 rounds")
