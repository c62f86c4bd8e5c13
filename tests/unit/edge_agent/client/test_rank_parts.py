"""The parts of a client with ranks that need no torch. tests/process/clients/test_ranks.py runs real ones."""

from __future__ import annotations

import dataclasses
import fcntl
import multiprocessing
import os
import tempfile
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from flwr.app import Array, ArrayRecord, ConfigRecord, MetricRecord, RecordDict

from edge_agent.client import config, worker
from edge_agent.client.ranks import agreement, app_launchers, channel, group, launcher
from federation.apps import errors, scripts
from federation.flower import messages
from tests.fakes import trainers


def test_each_rank_gets_its_own_state_back() -> None:
    states = {
        rank: RecordDict({name: ConfigRecord({"rank": rank}) for name in ("layers", worker.CHANGES)})
        for rank in (10, 1, 0)
    }
    merged = group.merge_states(states)
    assert {rank: group.select_state(merged, rank) for rank in states} == states
    assert merged["layers"]["rank"] == 0
    assert worker.CHANGES not in merged


@pytest.mark.parametrize(("limit", "share"), [("8", "2"), ("1", "1"), ("", "16")])
def test_the_ranks_divide_the_threads(limit: str, share: str) -> None:
    assert launcher.build_environment(3, 4, 1234, {"OMP_NUM_THREADS": limit}, 64)["OMP_NUM_THREADS"] == share


@pytest.mark.linux
def test_a_rank_reads_the_clients_copy_of_a_message() -> None:
    weights = np.arange(1_000_000, dtype=np.float32)
    sent = channel.SharedMessage.write(
        messages.content_to_wire(RecordDict({"model": ArrayRecord([weights])}))
    )
    client, rank = multiprocessing.Pipe()
    with client, rank:
        channel.Channel(client).send(channel.Request(1234), [sent])
        _, (received,) = channel.Channel(rank).receive()
    assert os.path.sameopenfile(sent.descriptor, received.descriptor)
    model = messages.content_of(received.header, received.open_array).array_records["model"]
    assert np.array_equal(model["0"].numpy(), weights)


def test_scripts_and_private_datasets_are_refused() -> None:
    setup = channel.Setup(config.ClientConfig.model_construct(processes=2), scripts.CLIENT_APP, {})
    with pytest.raises(errors.AppError, match="a Flower script cannot run on several ranks"):
        group.RankGroup(setup, None)
    refusal = trainers.decided(trainers.RULE, request=dataclasses.replace(trainers.REQUEST, processes=2))
    assert "remove spec.client.processes" in refusal.message


def test_apps_with_their_own_rendezvous_take_turns(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))

    def take_turn(*_: object) -> None:
        with next(tmp_path.glob("*.lock")).open() as lock:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)

    assert app_launchers.guard(take_turn, tmp_path) is take_turn
    (tmp_path / "work.py").write_text('os.environ["MASTER_PORT"] = "12355"')
    assert app_launchers.guard(take_turn, tmp_path) is take_turn
    (tmp_path / "client.py").write_text("torch.multiprocessing.spawn(work.run, nprocs=2)")
    guarded: Any = app_launchers.guard(take_turn, tmp_path)
    with pytest.raises(BlockingIOError):
        guarded(None, None)
    take_turn()


def summarize(loss: float, weight: float, statistic: float, *, has_names: bool = True) -> agreement.Summary:
    arrays = {
        "norm.weight": np.full(3, weight),
        "norm.running_mean": np.full(3, statistic),
        "norm.running_var": np.full(3, statistic),
        "norm.num_batches_tracked": np.array(int(statistic)),
    }
    named = ArrayRecord({name: Array(array) for name, array in arrays.items()})
    record = named if has_names else ArrayRecord(list(arrays.values()))
    return agreement.summarize(RecordDict({"arrays": record, "metrics": MetricRecord({"loss": loss})}))


def test_different_metrics_and_weights_get_one_warning_each() -> None:
    comparison, first, others = agreement.Comparison(), summarize(1, 1, 1), [summarize(2, 2, 2)]
    metrics, weights = comparison.find_warnings(first, others)
    assert "values of loss" in metrics and "weights (norm.weight)" in weights
    assert not list(comparison.find_warnings(first, others))


@pytest.mark.parametrize("has_names", [True, False])
def test_batch_norm_and_an_empty_reply_are_no_disagreement(has_names: bool) -> None:
    first, second = (summarize(np.nan, 1, statistic, has_names=has_names) for statistic in (1, 2))
    assert not list(agreement.Comparison().find_warnings(first, [second, agreement.summarize(RecordDict())]))
