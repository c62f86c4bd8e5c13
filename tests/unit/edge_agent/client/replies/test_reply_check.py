"""Tests which replies need a declaration, and what a client does without one."""

from __future__ import annotations

import sys
import types

import numpy as np
import pytest
import structlog
from flwr.app import Array, ArrayRecord, ConfigRecord, Error, Message, MetricRecord, RecordDict
from flwr.common import ndarrays_to_parameters
from flwr.compat.common.recorddict_compat import parameters_to_arrayrecord

from edge_agent.client import config, loading, worker
from edge_agent.client.config import UndeclaredRecords
from edge_agent.client.replies import reply_check
from federation.analytics.disclosure import errors as templates_mod
from federation.apps import config as app_config
from federation.apps import errors
from federation.flower import host
from federation.flower import messages as flower_messages
from tests.fakes import exchange as fakes

process = fakes.process


def of_older_api(*arrays: np.ndarray) -> ArrayRecord:
    return parameters_to_arrayrecord(ndarrays_to_parameters(list(arrays)), keep_input=True)


def opaque(size: int) -> ArrayRecord:
    return ArrayRecord({"trees": Array("", (), "xgboost", bytes(size))})


def answer(
    kind, records, *, action=UndeclaredRecords.REFUSE, declared=(), sent=None, mod=None, is_in_image=False
):
    model = {"arrays": ArrayRecord({"w": Array(np.zeros(3))}), "older": of_older_api(np.zeros(2))}
    request = Message(RecordDict(sent or model | {"opaque": opaque(5)}), 5, kind)
    flower_messages.set_message_id(request, "m-1")

    def app(message, context):
        message.content["arrays"] = ArrayRecord({"y": Array(np.ones(3))})  # this is not what the hub sent
        return Message(RecordDict(records), reply_to=message)

    check = reply_check.ReplyCheck(action, declared, is_in_image=is_in_image)
    call = app if mod is None else lambda message, context: mod(message, context, app)
    return worker.Worker(check.around(call), host.make_context(1, 5, {}, {})).answer(request)


PASSING = [
    ("train", ArrayRecord({"grown": Array(np.ones((7, 2)))})),
    ("train.tune", opaque(9)),
    ("get_parameters", of_older_api(np.ones(40))),
    ("evaluate", ArrayRecord({"w": Array(np.ones(3))})),
    ("evaluate", of_older_api(np.ones(2))),
    ("evaluate", opaque(5)),
    ("query", ArrayRecord({"count": Array(np.array(3))})),
    ("query", MetricRecord({"loss": 0.5, "count": 3})),
    ("query", ConfigRecord({"has-gpu": True, "loss": 0.5})),
]
NEEDING_A_DECLARATION = [
    ("train", ArrayRecord({"classes": Array(np.array(["Meier"]))}), "an array of text"),
    ("train", ArrayRecord({"classes": Array(np.array([b"Meier"]))}), "an array of text"),
    ("train", ArrayRecord({"rows": Array(np.array([("Meier", 3)], "U9,i4"))}), "an array of text"),
    ("train", of_older_api(np.ones(2), np.array(["Meier"])), "an array of text"),
    ("get_parameters", of_older_api(np.array([("Meier", 3)], "U9,i4")), "an array of text"),
    ("evaluate", ArrayRecord({"w": Array(np.ones(4))}), "an array that the hub did not send"),
    ("evaluate", ArrayRecord({"y": Array(np.ones(3))}), "an array that the hub did not send"),
    ("evaluate", of_older_api(np.ones(40)), "an array that the hub did not send"),
    ("query.training", opaque(9), "an array that the hub did not send"),
    ("train", MetricRecord({"hanse.labels": [1, 0]}), "a list"),
    ("train", ConfigRecord({"name": "Meier"}), "text"),
    ("train", ConfigRecord({"pickled": b"Meier"}), "bytes"),
]


@pytest.mark.parametrize(("kind", "record"), PASSING)
def test_the_model_and_single_numbers_pass(kind: str, record) -> None:
    assert answer(kind, {"it": record}).reply.content["it"] is record


@pytest.mark.promise("A reply carries only the model, single numbers and declared records")
@pytest.mark.parametrize(("kind", "record", "words"), NEEDING_A_DECLARATION)
def test_anything_else_needs_its_records_name(kind: str, record, words: str) -> None:
    reason = answer(kind, {"it": record}, declared=["other"]).reply.error.reason
    assert f'record "it" has {words};' in reason and '`sends = ["it", "other"]`' in reason
    assert answer(kind, {"it": record}, declared=["it"]).reply.has_content()
    assert answer(kind, {"it": record}, action=UndeclaredRecords.NOTE).reply.has_content()


def test_flowers_bookkeeping_needs_no_declaration() -> None:
    status = {"fitres.status": ConfigRecord({"code": 0, "message": "Success"})}
    keys = {"secaggplus_configs": ConfigRecord({"pk1": b"key", "dsts": [1, 2]})}
    setup = {"secaggplus_configs": ConfigRecord({"stage": "setup"})}
    assert answer("train", status | keys, sent=setup).reply.has_content()
    assert answer("train", keys).reply.has_error()
    status["fitres.status"]["names"] = ["Meier"]
    assert answer("train", status).reply.has_error()


def test_an_evaluation_keeps_its_numbers_and_reports_the_rest() -> None:
    records = {"metrics": MetricRecord({"loss": 0.5, "y": [1, 0]}), "debug": ConfigRecord({"name": "Meier"})}
    answered = answer("evaluate", records, action=UndeclaredRecords.OMIT)
    assert {name: dict(record) for name, record in answered.reply.content.items()} == {
        "metrics": {"loss": 0.5}
    }
    assert answered.notices == ("UndeclaredOmitted",)


def test_the_templates_mod_declares_only_their_records_and_only_for_its_call() -> None:
    text = ConfigRecord({"json": "{}"})
    assert answer("query", {"summary": text}, mod=templates_mod.redact).reply.has_content()
    assert answer("query", {"debug": text}, mod=templates_mod.redact).reply.has_error()
    assert answer("query", {"summary": text}).reply.has_error()


def test_an_app_in_an_image_declares_with_the_line_in_its_refusal(monkeypatch, tmp_path) -> None:
    records = {"curve": MetricRecord({"points": [0.5]})}
    line = answer("query", records, is_in_image=True).reply.error.reason.split("`")[1]
    monkeypatch.setitem(sys.modules, "installed", module := types.ModuleType("installed"))
    exec(line, vars(module))
    declared = loading.read_declared_records(config.ClientConfig.model_construct(client_app="installed:app"))
    assert answer("query", records, declared=declared).reply.has_content()


@pytest.mark.parametrize("value", ["metrics", [1], {"metrics": True}])
def test_sends_must_be_a_list_of_names(value: object, tmp_path) -> None:
    with pytest.raises(errors.InvalidProject, match="is not a list of record names"):
        app_config.read_sends({"tool": {"hanse": {"sends": value}}}, tmp_path)


@pytest.mark.parametrize("first", ["declared", "fitres.status", "secaggplus_configs"])
def test_a_record_after_one_that_may_leave_is_checked(first: str) -> None:
    records = {first: ConfigRecord({"code": 0, "message": "OK"}), "debug": ConfigRecord({"name": "Meier"})}
    setup = {"secaggplus_configs": ConfigRecord({"stage": "setup"})}
    assert 'record "debug"' in answer("train", records, declared=["declared"], sent=setup).reply.error.reason


@pytest.mark.parametrize("stype", ["numpy.ndarray", "xgboost"])
def test_bytes_without_a_type_and_shape_are_no_single_number(stype: str) -> None:
    record = ArrayRecord({"rows": Array("", (), stype, b"Meier,Basel")})
    assert answer("query", {"it": record}).reply.has_error()


def test_an_array_with_as_many_bytes_as_the_hubs_needs_its_shape_too() -> None:
    sent = {"arrays": ArrayRecord({"w": Array(np.zeros((2, 3)))})}
    assert answer("evaluate", {"it": ArrayRecord({"w": Array(np.ones((3, 2)))})}, sent=sent).reply.has_error()


def test_a_reply_for_a_gate_that_filters_is_not_checked() -> None:
    record = ConfigRecord({"name": "Meier"})
    assert answer("train", {"it": record}, action=UndeclaredRecords.PASS).reply.content["it"] is record


def test_an_evaluation_keeps_a_record_that_was_empty() -> None:
    records = {"metrics": MetricRecord(), "debug": ConfigRecord({"name": "Meier"})}
    assert list(answer("evaluate", records, action=UndeclaredRecords.OMIT).reply.content) == ["metrics"]


def test_the_check_does_not_hide_what_is_wrong_with_an_apps_answer() -> None:
    def fail(message, context, app):
        return Message(Error(42, "no rows"), reply_to=message)

    assert answer("train", {}, mod=fail).reply.error.code == 42
    assert "returned NoneType" in answer("train", {}, mod=lambda *_: None).reply.error.reason


def test_the_line_to_write_has_the_undeclared_records_of_all_replies() -> None:
    names = iter(["curve", "größen"])

    def app(message, context):
        return Message(RecordDict({next(names): MetricRecord({"points": [0.5]})}), reply_to=message)

    checked = reply_check.ReplyCheck(UndeclaredRecords.REFUSE, (), is_in_image=False).around(app)
    context = host.make_context(1, 5, {}, {})
    replies = [checked(Message(RecordDict(), 5, "query"), context) for _ in range(2)]
    assert '`sends = ["curve", "größen"]`' in replies[1].error.reason


def test_a_simulation_hears_of_each_undeclared_record_once() -> None:
    def app(message, context):
        return Message(RecordDict({"curve": MetricRecord({"points": [0.5]})}), reply_to=message)

    checked = reply_check.ReplyCheck(UndeclaredRecords.NOTE, (), is_in_image=False).around(app)
    with structlog.testing.capture_logs() as entries:
        for _ in range(3):
            checked(Message(RecordDict(), 5, "query"), host.make_context(1, 5, {}, {}))
    assert [entry["records"] for entry in entries] == [["curve"]]
