"""Each field by which an owner or a training protects persons has a test in this directory.

Such a test has the mark `sets`. Its fixture writes those fields into the manifests, and the test observes
their effect. A new field counts as protective until it is listed below.
"""

import importlib
import pathlib
from collections.abc import Iterator, Mapping
from typing import Any

import pydantic
import pytest

from federation.api import dataset, policy, training
from tests.fakes.model_fields import find_model, list_fields
from tests.loopback.protections import limits

MODELS = {
    "policy": policy.EdgePolicySpec,
    "rule": policy.PolicyRule,
    "dataset": dataset.EdgeDatasetSpec,
    "training": training.FederatedTrainingSpec,
}
NOT_PROTECTIVE = {
    "policy.rules": "its fields are below `rule`",
    "rule.name": "a label for messages",
    "dataset.name": "says which data",
    "dataset.volume": "says where the data are",
    "dataset.mountPath": "says where the data are",
    "dataset.nodeConfig": "the app's own settings",
    "dataset.supplementalGroups": "lets a client read more",
    "dataset.results": "says where results are kept",
    "dataset.labels": "a statement to the hub",
    "dataset.declare.schemaDigest": "a statement to the hub",
    "training.privacy.differentialPrivacy.delta": "documented to have no effect",
    "training.privacy.differentialPrivacy.noiseMultiplier": "documented to have no effect",
}
FIXTURES = {"owned", "masked", "agent"}
"""These apply the mark."""


def list_changed(model: type[pydantic.BaseModel], values: Mapping[str, Any], path: str) -> Iterator[str]:
    """Yield the fields to which a manifest gives another value than their default."""
    fields = {field.alias: field for field in model.model_fields.values()}
    for key, value in values.items():
        if (inner := find_model(fields[key].annotation)) is not None:
            for item in value if isinstance(value, list) else [value]:
                yield from list_changed(inner, item, f"{path}.{key}")
        elif (tuple(value) if isinstance(value, list) else value) != fields[key].get_default(
            call_default_factory=True
        ):
            yield f"{path}.{key}"


def list_marks() -> Iterator[pytest.Mark]:
    for file in pathlib.Path(__file__).parent.glob("test_*.py"):
        module = importlib.import_module(f"tests.loopback.protections.{file.stem}")
        assert not hasattr(module, "pytestmark"), "these tests must run in make test"
        for test in (value for name, value in vars(module).items() if name.startswith("test_")):
            marks = list(getattr(test, "pytestmark", ()))
            cases = [case for mark in marks if mark.name == "parametrize" for case in mark.args[1]]
            marks += [mark for case in cases for mark in getattr(case, "marks", ())]
            is_quick = {mark.name for mark in marks} <= {"sets", "parametrize", "promise"}
            if is_quick and FIXTURES & set(test.__code__.co_varnames[: test.__code__.co_argcount]):
                yield from (mark for mark in marks if mark.name == "sets")


def test_a_quick_test_sets_each_protective_field() -> None:
    fields = {
        name
        for root in ("policy", "rule", "dataset")
        for name in list_fields(MODELS[root], root, NOT_PROTECTIVE)
    }
    fields |= set(list_fields(training.Privacy, "training.privacy"))
    tested = {
        name
        for mark in list_marks()
        for root, values in mark.kwargs.items()
        for name in list_changed(MODELS[root], values, root)
    }
    assert NOT_PROTECTIVE.keys() <= fields
    assert not fields - tested - NOT_PROTECTIVE.keys(), "add a test with the mark `sets` for these fields"


def test_each_limit_meets_a_second_training_and_a_change_in_a_round() -> None:
    fields = {name.removeprefix("rule.") for name in list_fields(policy.PolicyRule, "rule")}
    of_limits = {".".join(name.split(".")[:2]) for name in fields if name.startswith(("limits.", "release."))}
    listed = limits.AT_THE_GATE.keys() | limits.AT_THE_AGENT.keys() | limits.OF_MODEL_SERVERS
    listed |= limits.OF_APPROVALS
    assert of_limits == listed, "add a row for each new limit to tests/loopback/protections/limits.py"


def test_a_default_value_does_not_count() -> None:
    release = {"metricNames": ["accuracy", "loss"], "metrics": "LastRound", "metricDecimals": 2}
    assert list(list_changed(policy.PolicyRule, {"release": release}, "rule")) == [
        "rule.release.metricDecimals"
    ]
