"""The benchmark's own arithmetic: a table is only worth reading if it says what was measured."""

from typing import Any

import pytest

from tests.bench import report

MB = report.MB


def entry(model_bytes: int, median: float) -> dict[str, Any]:
    return {
        "model_bytes": model_bytes,
        "median": median,
        "lowest": median / 2,
        "highest": median * 2,
        "number": 9,
    }


GATE = {"model_bytes": 100 * MB, "round_seconds": 0.5, "seconds_per_gb": 2.5, "peak_bytes": 95 * MB}


def results(**changes: Any) -> dict[str, Any]:
    """A run that met every target."""
    spread = {"median": 2.0, "lowest": 1.9, "highest": 2.1, "number": 3}
    figures: dict[str, Any] = {
        "machine": {"date": "2026-01-01", "cores": "2"},
        "round_seconds": {
            "hanse": [entry(MB, 0.014), entry(100 * MB, 0.7)],
            "flower": [entry(MB, 12.0), entry(100 * MB, 20.0)],
            "channel": [entry(MB, 0.010), entry(100 * MB, 0.6)],
            "nothing_kept": [entry(MB, 0.016), entry(100 * MB, 0.75)],
            "not_recorded": [entry(MB, 0.020), entry(100 * MB, 1.0)],
        },
        "aggregator_peak_bytes": [
            {"model_bytes": MB, "clients": 2, "peak_bytes": 130 * MB},
            {"model_bytes": 10 * MB, "clients": 2, "peak_bytes": 170 * MB},
            {"model_bytes": 10 * MB, "clients": 32, "peak_bytes": 175 * MB},
            {"model_bytes": 100 * MB, "clients": 2, "peak_bytes": 270 * MB},
        ],
        "client_peak_bytes": [
            {"model_bytes": MB, "peak_bytes": 130 * MB},
            {"model_bytes": 100 * MB, "peak_bytes": 340 * MB},
        ],
        "gate": [GATE],
        "many_processes": spread | {"clients": 40, "median": 0.09},
        "hospitals": {"first_round_seconds": spread, "rounds_seconds": spread | {"median": 0.5}},
        "growth": {
            name: {"rounds": 100, "seconds": 1.1, "memory": 1.1} for name in ("short_rounds", "many_clusters")
        },
        "change_seconds": 0.004,
        "left_out": [],
    }
    return figures | changes


def verdicts(measured: dict[str, Any]) -> dict[str, str]:
    return {target.text: target.verdict for target in report.targets(measured)}


@pytest.mark.parametrize(
    "changes, missed",
    [
        ({"gate": [GATE | {"seconds_per_gb": 3.1}]}, "a gate's processor time"),
        ({"gate": [GATE | {"peak_bytes": 111 * MB}]}, "a gate's memory"),
        (
            {
                "round_seconds": results()["round_seconds"]
                | {"hanse": [entry(MB, 0.016), entry(100 * MB, 0.7)]}
            },
            "a round at 1 MB, against the bare channel",
        ),
        (
            {
                "round_seconds": results()["round_seconds"]
                | {"hanse": [entry(MB, 0.014), entry(100 * MB, 0.73)]}
            },
            "a round at 100 MB, against the bare channel",
        ),
        (
            {
                "aggregator_peak_bytes": [
                    {"model_bytes": MB, "clients": 2, "peak_bytes": 130 * MB},
                    {"model_bytes": 100 * MB, "clients": 8, "peak_bytes": 279 * MB},
                ]
            },
            "the aggregator's memory for a model of 100 MB",
        ),
    ],
)
def test_a_missed_target_is_said_to_be_missed(changes: dict[str, Any], missed: str) -> None:
    """No figure beyond its limit is called met."""
    assert verdicts(results(**changes))[missed] == "not met"


def test_what_was_not_measured_is_not_called_met() -> None:
    """A measurement that was left out has no verdict but that."""
    names = ("hanse", "nothing_kept", "not_recorded", "flower", "channel")
    bare: dict[str, Any] = {name: [] for name in names}
    nothing: dict[str, Any] = {
        "aggregator_peak_bytes": [],
        "client_peak_bytes": [],
        "gate": [],
        "many_processes": {},
        "hospitals": {},
        "growth": {},
        "change_seconds": None,
    }
    judged = verdicts(results(round_seconds=bare, **nothing))
    assert set(judged.values()) == {"not measured"}
