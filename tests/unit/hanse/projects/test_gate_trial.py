"""The forms of replies: what is recorded, and what a gate would lose of it."""

import pathlib

import numpy as np
import pytest
from flwr.app import Array, ArrayRecord, ConfigRecord, Message, MetricRecord, RecordDict

from edge_agent.client.replies import form_recorder, forms
from federation.api.owner_rules.release import Release
from federation.flower import messages
from federation.wire import hanse_pb2 as pb
from hanse.projects.handout import gate_trial

RELEASE = Release(arrays=("*",), metric_names=("loss", "steps"), integer_metrics=("steps",))


def arrays(**values: object) -> ArrayRecord:
    return ArrayRecord({name: Array(np.asarray(value)) for name, value in values.items()})


def note(place: pathlib.Path, sent: dict, replied: dict, kind: str = "train") -> None:
    header = pb.MessageHeader(
        message_id="m", message_type=kind, ttl_seconds=3600, created_at=4e9, has_content=True
    )
    message = messages.with_content(messages.to_flower(header, None), RecordDict(sent))

    def app(message: Message, context: None) -> Message:
        return messages.with_content(message, RecordDict(replied))

    form_recorder.around(app, place / "forms")(message, None)


def gather(place: pathlib.Path) -> forms.Record:
    forms.gather(place / "forms", place / "replies.json")
    assert not (place / "forms").exists()
    return forms.read(place / "replies.json")


def test_the_record_has_no_value_and_does_not_grow_with_rounds_or_edges(tmp_path: pathlib.Path) -> None:
    sizes = []
    for rounds in (range(10, 12), range(12, 99)):  # the second part is a resumed run
        for size in rounds:
            metrics = MetricRecord({"loss": [1, 0.123456][size % 2], "steps": 987654})
            note(tmp_path, {"a": arrays(w=np.ones(size))}, {"a": arrays(w=np.ones(size)), "m": metrics})
        (form,) = gather(tmp_path).forms
        sizes.append((tmp_path / "replies.json").stat().st_size)

    assert sizes[0] == sizes[1]
    assert form.arrays["a"]["w"].size_bytes == 98 * 8
    assert form.metrics == {"m": {"loss": "real", "steps": "integer"}}
    assert not any(value in (tmp_path / "replies.json").read_text() for value in ("123456", "987654"))


def test_a_damaged_form_is_skipped_and_too_many_are_reported(tmp_path: pathlib.Path) -> None:
    for number in range(forms.MAXIMUM_FORMS + 1):
        note(tmp_path, {}, {"a": arrays(**{f"w{number}": [1.0]})})
    (tmp_path / "forms/empty.json").touch()
    record = gather(tmp_path)
    assert record.is_incomplete and len(record.forms) == forms.MAXIMUM_FORMS


def test_a_small_reply_of_another_shape_is_not_hidden_by_a_large_one(tmp_path: pathlib.Path) -> None:
    for size in (9, 2):
        note(tmp_path, {"a": arrays(w=np.ones(9))}, {"a": arrays(w=np.ones(size))})
    losses = sorted(gate_trial.find_loss(form, RELEASE) for form in gather(tmp_path).forms)
    assert losses[0] == "" and "another shape than the hub's (9,)" in losses[1]


MODEL = {"a": arrays(w=[1.0], n=[1])}


@pytest.mark.parametrize(
    ("kind", "sent", "replied", "words"),
    [
        ("train", MODEL, MODEL | {"metrics": MetricRecord({"num-examples": 1, "steps": 2, "list": [1]})}, ""),
        ("train", {"a": arrays(w=np.ones(1, "f4"))}, {"a": arrays(w=[1.0])}, ""),
        ("train", {"a": arrays(n=[1.0])}, {"a": arrays(n=[1])}, ""),
        ("train.tune", MODEL | {"c": arrays(w=[0.0])}, MODEL | {"c": arrays(w=[0.0])}, ""),
        ("train", MODEL, {"a": arrays(w=[1.0], n=[1.5])}, 'convert "n" from float64 to the hub\'s int64'),
        ("train", MODEL, MODEL | {"c": arrays(delta=[0.0])}, 'drop "delta" from the record "c"'),
        ("train", MODEL, {"b": MODEL["a"]}, 'rename the record "b" to "a"'),
        ("train", MODEL, {"a": arrays(w=[1.0])}, "the reply lacks array n"),
        ("train", {}, MODEL, "the train message has no arrays"),
        ("train", {"a": arrays(w=["text"])}, {"a": arrays(w=["text"])}, "cannot be filtered"),
        ("train", MODEL, MODEL | {"other": MetricRecord({"loss": 1.0})}, 'rename the record "other"'),
        (
            "train",
            MODEL,
            MODEL | {"facts": ConfigRecord({"steps": 1})},
            'drop "steps" from the record "facts"',
        ),
        ("evaluate", MODEL, MODEL, 'drop "n", "w" from the record "a"'),
        ("query", {}, {"metrics": MetricRecord({"loss": 1.0})}, ""),
        ("get_properties", {}, {}, "cannot call get_properties"),
        ("get_parameters", {}, {}, "give it initial_parameters"),
    ],
)
def test_each_change_of_a_reply_is_found(tmp_path, kind: str, sent: dict, replied: dict, words: str) -> None:
    note(tmp_path, sent, replied, kind)
    (form,) = gather(tmp_path).forms
    loss = gate_trial.find_loss(form, RELEASE)
    assert words in loss if words else not loss
