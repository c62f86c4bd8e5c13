"""Tests that the text of an error stays at the edge, except for Hanse's own sentences."""

from __future__ import annotations

import importlib
import sys
from collections.abc import Callable
from http import HTTPStatus
from pathlib import Path

import pytest
from flwr.app import ConfigRecord, Context, Error, Message, RecordDict

from edge_agent.client import worker
from edge_agent.client.replies import error_texts
from federation import tables
from federation.apps import tracebacks
from federation.flower import host
from federation.flower import messages as flower_messages
from federation.wire.encoding import codec
from tests.fakes import exchange as fakes

process = fakes.process

SUBSTITUTE = "(ask the owner)"
CELL = "Meier"


def answer(app: Callable[[Message], object], substitute: str = SUBSTITUTE) -> worker.Answer:
    request = Message(RecordDict(), 5, "train")
    flower_messages.set_message_id(request, "m-1")
    guarded = error_texts.withhold_returned(lambda message, _: app(message), substitute)
    app_code = tracebacks.AppCode(Path(__file__).parent, substitute=substitute)
    context: Context = host.make_context(1, 5, {}, {})
    return worker.Worker(guarded, context, app_code).answer(request)


def to_text(answered: worker.Answer) -> str:
    return f"{flower_messages.to_wire(answered.reply).header}{answered.traceback_tail}"


@pytest.mark.promise("The text of an app's exception stays at the edge")
@pytest.mark.parametrize(
    ("fail", "type_name"),
    [
        (float, "ValueError"),
        (lambda cell: {}[cell], "KeyError"),
        (lambda cell: Path(f"/none/{cell}.csv").read_text(), "FileNotFoundError"),
        (HTTPStatus, "ValueError"),
        (lambda cell: getattr(sys, cell), "AttributeError"),
        (eval, "NameError"),
        (sys.exit, "SystemExit"),
    ],
)
def test_an_exception_keeps_its_type_and_source_line_but_not_its_text(fail, type_name: str) -> None:
    answered = answer(lambda _: fail(CELL))
    assert CELL not in to_text(answered)
    assert SUBSTITUTE in answered.reply.error.reason
    assert answered.traceback_tail[-1] == f"{type_name}: {SUBSTITUTE}"
    assert "    answered = answer(lambda _: fail(CELL))" in answered.traceback_tail


def test_the_name_of_a_missing_module_and_an_exit_status_leave() -> None:
    assert (
        "No module named 'absent'" in answer(lambda _: importlib.import_module("absent")).reply.error.reason
    )
    assert answer(lambda _: sys.exit(3)).reply.error.reason == "the ClientApp called exit(3)"


@pytest.mark.parametrize(
    ("table", "sentence"),
    [
        (f"name,age\nAnna,{CELL}\n", "line 2, column age: the value is not a number"),
        (f"{CELL},Basel\nKeller,Bern\n", "has no column age"),
    ],
)
@pytest.mark.parametrize("is_wrapped", [False, True])
def test_the_readers_sentence_leaves_without_a_cell(tmp_path, table: str, sentence: str, is_wrapped) -> None:
    (tmp_path / "rows.csv").write_text(table)

    def read(_: Message) -> None:
        try:
            list(tables.numbers(tmp_path / "rows.csv", ["age"]))
        except tables.Unreadable as error:
            if is_wrapped:  # as the starter does
                raise ValueError(error) from None
            raise

    answered = answer(read)
    assert sentence in answered.reply.error.reason
    assert CELL not in to_text(answered)


def test_a_returned_error_keeps_only_its_code() -> None:
    answered = answer(lambda message: Message(Error(42, CELL), reply_to=message))
    assert answered.reply.error.code == 42
    assert CELL not in to_text(answered)


@pytest.mark.parametrize(("text", "expected"), [(CELL, SUBSTITUTE), ("Success", "Success")])
@pytest.mark.parametrize("code", [0, 3])
def test_a_status_of_the_older_api_keeps_only_its_code(code: int, text: str, expected: str) -> None:
    content = RecordDict({"fitres.status": ConfigRecord({"code": code, "message": text})})
    reply = answer(lambda message: Message(content, reply_to=message)).reply
    assert dict(reply.content["fitres.status"]) == {"code": code, "message": expected}
    assert content["fitres.status"]["message"] == text  # the app may keep its own record


def test_a_saved_error_loses_the_text_that_was_allowed_earlier() -> None:
    saved = flower_messages.to_wire(Message(Error(2, CELL), reply_to=Message(RecordDict(), 5, "train")))
    withheld = error_texts.withhold_saved(saved, SUBSTITUTE)
    assert CELL not in str(withheld.header)
    assert error_texts.withhold_saved(withheld, SUBSTITUTE) is withheld
    assert error_texts.withhold_saved(saved, "") is saved


def test_a_returned_error_keeps_its_text_if_the_owner_allows_that() -> None:
    answered = answer(lambda message: Message(Error(42, CELL), reply_to=message), substitute="")
    assert answered.reply.error.reason == CELL


def test_flowers_own_sentence_about_a_missing_method_leaves() -> None:
    sentence = "Client does not implement `evaluate`"
    answered = answer(lambda message: Message(Error(0, sentence), reply_to=message))
    assert answered.reply.error.reason == sentence


NO_FUNCTION = "No evaluate function registered with name 'default'"


def raise_error(error: Exception) -> Callable[[Message], object]:
    def app(_: Message) -> None:
        raise error

    return app


def send(app: Callable[[Message], object], substitute: str = SUBSTITUTE) -> codec.OutgoingMessage:
    reply = flower_messages.to_wire(answer(app, substitute).reply)
    error_texts.classify(reply.header)
    return reply


@pytest.mark.parametrize("substitute", [SUBSTITUTE, ""])
@pytest.mark.parametrize(
    ("app", "lacks_evaluation"),
    [
        (raise_error(ValueError(NO_FUNCTION)), True),
        (lambda message: Message(Error(2, "Client does not implement `evaluate`"), reply_to=message), True),
        (lambda message: Message(Error(2, "Client does not implement `fit`"), reply_to=message), False),
        (raise_error(ValueError(NO_FUNCTION.replace("evaluate", "train"))), False),
        (raise_error(ValueError(f"{NO_FUNCTION} for {CELL}")), False),
        (raise_error(TypeError("the model does not implement `evaluate`")), False),
    ],
)
def test_only_flowers_sentences_mean_that_an_app_has_no_evaluation(app, lacks_evaluation, substitute) -> None:
    assert send(app, substitute).header.error.lacks_evaluation is lacks_evaluation


@pytest.mark.promise("The text of an app's exception stays at the edge")
@pytest.mark.parametrize("is_saved", [False, True])
def test_the_fields_of_an_error_do_not_depend_on_a_text_that_stays(is_saved: bool) -> None:
    errors = []
    for text in (CELL, NO_FUNCTION, "Client does not implement `evaluate`"):
        reply = send(raise_error(RuntimeError(text)), "" if is_saved else SUBSTITUTE)
        errors.append(error_texts.withhold_saved(reply, SUBSTITUTE).header.error.SerializeToString())
    assert len(set(errors)) == 1


def test_a_saved_error_that_was_already_withheld_keeps_its_type() -> None:
    saved = send(raise_error(KeyError(CELL)), SUBSTITUTE)
    assert "KeyError" in error_texts.withhold_saved(saved, SUBSTITUTE).header.error.reason


def test_a_saved_error_loses_the_fields_of_a_text_that_it_loses() -> None:
    saved = send(raise_error(RuntimeError(CELL)), "")
    saved.header.error.lacks_evaluation = True
    assert not error_texts.withhold_saved(saved, SUBSTITUTE).header.error.lacks_evaluation


def test_a_saved_reply_still_says_that_the_app_has_no_evaluation() -> None:
    saved = send(raise_error(ValueError(NO_FUNCTION)))
    error = error_texts.withhold_saved(saved, SUBSTITUTE).header.error
    assert error.lacks_evaluation and NO_FUNCTION in error.reason


def test_a_reply_with_content_gets_no_fields_of_an_error() -> None:
    assert not send(lambda message: Message(RecordDict(), reply_to=message)).header.HasField("error")


def test_an_answer_that_is_no_message_is_named() -> None:
    assert "returned NoneType" in answer(lambda _: None).reply.error.reason


def test_an_apps_own_record_is_not_taken_for_a_status() -> None:
    values = {"code": 1, "message": "declared"}
    content = RecordDict({"notes": ConfigRecord(values)})
    assert dict(answer(lambda message: Message(content, reply_to=message)).reply.content["notes"]) == values


def test_a_saved_error_still_answers_its_message_with_its_code() -> None:
    saved = flower_messages.to_wire(
        answer(lambda message: Message(Error(42, CELL), reply_to=message), "").reply
    )
    header = error_texts.withhold_saved(saved, SUBSTITUTE).header
    assert (header.reply_to_message_id, header.error.code) == ("m-1", 42)


def test_a_saved_reply_with_content_does_not_become_an_error() -> None:
    saved = flower_messages.to_wire(answer(lambda message: Message(RecordDict(), reply_to=message)).reply)
    assert not error_texts.withhold_saved(saved, SUBSTITUTE).header.HasField("error")


@pytest.mark.parametrize(("text", "expected"), [(CELL, SUBSTITUTE), ("Success", "Success")])
def test_a_saved_status_loses_the_text_that_was_allowed_earlier(text: str, expected: str) -> None:
    content = RecordDict(
        {
            "fitres.status": ConfigRecord({"code": 3, "message": text}),
            "notes": ConfigRecord({"code": 1, "message": "declared"}),
        }
    )
    saved = flower_messages.to_wire(answer(lambda message: Message(content, reply_to=message), "").reply)
    header = error_texts.withhold_saved(saved, SUBSTITUTE).header
    sent = flower_messages.content_of(header, array_of=None)
    assert dict(sent["fitres.status"]) == {"code": 3, "message": expected}
    assert dict(sent["notes"]) == {"code": 1, "message": "declared"}
