"""The models that a client stores for a model service of its edge."""

from __future__ import annotations

import pathlib

import numpy as np
import pytest
from flwr.app import Array, ArrayRecord, ConfigRecord, Context, Message, MetricRecord, RecordDict

from edge_agent.client import config as client_config
from edge_agent.client.local_results import kept_models
from federation.api.statuses import kept_models as words
from federation.flower import host
from federation.models import stored_models


def app(message: Message, context: Context) -> Message:
    """Report the model's first weight, and count the calls."""
    context.state["calls"] = ConfigRecord({"n": int(context.state.get("calls", {"n": 0})["n"]) + 1})
    weight = float(message.content["arrays"]["weight"].numpy()[0])
    metrics = MetricRecord({"auc": weight, "num-examples": 3})
    return Message(RecordDict({"metrics": metrics}), reply_to=message)


def client(
    place: pathlib.Path, version: str, beside: str = "", uid: str = "u", **flags: bool
) -> kept_models.KeptModels:
    kept_model = client_config.KeptModel(
        directory=place / "models",
        name=f"hospitals.{version}",
        training="cardiology/hospitals",
        beside=beside and f"hospitals.{beside}",
        metric="auc",
        **flags,
    )
    config = client_config.ClientConfig(
        cluster="zurich",
        dataset="heart",
        training_namespace="cardiology",
        training_name="heart-20",
        training_uid=uid,
        aggregator_address="127.0.0.1:9",
        aggregator_server_name="x",
        credential_directory=place,
        state_directory=place,
        termination_log=place / "last-words",
        kept_model=kept_model,
    )
    return kept_models.KeptModels(kept_model, config)


def asked(weight: float, kind: str = "evaluate") -> Message:
    """A message with a model."""
    arrays = ArrayRecord({"weight": Array(np.full(2, weight))})
    return Message(RecordDict({"arrays": arrays, "config": ConfigRecord({"server-round": 1})}), 2, kind)


def test_a_model_is_stored_with_what_it_is_worth_here(tmp_path: pathlib.Path) -> None:
    """The model in service is evaluated on the same data, without a trace in the app's state."""
    host.prepare_process(1, 2)
    context = host.make_context(1, 2, {}, {})
    client(tmp_path, "20").around(app)(asked(0.84, "train"), context)
    assert not (tmp_path / "models").exists()
    client(tmp_path, "20").around(app)(asked(0.84), context)
    reply = client(tmp_path, "21", beside="20").around(app)(asked(0.79), context)

    assert isinstance(reply, Message)
    assert reply.content["metrics"]["auc"] == 0.79
    assert context.state["calls"]["n"] == 3
    report = words.from_words((tmp_path / "last-words").read_text())
    assert report == (
        {
            "metric": "auc",
            "value": "0.79",
            "beside": "hospitals.20",
            "beside_value": "0.84",
            "reads_stored": "true",
        },
        ("hospitals.21", "hospitals.20"),
    )
    stored = stored_models.open_model(tmp_path / "models/hospitals.21")
    assert stored.arrays["weight"].tolist() == [0.79, 0.79]


def test_a_second_evaluation_changes_no_model_and_runs_no_other_versions_weights(
    tmp_path: pathlib.Path,
) -> None:
    host.prepare_process(1, 2)
    for version in ("20", "21"):
        client(tmp_path, version).around(app)(asked(0.84), host.make_context(1, 2, {}, {}))
    (tmp_path / "last-words").unlink()
    second = client(tmp_path, "20", beside="21", uid="second", is_stored=True, has_same_code=False)
    assert not (tmp_path / "last-words").exists(), "the first evaluation must not pass for this one"
    second.around(app)(asked(0.5), host.make_context(1, 2, {}, {}))
    measured, _ = words.from_words((tmp_path / "last-words").read_text())
    assert (measured["value"], measured["beside_value"]) == ("0.5", "nan")
    assert stored_models.open_model(tmp_path / "models/hospitals.20").arrays["weight"][0] == 0.84


def ask_without_weights() -> Message:
    config = ConfigRecord({"server-round": 1, words.USE_STORED: True})
    return Message(RecordDict({"arrays": ArrayRecord(), "config": config}), 2, "evaluate")


def test_an_evaluation_without_weights_gives_the_app_the_stored_ones(tmp_path: pathlib.Path) -> None:
    host.prepare_process(1, 2)
    client(tmp_path, "20").around(app)(asked(0.84), host.make_context(1, 2, {}, {}))
    configs = []

    def observed_app(message: Message, context: Context) -> Message:
        configs.append(dict(message.content["config"]))
        return app(message, context)

    second = client(tmp_path, "20", uid="second", is_stored=True)
    reply = second.around(observed_app)(ask_without_weights(), host.make_context(1, 2, {}, {}))
    assert reply.content["metrics"]["auc"] == 0.84 and configs == [{"server-round": 1}]
    assert words.from_words((tmp_path / "last-words").read_text())[0]["value"] == "0.84"


@pytest.mark.parametrize("is_stored", [True, False])
def test_an_evaluation_without_weights_reports_a_lost_copy(tmp_path: pathlib.Path, is_stored: bool) -> None:
    host.prepare_process(1, 2)
    client(tmp_path, "20").around(app)(asked(0.84), host.make_context(1, 2, {}, {}))
    if is_stored:
        (tmp_path / "models/hospitals.20" / stored_models.MODEL).write_bytes(b"damaged")
    second = client(tmp_path, "20", uid="second", is_stored=is_stored)
    assert second.around(app)(ask_without_weights(), host.make_context(1, 2, {}, {})).has_error()
    assert words.from_words((tmp_path / "last-words").read_text())[1] == ()


@pytest.mark.parametrize("text", ["", "{}", '{"keptModel": []}', '{"keptModel": {"value": "x"}}', "[" * 9000])
def test_last_words_of_an_app_are_no_record(text: str) -> None:
    """An app can write anything into the termination message."""
    assert words.from_words(text) is None


@pytest.mark.parametrize(
    ("kind", "calls"), [("evaluate", 1), ("evaluate.test", 1), ("train", 0), ("query", 0)]
)
def test_an_app_that_may_only_evaluate_gets_no_other_message(kind: str, calls: int) -> None:
    host.prepare_process(1, 2)
    context = host.make_context(1, 2, {}, {})
    reply = kept_models.only_evaluating(app)(asked(0.84, kind), context)
    assert (len(context.state), reply.has_error()) == (calls, not calls)


def test_a_model_whose_directory_is_gone_is_stored_again(tmp_path: pathlib.Path) -> None:
    host.prepare_process(1, 2)
    client(tmp_path, "20", is_stored=True).around(app)(asked(0.84), host.make_context(1, 2, {}, {}))
    assert stored_models.open_model(tmp_path / "models/hospitals.20").arrays["weight"][0] == 0.84
