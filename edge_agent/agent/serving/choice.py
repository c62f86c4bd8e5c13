"""Decides which stored model answers requests at this edge. Pure.

A newer model takes over only if its evaluation on the edge's own data allows that. One client evaluates both
models, so the values are comparable.
"""

from __future__ import annotations

import dataclasses
import decimal
from collections.abc import Mapping

import pydantic

from federation.api import app_packages, reasons, sentences
from federation.wire import served_models

State = reasons.ServingState


@dataclasses.dataclass(frozen=True, slots=True)
class Evaluation:
    """What a client measured when it stored a model.

    metric: the metric of spec.rollout; empty without one.
    value: of the model, as a decimal number, or `nan` if the app does not report it.
    beside: the model that was in service, evaluated on the same data; empty if there was none.
    app_digest, signatures: of the app that is stored with the model, for the owner's policy.
    """

    metric: str = ""
    value: str = "nan"
    beside: str = ""
    beside_value: str = "nan"
    app_digest: str = ""
    signatures: tuple[str, ...] = ()


@dataclasses.dataclass(frozen=True, slots=True)
class Environment:
    """The packages and files of a model's app. key: on the edge's claim for packages."""

    key: str
    packages: app_packages.Summary


@dataclasses.dataclass(frozen=True, slots=True)
class Record:
    """All that an agent stores about one service.

    hub: the hub that sent it, for the owner's policy.
    serves: the model that answers; empty if none does.
    stored: the models on the claim. A model is named TRAINING.VERSION.
    is_filtered: a client under a `release` has mounted it. That stays true if the hub changes the service.
    datasets: those whose clients have mounted the claim.
    environments: by model, if its app brings packages or files. They are recorded before its evaluation.
    """

    hub: str
    wanted: served_models.ServedModel
    serves: str = ""
    stored: Mapping[str, Evaluation] = dataclasses.field(default_factory=dict)
    is_filtered: bool = False
    datasets: tuple[str, ...] = ()
    environments: Mapping[str, Environment] = dataclasses.field(default_factory=dict)


_RECORD = pydantic.TypeAdapter(Record)


def to_text(record: Record) -> str:
    return _RECORD.dump_json(record).decode()


def from_text(text: str) -> Record | None:
    """Return the record in a text; None if the text is something else."""
    try:
        return _RECORD.validate_json(text)
    except pydantic.ValidationError:
        return None


@dataclasses.dataclass(frozen=True, slots=True)
class Choice:
    """The model that should answer, and why it is not the wanted one.

    serves: empty if there is none yet.
    state: Serving if it is the wanted one.
    needs_evaluation: a client has to evaluate and store the wanted model.
    """

    serves: str
    state: State
    message: str = ""
    needs_evaluation: bool = False


def name_of(model: served_models.ServedModel) -> str:
    """Return the name of a model, which is also its directory on the claim."""
    return f"{model.training}.{model.version}"


def version_of(name: str) -> str:
    return name.partition(".")[2]


def choose(record: Record) -> Choice:
    """Return which model should answer now.

    Invariant: choosing again after the choice was applied gives the same choice.
    """
    offered, rule = name_of(record.wanted), record.wanted.rule
    now = record.serves if record.serves in record.stored else ""
    if not now and record.wanted.needs_comparison:
        message = (
            f"It has no model to compare version {record.wanted.version} with; the hub sends an earlier one."
        )
        return Choice("", State.WAITING_FOR_MODEL, message)
    if offered not in record.stored:
        return _waits(record, now)
    if rule is None or now in ("", offered):
        return Choice(offered, State.SERVING)
    evaluation = record.stored[offered]
    if (evaluation.metric, evaluation.beside) != (rule.metric, now):
        return _waits(record, now)
    newer, older = decimal.Decimal(evaluation.value), decimal.Decimal(evaluation.beside_value)
    if rule.allows(newer, older):
        return Choice(offered, State.SERVING)
    reported = f"has {rule.metric} {_short(newer)}" if newer.is_finite() else f"reports no {rule.metric}"
    message = (
        f"Version {record.wanted.version} {reported} on this edge's data, and version {version_of(now)} has "
        f"{_short(older)}. Name a version in spec.model.version to serve it nevertheless."
    )
    return Choice(now, State.KEPT_OLDER_VERSION, message)


def _waits(record: Record, now: str) -> Choice:
    meanwhile = f" Version {version_of(now)} answers meanwhile." if now else ""
    message = (
        f"Version {record.wanted.version} has to be evaluated on this edge's data; the hub starts that as a "
        f"training.{meanwhile}"
    )
    return Choice(now, State.WAITING_FOR_MODEL, message, needs_evaluation=True)


def _short(value: decimal.Decimal) -> str:
    return sentences.number(float(value))
