"""Tests for ClientApps that raise, hang, exit or return invalid data: their edge gets a reason, and the
others continue.

Many of them share a run. Two honest edges are the quorum, and every other edge misbehaves in a different way.
"""

from __future__ import annotations

import json
from pathlib import Path

import numpy as np
import pytest
from safetensors import numpy as safetensors

from tests.process import federations, running

pytestmark = [pytest.mark.process, pytest.mark.slow]

MAXIMUM_UPDATE_BYTES = 1_000_000

# behaviour: (violation, what else the message says)
REFUSED_TENSORS = {
    "nan": ("NotFinite", "weights"),
    "infinite": ("NotFinite", "bias"),
    "shape": ("ShapeMismatch", "weights"),
    "missing": ("MissingArray", "bias"),
    "extra": ("UnexpectedArray", "stowaway"),
    "dtype": ("DtypeMismatch", "weights"),
    "empty": ("MissingArray", "no arrays"),
    "large": ("TooLarge", f"{MAXIMUM_UPDATE_BYTES}"),
    "norm": ("NormExceeded", "1000"),
}
REFUSED_NUMBERS = {
    "negative-examples": ("ExampleCountInvalid", "num-examples is -5"),
    "nan-examples": ("ExampleCountInvalid", "num-examples is nan"),
    "many-examples": ("ExampleCountInvalid", "maximumExamples"),
    "silent-examples": ("Inconsistent", "num-examples"),
    "garbage": ("Unreadable", "weights"),
}
FAILED = {
    "raises": "ValueError: the scanner is out of paper",
    "exits": "exit(3)",
    "not-a-message": "returned str",
    "nothing": "returned NoneType",
    "pickle": "Object arrays cannot be saved",
}
ENDED = {"exits-hard": "exit code 4", "segfaults": "SIGSEGV"}


def _run(tmp_path_factory: pytest.TempPathFactory, behaviours: list[str], **spec: object) -> running.Run:
    place = tmp_path_factory.mktemp("hostile")
    edges = federations.honest(2) | {name: {"behaviour": name} for name in behaviours}
    # All are there from the first round, however long they took to start.
    app = {"source": {"path": "app"}, "runConfig": {"wait-for": len(edges)}}
    federations.SimulationFiles(edges, {"app": app, **federations.WITH_DROPOUTS, **spec}).write(
        place / "scenario"
    )
    return running.simulate(place, place / "scenario")


@pytest.fixture(scope="module")
def tensors(tmp_path_factory: pytest.TempPathFactory) -> running.Run:
    """A run with one edge for each way to spoil the arrays."""
    checks = {"maximumUpdateBytes": MAXIMUM_UPDATE_BYTES, "maximumNorm": "1000"}
    return _run(tmp_path_factory, [*REFUSED_TENSORS], updateChecks=checks)


@pytest.fixture(scope="module")
def numbers(tmp_path_factory: pytest.TempPathFactory) -> running.Run:
    """A run with one edge for each way to spoil numbers and bytes."""
    return _run(
        tmp_path_factory,
        [*REFUSED_NUMBERS, "no-examples", "nan-metric", "pickle"],
        updateChecks={"maximumExamples": 10**9},
    )


@pytest.fixture(scope="module")
def failures(tmp_path_factory: pytest.TempPathFactory) -> running.Run:
    """A run with one edge for each way to raise or to end, and messages of at most 64 KiB."""
    behaviours = [name for name in (*FAILED, *ENDED) if name != "pickle"]
    return _run(
        tmp_path_factory,
        [*behaviours, "large"],
        communication={"maximumMessageBytes": 65536},
        client={"maximumRestarts": 0},
    )


HONEST_MODEL = {"weights": np.full((4, 3), 2, np.float32), "bias": np.full(3, 2, np.float32)}


@pytest.mark.promise("A bad update is refused and its sender named; the others continue")
@pytest.mark.parametrize("which", ["tensors", "numbers", "failures"])
def test_the_others_go_on(which: str, request: pytest.FixtureRequest) -> None:
    """The training completes, and the model is that of the two honest edges alone."""
    run = request.getfixturevalue(which)

    assert run.process.returncode == 0, run.diagnostics()
    assert run.report["state"] == "Completed"
    model = safetensors.load_file(run.report["model"]["path"])
    assert all(np.array_equal(model[name], HONEST_MODEL[name]) for name in HONEST_MODEL)
    for honest in ("edge-1", "edge-2"):
        assert run.cluster(honest)["state"] == "Completed"
        assert not run.cluster(honest)["reason"]
        assert run.cluster(honest)["examples"] == federations.EXAMPLES
    run.assert_nothing_left()


@pytest.mark.parametrize("behaviour", REFUSED_TENSORS)
def test_refused_tensors(behaviour: str, tensors: running.Run) -> None:
    """The edge's entry says UpdateRefused, the violation, and the tensor."""
    _assert_refused(tensors, behaviour, *REFUSED_TENSORS[behaviour])


@pytest.mark.parametrize("behaviour", REFUSED_NUMBERS)
def test_refused_numbers(behaviour: str, numbers: running.Run) -> None:
    """The edge's entry says UpdateRefused, the violation, and the number or tensor."""
    _assert_refused(numbers, behaviour, *REFUSED_NUMBERS[behaviour])


def test_metric_that_is_not_finite(numbers: running.Run) -> None:
    """A loss that is NaN on real rows makes the pooled loss NaN, and the update still counts."""
    losses = [entry["values"]["loss"] for entry in numbers.report["metrics"] if entry["phase"] == "Train"]

    assert losses == [None, None]
    entry = numbers.cluster("nan-metric")
    assert (entry["state"], entry["reason"], entry["examples"]) == ("Completed", "", 10), entry


def test_no_examples(numbers: running.Run) -> None:
    """An edge without rows takes part with the weight 0."""
    entry = numbers.cluster("no-examples")
    assert (entry["state"], entry["reason"], entry["examples"]) == ("Completed", "", 0), entry


def test_refused_examples_are_not_counted(numbers: running.Run) -> None:
    """Neither the report nor the card believes a refused count."""
    card = json.loads((Path(numbers.report["results"]) / "card.json").read_text())

    assert {"edge-1", "edge-2"} <= set(card["examples"])
    assert [name for name in card["examples"] if "examples" in name] == ["no-examples"]
    assert numbers.cluster("many-examples")["examples"] is None


def test_reports_are_strict_json(numbers: running.Run) -> None:
    """Whatever a client measured, the report and the card are JSON that any reader takes."""

    def refuse(constant: str) -> None:
        raise AssertionError(f"{constant} is not JSON")

    json.loads(numbers.stdout, parse_constant=refuse)
    json.loads((Path(numbers.report["results"]) / "card.json").read_text(), parse_constant=refuse)


def test_message_above_the_limit(failures: running.Run) -> None:
    """A reply above communication.maximumMessageBytes is refused like one above the update's limit."""
    _assert_refused(failures, "large", "TooLarge", "65536")


@pytest.mark.parametrize("behaviour", FAILED)
def test_failed_apps(behaviour: str, request: pytest.FixtureRequest) -> None:
    """The edge's entry says ClientAppFailed, with what the app did."""
    run = request.getfixturevalue("numbers" if behaviour == "pickle" else "failures")
    entry = run.cluster(behaviour)

    assert entry["reason"] == "ClientAppFailed", entry
    assert FAILED[behaviour] in entry["message"], entry


def test_traceback_is_kept(failures: running.Run) -> None:
    """The message ends with the last lines of the traceback: file, line of code, exception."""
    lines = failures.cluster("raises")["message"].splitlines()

    assert lines[-1] == "ValueError: the scanner is out of paper"
    assert 'raise ValueError("the scanner is out of paper")' in lines[-2]
    assert "client_app.py" in lines[-3]


@pytest.mark.parametrize("behaviour", ENDED)
def test_ended_processes(behaviour: str, failures: running.Run) -> None:
    """The edge's status entry describes how its client's process ended."""
    entry = failures.cluster(behaviour)

    assert entry["reason"] == "ClientExited", entry
    assert ENDED[behaviour] in entry["message"], entry


def test_client_logs_have_what_the_app_printed(failures: running.Run) -> None:
    """What a ClientApp prints and its traceback are in its log; a ServerApp's in the aggregator's."""
    logs = Path(failures.report["results"]) / "logs"

    assert "training round 1" in (logs / "raises.client.log").read_text()
    assert "ValueError: the scanner is out of paper" in (logs / "raises.client.log").read_text()
    assert "the ServerApp says hello" in (logs / "aggregator.log").read_text()


def test_a_client_that_hangs(tmp_path: Path) -> None:
    """The others continue if there are enough of them. The client also ignores SIGTERM, and is still gone
    after the run.
    """
    edges = federations.honest(2) | {"stuck": {"behaviour": "hangs-deaf", "from-round": 2}}
    app = {"source": {"path": "app"}, "runConfig": {"fraction-evaluate": 0.0, "wait-for": 3}}
    spec = {"app": app, "round": {"graceSeconds": 1}}
    federations.SimulationFiles(edges, spec).write(tmp_path / "scenario")

    run = running.simulate(tmp_path, tmp_path / "scenario")

    assert run.process.returncode == 0, run.diagnostics()
    assert run.report["rounds"] == 2
    entry = run.cluster("stuck")
    assert entry["reason"] == "EnoughReported", entry
    assert "stuck" in entry["message"]
    run.assert_nothing_left()


# behaviour: reason and words of the training's failure
BROKEN_QUORUM = {
    "nan": ("QuorumLost", ["bad", "NotFinite", "weights", "but 3 are required"]),
    "raises": ("ClientAppFailed", ["bad", "the scanner is out of paper", "correct the ClientApp"]),
    "hangs": ("DeadlineExceeded", ["bad", "no reply within 1 s", "raise spec.round.deadlineSeconds"]),
    "exits-hard": ("QuorumLost", ["bad", "but 3 are required"]),
}


@pytest.mark.parametrize(
    "behaviour",
    ["nan", "hangs", *(pytest.param(name, marks=pytest.mark.full) for name in ("raises", "exits-hard"))],
)
def test_all_are_needed(behaviour: str, tmp_path: Path) -> None:
    """With a minimum of 3 the same behaviour ends the training: Failed, with whom and why."""
    reason, words = BROKEN_QUORUM[behaviour]
    edges = federations.honest(2) | {"bad": {"behaviour": behaviour}}
    spec = {"clusters": {"minimum": 3}, "client": {"maximumRestarts": 0}}
    if behaviour == "hangs":
        spec["round"] = {"deadlineSeconds": 1}
    federations.SimulationFiles(edges, spec).write(tmp_path / "scenario")

    run = running.simulate(tmp_path, tmp_path / "scenario")

    assert run.process.returncode == 1, run.diagnostics()
    assert run.report["state"] == "Failed"
    assert run.report["reason"] == reason, run.report
    assert not [word for word in words if word not in run.report["message"]], run.report["message"]
    assert run.report["model"] is None
    run.assert_nothing_left()


def _assert_refused(run: running.Run, behaviour: str, violation: str, words: str) -> None:
    entry = run.cluster(behaviour)
    assert entry["reason"] == "UpdateRefused", entry
    assert entry["message"].startswith(f"{violation}: "), entry
    assert words in entry["message"], entry
