"""The times of each cluster, against sums that are easy to do in the head."""

from typing import Any

import pytest

from coordinator.models.training_view import Training
from federation.models import round_history
from federation.models.round_history import Phase, Reply, Round
from hanse.cli.training import usage_table
from hanse.results import usage

OVERRIDE = {"selector": {}, "processes": 4, "resources": {"limits": {"nvidia.com/gpu": "4"}}}
CLUSTERS = [
    {"name": "fast", "state": "Ready", "override": 0, "processes": 4},
    {"name": "slow", "state": "Ready"},
]
FAST = Reply(seconds=700, working_seconds=600)


def summarize(*rounds: dict[str, Reply]) -> dict[str, Any]:
    training = Training({"spec": {"client": {"overrides": [OVERRIDE]}}, "status": {"clusters": CLUSTERS}})
    records = [
        Round(1, seconds=3600, phases={"Train": Phase(seconds=3500, clusters=replies)}) for replies in rounds
    ]
    return usage.summarize(training, map(usage.measure_round, records))


def test_gpus_count_while_they_wait_for_the_straggler() -> None:
    slow = Reply(seconds=3400, working_seconds=3300)
    result = summarize({"fast": FAST, "slow": slow}, {"slow": slow}, {"fast": FAST, "slow": slow})
    figures = [(row["workedSeconds"], row["waitedSeconds"], row["gpuHours"]) for row in result["clusters"]]
    assert figures == [(1200, 9600, 12), (9900, 900, 0)]
    text = " ".join(" ".join(usage_table.render(result)).split())
    assert "fast 4 20 min 2.7 h 3.0 h 12.00 nvidia.com/gpu=4" in text
    assert "The straggler is slow. It took 90 min longer" in text


@pytest.mark.parametrize(
    ("limits", "hours"),
    [
        ({"nvidia.com/gpu": "2", "vpc.amazonaws.com/efa": "4"}, 2),
        ({"example.org/gpu-memory": "8Gi"}, 1),
        ({"nvidia.com/gpu": "1", "nvidia.com/gpumem": "3000"}, 1),
        ({"nvidia.com/mig-1g.5gb": "2", "amd.com/cpx_nps4": "3"}, 5),
        ({"cpu": "8"}, 0),
    ],
)
def test_gpu_hours_count_only_cards(limits: dict[str, str], hours: int) -> None:
    training = Training(
        {"spec": {"client": {"resources": {"limits": limits}}}, "status": {"clusters": CLUSTERS[1:]}}
    )
    one_hour = Round(1, seconds=3600, phases={"Train": Phase(seconds=3500, clusters={"slow": FAST})})
    (row,) = usage.summarize(training, [usage.measure_round(one_hour)])["clusters"]
    assert row["gpuHours"] == hours


def test_a_cluster_that_misses_the_deadline_is_the_straggler_without_a_measured_time() -> None:
    result = summarize({"fast": FAST, "slow": Reply("DeadlineExceeded")})
    assert result["straggler"] == "slow"
    assert [row["isMeasured"] for row in result["clusters"]] == [True, False]


def test_similar_clusters_and_a_single_one_have_no_straggler() -> None:
    assert summarize({"fast": FAST, "slow": Reply(seconds=720)})["straggler"] is None
    assert summarize({"fast": FAST})["straggler"] is None


def test_a_round_without_the_clusters_parts_gives_no_times() -> None:
    result = summarize({})
    assert result["rounds"] == 0 and "workedSeconds" not in result["clusters"][0]


def test_idle_gpus_get_a_suggestion_and_a_stopped_client_holds_none() -> None:
    slow = Reply(seconds=3400, working_seconds=3300)
    assert "set spec.client.stopAfterIdleSeconds" in "".join(
        usage_table.render(summarize({"fast": FAST, "slow": slow}))
    )

    client = {"overrides": [OVERRIDE], "stopAfterIdleSeconds": 60}
    training = Training({"spec": {"client": client}, "status": {"clusters": CLUSTERS}})
    records = [
        Round(1, seconds=3600, phases={"Train": Phase(clusters=replies)}, stopped_seconds={"fast": stopped})
        for replies, stopped in (({"fast": FAST}, 2700), ({"slow": slow}, 3600)) * 2
    ]
    lines = map(round_history.to_line, records)
    result = usage.summarize(training, map(usage.measure_round, map(round_history.from_line, lines)))
    assert (result["clusters"][0]["heldSeconds"], result["clusters"][0]["gpuHours"]) == (1800, 2)
    assert result["idleGpuClusters"] == []
