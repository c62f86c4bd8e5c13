"""Sizes are compared with their limits before a round is sent."""

from __future__ import annotations

import contextlib
import dataclasses
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from flwr.app import ArrayRecord
from flwr.serverapp.strategy import FedAvg

from coordinator.aggregator import progress_collector
from coordinator.aggregator.journal import database
from coordinator.aggregator.rounds import round_rules
from coordinator.aggregator.sizing import checks, monitor
from federation.api import training
from federation.wire import hanse_pb2 as pb
from federation.wire import limits as wire_limits
from federation.wire.bandwidth import rates
from federation.wire.encoding import npy

MB, GB, GIB = 10**6, 10**9, 2**30
DEFAULTS = checks.Limits(message=4 * GIB, update=2 * GIB, work_directory=32 * GIB)
RESNET = checks.Sizes(model_bytes=45 * MB, round_bytes=225 * MB, free_bytes=10 * GIB, total_rounds=200)


def describe(limits: checks.Limits = DEFAULTS, **changes: Any) -> str:
    findings = checks.check_sizes(dataclasses.replace(RESNET, **changes), limits)
    return " ".join(f"{finding.reason}: {finding.message}" for finding in findings)


def test_a_journal_without_snapshots_names_its_cause_and_the_round() -> None:
    journal = checks.JournalState(obstacle="app.best has changed")
    assert describe() == ""
    assert describe(journal=journal) == (
        "JournalGrows: The journal keeps every reply, because app.best has changed. It grows by 225.0 MB in "
        "each round, and its volume will be full in round 48. Free 32Gi there, or enlarge the volume by that "
        "much."
    )
    assert "Keep it." in describe(
        journal=checks.JournalState(obstacle="app.best has changed", remedy="Keep it.")
    )
    assert "has room for all 200 rounds" in describe(journal=journal, free_bytes=42 * GIB)
    assert describe(journal=journal, round_bytes=1000) == ""


def test_kept_checkpoints_count_for_volume_and_scratch_space() -> None:
    findings = describe(journal=checks.JournalState(file_bytes_per_round=45 * MB), total_rounds=1000)
    assert "The journal needs about 45.5 GB" in findings
    assert "aggregator_scratch_size to at least 43Gi" in findings


def test_fedadam_needs_more_memory() -> None:
    limits = dataclasses.replace(DEFAULTS, server_memory=GIB // 4, clients=(checks.ClientLimit(GIB // 4),))
    assert describe(limits) == ""
    assert "spec.server.resources.limits.memory to at least 735Mi" in describe(limits, is_fedopt=True)


def test_a_peak_near_the_limit_gets_a_warning_whose_advice_ends_it() -> None:
    limits = dataclasses.replace(DEFAULTS, server_memory=820 * 2**20)
    assert describe(limits, peak_bytes=600 * 2**20) == ""
    assert "limits.memory to at least 1000Mi" in describe(limits, peak_bytes=800 * 2**20)
    assert describe(dataclasses.replace(limits, server_memory=1000 * 2**20), peak_bytes=800 * 2**20) == ""


def test_fedavgm_is_warned_of_before_it_takes_its_memory() -> None:
    assert "limits.memory" in describe(
        dataclasses.replace(DEFAULTS, server_memory=GIB // 4), has_momentum=True
    )


def test_7b_parameters_fit_by_the_settings_of_the_manual() -> None:
    model: dict[str, Any] = {"model_bytes": 28 * GB, "round_bytes": 140 * GB, "smallest_update_bytes": 7 * GB}
    for word in ("ModelTooLarge", "MessageBytes", "UpdateBytes", "volume", "_scratch_size", ".scratch_size"):
        assert word in describe(**model)
    raised = checks.Limits(
        message=30 * GB,
        update=30 * GB,
        server_memory=40 * GIB,
        clients=(checks.ClientLimit(71 * GIB),),
        work_directory=110 * GIB,
    )
    assert describe(raised, **model, free_bytes=320 * GIB, has_finished_round=True) == ""
    field = training.Communication.model_json_schema()["properties"]["maximumMessageBytes"]
    assert wire_limits.DEFAULT_MESSAGE_LIMITS.message_bytes >= field["maximum"]


@pytest.mark.parametrize(
    ("case", "is_refused"),
    [
        ({}, True),
        ({"limit": 3 * MB}, False),  # float16 fits
        ({"limit": 3 * MB // 2}, True),
        ({"limit": 3 * MB // 2, "strategy": object()}, False),  # int8 fits
        ({"strategy": object()}, False),  # it may read sparse replies
        ({"round": 2}, False),
        ({"limit": 9 * MB, "update": MB // 2}, True),
        ({"limit": 9 * MB, "update": 3 * MB // 2}, False),  # int8 fits
        ({"limit": 9 * MB, "update": MB // 2, "strategy": object()}, False),  # it may read sparse replies
        ({"structure": "Any"}, False),
        ({"type": "train.adapter"}, False),
        ({"is_whole_round": False}, False),
    ],
)
def test_a_round_that_may_succeed_gets_only_a_warning(
    case: dict[str, Any], is_refused: bool, tmp_path: Path
) -> None:
    spec = training.FederatedTrainingSpec.model_validate(
        {
            "app": {"source": {"path": "app"}},
            "dataset": "samples",
            "communication": {"maximumMessageBytes": case.get("limit", MB // 2)},
            "updateChecks": {
                "structure": case.get("structure", "AsSent"),
                "maximumUpdateBytes": case.get("update", GB),
            },
        }
    )
    header = pb.MessageHeader(message_type=case.get("type", "train"))
    header.records.add(name="arrays").arrays.entries.add(
        name="0", dtype="float32", shape=[MB], length_bytes=4 * MB, serialization=npy.SERIALIZATION
    )
    model, progress = ArrayRecord([np.zeros(MB, np.float32)]), progress_collector.Collector()
    with contextlib.closing(database.Journal(tmp_path, {})) as journal:
        sizes = monitor.SizeMonitor(spec, journal, progress)
        sizes.on_start(case.get("strategy", FedAvg()), model)
        refusal = sizes.check_round(
            case.get("round", 1), [header], model, clusters=2, is_whole_round=case.get("is_whole_round", True)
        )
    assert (refusal is not None) == is_refused
    field = "maximumUpdateBytes" if "update" in case else "maximumMessageBytes"
    assert (field in progress.report().size_warning) != is_refused


def test_a_limit_that_a_round_cannot_wait_for_is_reported_with_a_deadline_that_would_do() -> None:
    def describe_links(deadline_seconds: float | None, counts_download: bool = True) -> str:
        limits = {
            "free": rates.Limit(),
            "mill": rates.Limit(upload=1_200_000),
            "plant": rates.Limit(2 * MB, 2 * MB),
        }
        links = checks.Links(
            limits=limits, deadline_seconds=deadline_seconds, counts_download=counts_download
        )
        return describe(model_bytes=20 * MB, links=links)

    # 20 MB are 80 s at 2 Mbit/s, without headers.
    warning = describe_links(120)
    assert (
        '"plant" needs 175 s' in warning and "at least 233 plus" in warning and "too slow: mill." in warning
    )
    assert "too slow" not in describe_links(160)
    assert describe_links(192) == describe_links(None) == ""
    assert '"mill" needs 146 s to return' in describe_links(120, counts_download=False)


def test_with_only_a_download_limit_the_warning_advises_the_deadline_of_the_failure() -> None:
    """test_deadlines.py has the same figure and words for a download that misses its deadline."""
    links = checks.Links(limits={"ship": rates.Limit(0, 1_000_000)}, deadline_seconds=100)
    advice = "at least 275 plus the time for the app and the upload"
    assert advice in describe(model_bytes=20 * MB, links=links)


def test_the_warning_about_a_limit_follows_the_latest_deadline(tmp_path: Path) -> None:
    spec = training.FederatedTrainingSpec.model_validate(
        {"app": {"source": {"path": "app"}}, "dataset": "rows"}
    )
    header = pb.MessageHeader(message_type="train")
    header.records.add(name="arrays").arrays.entries.add(name="0", length_bytes=4 * MB)
    progress = progress_collector.Collector()
    progress.bandwidth_limits["plant"] = rates.Limit(download=MB)
    with contextlib.closing(database.Journal(tmp_path, {})) as journal:
        sizes = monitor.SizeMonitor(spec, journal, progress)
        for number, (deadline_seconds, warns) in enumerate(((30, True), (40, False)), 1):
            progress.rules = round_rules.RoundRules(deadline_seconds=deadline_seconds)
            assert sizes.check_round(number, [header], ArrayRecord(), clusters=1, is_whole_round=True) is None
            assert ("bandwidth limit" in progress.report().size_warning) == warns
