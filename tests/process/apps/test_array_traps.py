"""An average can damage arrays that are no weights. The run names them, and its remedy works."""

from __future__ import annotations

import contextlib
from pathlib import Path

import numpy as np
import pytest
from flwr.app import Array, ArrayRecord, MetricRecord, RecordDict
from flwr.serverapp.strategy.strategy_utils import aggregate_arrayrecords
from flwr.supercore import differential_privacy

import hanse
from coordinator.aggregator.updates import array_traps
from tests.process.conftest import Starter

PROJECT = """
[tool.flwr.app.components]
serverapp = "net:server"
clientapp = "net:client"
[tool.flwr.app.config]
follows-advice = false
"""
APP = """
import numpy as np
from flwr.app import Array, ArrayRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp
from flwr.serverapp import ServerApp
from flwr.serverapp.strategy import FedAdam, FedAvg

client, server = ClientApp(), ServerApp()

def reply(message, **records):
    return Message(RecordDict(records), reply_to=message)

@client.train()
def train(message, context):
    arrays = ArrayRecord({"norm.running_var": Array(np.full(2, 0.001))})
    return reply(message, arrays=arrays, metrics=MetricRecord({"num-examples": 5}))

@client.evaluate()
def evaluate(message, context):
    loss = float(np.sqrt(message.content["arrays"]["norm.running_var"].numpy()).sum())
    return reply(message, metrics=MetricRecord({"num-examples": 5, "loss": loss}))

@server.main()
def main(grid, context):
    strategy = FedAvg() if context.run_config["follows-advice"] else FedAdam()
    strategy.start(grid, ArrayRecord({"norm.running_var": Array(np.full(2, 0.1))}), num_rounds=3)
"""


@pytest.mark.slow
@pytest.mark.process
@pytest.mark.parametrize("follows_advice", [False, pytest.param(True, marks=pytest.mark.full)])
def test_a_negative_variance_is_named_in_place_of_the_learning_rate(
    tmp_path: Path, start: Starter, follows_advice: bool
) -> None:
    (tmp_path / "app").mkdir()
    (tmp_path / "app/pyproject.toml").write_text(PROJECT)
    (tmp_path / "app/net.py").write_text(APP)
    setting = f"spec.app.runConfig.follows-advice={str(follows_advice).lower()}"
    run = start("simulate", hanse.new(tmp_path / "p", app=tmp_path / "app"), "--pool", "--set", setting)
    assert run.wait() == (0 if follows_advice else 1), run.diagnostics()
    text = " ".join(run.stdout.split())
    assert ("the variance norm.running_var negative" in text) != follows_advice
    assert ("last round loss nan" in text.lower()) != follows_advice, text
    assert "learning rate" not in text


def average(arrays: ArrayRecord) -> ArrayRecord:
    replies = [RecordDict({"a": arrays, "m": MetricRecord({"n": count})}) for count in (31, 17, 53, 5)]
    return aggregate_arrayrecords(replies, "n")


def test_indices_that_an_average_cuts_are_named_once() -> None:
    indices, traps = np.arange(500), array_traps.Traps()
    sent = ArrayRecord({"steps": Array(np.array(7)), "weight": Array(indices * 1.0), "index": Array(indices)})
    traps.record_sent(sent)
    wrong = (average(sent)["index"].numpy().astype(int) != indices).sum()
    (warning,) = traps.check(average(sent), 1)
    assert f"integers of index into floats, and loading them as integers makes {wrong} of them" in warning
    assert not traps.check(average(sent), 2)


def test_counts_that_differ_between_edges_get_no_warning() -> None:
    traps = array_traps.Traps()
    traps.record_sent(ArrayRecord({"counts": Array(np.zeros(2, int))}))
    assert not traps.check(ArrayRecord({"counts": Array(np.array([2.5, 7.0]))}), 1)


@pytest.mark.parametrize(("dtype", "warnings"), [(int, 1), (float, 0)])
def test_integers_under_differential_privacy_get_a_warning(dtype: type, warnings: int) -> None:
    counts, traps = np.full(1000, 7, dtype), array_traps.Traps()
    sent = ArrayRecord({"counts": Array(counts)})
    with pytest.raises(ValueError, match="floating-point") if warnings else contextlib.nullcontext():
        differential_privacy.add_gaussian_noise_inplace([counts], 0.1)
    assert (counts == 7).all() == bool(warnings), "Flower adds no noise to integers"

    traps.adds_noise = True
    traps.record_sent(sent)
    assert len(traps.check(sent, 0)) == warnings
    assert all("integers, such as counts;" in sentence for sentence in traps.warnings)
