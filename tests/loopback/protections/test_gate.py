"""The fields that the gate enforces on each reply. Times are those of a virtual clock."""

import math
import pathlib
from typing import Any

import numpy as np
import pytest

from federation.api import policy
from tests.fakes import owned_edge, trainers
from tests.fakes.filtered_edge import message, records
from tests.fakes.owned_edge import UNIT_EPSILON, Answer, OwnedEdge, exchange

owned, sets = owned_edge.owned, pytest.mark.sets

MODEL = {"weights": [0.0, 0.0], "count": [0]}
UPDATE = records({"weights": [3.0, 4.0], "count": [50]}, accuracy=0.123456, age=61.0, **{"num-examples": 31})
WIDE = {"weights": np.zeros(20_000)}
"""A measured noise is within 3 % of the true one in all but one of 10^8 cases."""


def train(edge: OwnedEdge, count: int = 1, seconds: float = 0.25) -> list[Answer]:
    edge.set(rule={"release": {"arrays": ["*"]}})
    return exchange(edge, [message(f"m{n}", MODEL, round_=n + 1) for n in range(count)], UPDATE, seconds)


def in_release(fields: dict, *values: Any) -> Any:
    return pytest.param(*values, marks=sets(rule={"release": fields}), id=str(fields))


@sets(rule={"release": {"arrays": ["w*"]}})
def test_only_the_named_arrays_leave(owned: OwnedEdge) -> None:
    (answer,) = exchange(owned, [message("m", MODEL)], UPDATE)
    assert (list(answer.arrays["weights"]), list(answer.arrays["count"])) == ([3, 4], [0])


@pytest.mark.parametrize(
    ("weights", "count"),
    [
        in_release({"clipNorm": "2.5"}, [1.5, 2], 2),
        in_release({"integerClipNorm": "7.5"}, [3, 4], 7),
        in_release({"roundTo": "4"}, [0, 4], 48),
    ],
)
def test_changes_are_clipped_and_rounded(owned: OwnedEdge, weights: list, count: int) -> None:
    (answer,) = train(owned)
    assert (answer.arrays["weights"], answer.arrays["count"][0]) == (pytest.approx(weights), count)


@sets(rule={"release": {"integerMetrics": ["accuracy"]}})
def test_a_fraction_in_an_integer_metric_stops_the_reply(owned: OwnedEdge) -> None:
    (answer,) = train(owned)
    assert answer.error and not answer.reply.header.has_content


@sets(rule={"release": {"filters": [{"name": "shift", "settings": {"by": "10"}}]}})
def test_an_installed_filter_gets_its_settings(
    owned: OwnedEdge, tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "ward_filters.py").write_text(
        "def shift(reply, settings):\n    return reply.with_changes(lambda c: c + float(settings['by']))\n"
    )
    (tmp_path / "ward-1.dist-info").mkdir()
    (tmp_path / "ward-1.dist-info/entry_points.txt").write_text(
        "[hanse.filters]\nshift = ward_filters:shift\n"
    )
    monkeypatch.syspath_prepend(tmp_path)
    (answer,) = train(owned)
    assert list(answer.arrays["weights"]) == [13, 14] and "shift" in answer.reply.header.filters


@pytest.mark.parametrize(
    ("first", "last"),
    [
        in_release({}, {}, {"accuracy": 0.1235}),
        in_release({"metrics": "Never"}, {}, {}),
        in_release({"metrics": "EachRound"}, {"accuracy": 0.1235}, {"accuracy": 0.1235}),
        in_release({"metricNames": ["age"]}, {}, {"age": 61}),
        in_release(
            {"metricNames": ["age", "accuracy"], "eachRoundMetrics": ["age"]},
            {"age": 61},
            {"age": 61, "accuracy": 0.1235},
        ),
        in_release({"eachRoundMetrics": ["age"]}, {}, {"accuracy": 0.1235}),
        in_release({"metrics": "Never", "eachRoundMetrics": ["accuracy"]}, {}, {}),
        in_release({"metricDecimals": 1}, {}, {"accuracy": 0.1}),
    ],
)
def test_only_the_allowed_metrics_leave(owned: OwnedEdge, first: dict, last: dict) -> None:
    owned.set(assignment={"rounds": 2})
    weight = {"num-examples": owned_edge.EXAMPLES}
    assert [answer.metrics for answer in train(owned, 2)] == [first | weight, last | weight]


@sets(rule={"release": {"metricRecord": "scores"}}, dataset={"declare": {"examples": 700}})
def test_the_owner_names_the_record_and_the_count(owned: OwnedEdge) -> None:
    (answer,) = train(owned)
    assert answer.content["scores"]["num-examples"] == 700 and "metrics" not in answer.content


@pytest.mark.parametrize(
    "leaves",
    [
        in_release({"maximumArrayBytes": "24"}, [True]),
        in_release({"maximumArrayBytes": "23"}, [False]),
        in_release({"maximumReplies": 2}, [True, True, False]),
        in_release({"minimumExamples": 31}, [True]),
        in_release({"minimumExamples": 32}, [False]),
        in_release({"replyDeadlineSeconds": 8}, [True]),
        in_release({"replyDeadlineSeconds": 6}, [False]),
    ],
)
def test_a_reply_beyond_a_limit_is_stopped(owned: OwnedEdge, leaves: list[bool]) -> None:
    assert [not answer.error for answer in train(owned, len(leaves), seconds=7)] == leaves


@sets(rule={"release": {"repliesPerRound": 1}})
def test_an_approval_bounds_the_replies(owned: OwnedEdge) -> None:
    owned.set(rule={"approval": "Manual"}, annotations={policy.APPROVAL_ANNOTATION: "lab/study"})
    assert [not answer.error for answer in train(owned, 12)] == [True] * 11 + [False]


@sets(rule={"release": {"replyIntervalSeconds": 13}})
def test_a_reply_waits_for_the_time_grid(owned: OwnedEdge) -> None:
    assert train(owned, seconds=14)[0].seconds == 26


@sets(rule={"limits": {"egressBytesPerDay": "400k"}})
def test_replies_wait_when_the_bytes_of_the_day_are_used(owned: OwnedEdge) -> None:
    owned.set(rule={"release": {"arrays": ["*"]}})
    assert len(exchange(owned, [message(name, WIDE) for name in "abc"], records(WIDE))) == 2


# -- private datasets


def in_privacy(fields: dict, *values: Any) -> Any:
    return pytest.param(*values, marks=sets(dataset={"privacy": fields}), id=str(fields))


def promised(**fields: str) -> dict:
    return {"privacy": {"differentialPrivacy": fields}}


@pytest.mark.promise("An update has the noise that the manifests of its owner and its training ask for")
@pytest.mark.parametrize(
    "deviation",
    [
        # The sensitivity is twice the clipping norm. The multipliers of the noise are dp-accounting's.
        in_privacy({"epsilon": UNIT_EPSILON}, 0.2 / 30),
        in_privacy({"epsilon": "4.474694", "delta": "1e-9"}, 0.2 / 30 * 6 / math.sqrt(20)),
        in_privacy({"epsilon": UNIT_EPSILON, "parts": 4}, 0.2 / 4),
        in_release({"arrays": ["*"], "epsilon": "1"}, 0.2 / 30 * 3.7306),
        in_release({"arrays": ["*"], "epsilon": "1", "clipNorm": "2"}, 4 / 30 * 3.7306),
        pytest.param(0.2 / 30 * 3.7306, marks=sets(training=promised(epsilon="1"))),
        pytest.param(1 / 30 * 3.7306, marks=sets(training=promised(epsilon="1", clippingNorm="0.5"))),
    ],
)
def test_an_update_has_the_noise_of_its_budget(owned: OwnedEdge, deviation: float) -> None:
    owned.set(dataset={"privacy": {"unit": "Record", "metrics": [], "turnSeconds": 1}})
    first, second = exchange(owned, [message("a", WIDE), message("b", WIDE, round_=2)], records(WIDE))
    assert first.arrays["weights"].std() == pytest.approx(deviation, rel=0.03)
    assert "budget allows no further reply" in second.error


@sets(rule=owned_edge.TRAINER)
def test_a_trainers_sum_is_divided_by_the_declared_persons(owned: OwnedEdge) -> None:
    owned.set(dataset={"privacy": {"unit": "Record", "epsilon": UNIT_EPSILON, "metrics": []}})
    owned.set(rule={"release": {"arrays": ["*"], "clipNorm": "0.1"}})  # its filter must not clip the sum
    (answer,) = exchange(owned, [message("a", WIDE)], trainers.sums({"weights": WIDE["weights"] + 2**20}))
    weights = answer.arrays["weights"]
    assert (weights.mean(), weights.std()) == pytest.approx((1.6 / 40, 0.2 / 40), rel=0.03)


@sets(dataset={"privacy": {"metrics": [{"name": "age", "minimum": "20", "maximum": "100"}]}})
def test_a_private_metric_has_its_range_and_states_its_noise(owned: OwnedEdge) -> None:
    privacy = {"unit": "Record", "epsilon": UNIT_EPSILON}
    owned.set(rule=owned_edge.TRAINER, dataset={"privacy": privacy, "declare": {"examples": 1000}})
    (answer,) = exchange(
        owned, [message("a", {}, "evaluate")], trainers.sums({}, age=1000 * 2**15, accuracy=0)
    )
    (noise,) = answer.reply.header.metric_noise
    assert (noise.name, noise.minimum, noise.maximum) == ("age", 20, 100)
    assert noise.deviation == pytest.approx(80 / 1000 / math.sqrt(0.1))
    assert answer.metrics == {"age": pytest.approx(80, abs=6 * noise.deviation), "num-examples": 1000}


@pytest.mark.parametrize(
    ("is_trainer", "seconds"),
    [
        in_privacy({"turnSeconds": 7}, True, 7 + 2),
        in_privacy({"turnSeconds": 7, "parts": 5, "copiesAtOnce": 2}, False, 3 * 7 + 2),
        in_privacy({"replyTime": "WhenReady"}, True, 0.25),
    ],
)
def test_a_private_reply_leaves_after_its_turns(owned: OwnedEdge, is_trainer: bool, seconds: float) -> None:
    owned.set(rule=owned_edge.TRAINER if is_trainer else {}, dataset={"privacy": {"unit": "Record"}})
    (answer,) = exchange(owned, [message("a", MODEL)], trainers.sums(MODEL))
    assert answer.arrays and seconds <= answer.seconds <= seconds + 1


@pytest.mark.promise("A private training that repeats a round still completes within its budget")
@pytest.mark.parametrize(
    ("rounds", "costs"),
    [
        ([1, 2, 2, 3], [0.3, 0.3, 0.15, 0.15, 0.1]),
        ([1, 1, 1, 2, 3], [0.3, 0.2, 0.4 / 3, 0.4 / 3, 0.4 / 3, 0.1]),
        ([1, 2, 3, 3], [0.3, 0.3, 0.3, 0.05, 0.05]),
    ],
)
def test_a_repeated_round_spreads_the_remaining_budget(
    owned: OwnedEdge, rounds: list[int], costs: list[float]
) -> None:
    """Each message meets a restarted gate. The budget is 1, and the last cost is that of the metrics."""
    privacy = {"unit": "Record", "epsilon": UNIT_EPSILON, "replyTime": "WhenReady"}
    owned.set(rule=owned_edge.TRAINER, dataset={"privacy": privacy}, assignment={"rounds": 3})
    sent = [message(f"m{place}", WIDE, round_=number) for place, number in enumerate([*rounds, 4])]
    sent += [message("metrics", {}, "evaluate", 3), message("once more", WIDE, round_=3)]
    *updates, further, evaluation, repeated = (
        exchange(owned, [item], trainers.sums(WIDE))[0] for item in sent
    )
    measured = [(0.2 / 40 / update.arrays["weights"].std()) ** 2 for update in updates]
    measured.append((1 / 40 / evaluation.reply.header.metric_noise[0].deviation) ** 2)
    assert measured == pytest.approx(costs, rel=0.06)
    assert further.error and repeated.error
