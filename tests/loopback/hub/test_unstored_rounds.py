"""The policy that guards the rounds which only a training's journal has, on a real API server."""

import re
import shlex
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from coordinator.models import last_copy
from federation.api import training as training_api
from tests.fakes import controlplane, fast_yaml, kubectl, resources
from tests.fakes.terminal import Terminal

pytestmark = pytest.mark.controlplane

ROOT = Path(__file__).parents[3]
KIND, TEAM = "FederatedTraining", "harbour"
SPEC = {"app": {"source": {"image": {"clientApp": "a:b", "serverApp": "a:c"}}}, "dataset": "tides"}
KEEPS_BEST = {"model": {"keep": {"metric": "loss", "mode": "Min"}}}
MOMENT = "2026-01-01T00:00:00Z"
RUNNING = {"phase": "Running", "retry": 0, "round": {"current": 5}}
FAILED = RUNNING | {"phase": "Failed"}
LATER_RUN = {"run": {"number": 2, "createdAt": MOMENT}}
CAUSE = "finished rounds that no stored model has"


def model(number: int, field: str = "model") -> dict:
    return {field: {"uri": f"file:///m/{number}", "sha256": "5b" * 32, "round": number}}


def failed_with(reason: str) -> dict:
    condition = {"type": "Failed", "status": "True", "reason": reason, "message": "It has failed."}
    return FAILED | {"conditions": [condition | {"lastTransitionTime": MOMENT}]}


def put(hub: Terminal, name: str, status: dict | None, spec: dict | None = None, team: str = TEAM) -> None:
    hub.put(resources.resource(KIND, name, team, SPEC | (spec or {}), {}) | {"status": status})


def run(hub: Terminal, command: str) -> subprocess.CompletedProcess[str]:
    return kubectl.run(*shlex.split(command)[1:], kubeconfig=hub.kubeconfig)


def delete(hub: Terminal, name: str, flags: str = "") -> str:
    """Return the refusal, if there is one."""
    return run(hub, f"kubectl -n {TEAM} delete ft {name} {flags}").stderr


def take_advised_step(hub: Terminal, refusal: str) -> dict:
    """Run the `hanse` command of a refusal, and return the spec after it."""
    (command,) = re.findall(r"`hanse (.*?)`", refusal)
    result = hub.hanse(*command.split())
    assert result.exit_code == 0, result.output
    training = hub.get(KIND, command.rpartition("/")[2], TEAM)
    assert training is not None
    return training["spec"]


@pytest.fixture(scope="module")
def hub() -> Iterator[Terminal]:
    """An API server of its own, because the policy applies to all namespaces. No coordinator runs."""
    if lacking := controlplane.missing():
        pytest.skip(lacking)
    plane = controlplane.start()
    try:
        hub = Terminal(plane.kubeconfig)
        policies = fast_yaml.load_all((ROOT / "manifests/hub/base/admission.yaml").read_text())
        hub.put(resources.namespace(TEAM), *policies)
        put(hub, "first", RUNNING)
        while not delete(hub, "first", "--dry-run=server"):  # a new policy applies a moment later
            pass
        yield hub
    finally:
        plane.stop()


@pytest.mark.parametrize(
    ("spec", "status", "is_refused"),
    [
        ({}, None, False),
        ({}, {"phase": "Waiting"}, False),
        ({}, RUNNING | {"round": {"current": 1}}, False),
        ({}, RUNNING | {"round": {"current": 2}}, True),
        ({"stop": True}, RUNNING, True),
        ({}, RUNNING | LATER_RUN | model(4) | {"phase": "Suspended"}, True),
        ({}, RUNNING | model(5) | {"phase": "Completed"}, False),
        ({}, RUNNING | {"phase": "Stopped"}, False),
        ({}, failed_with("QuorumLost"), True),
        ({}, failed_with("JournalGone"), False),
        ({"stop": True}, FAILED, False),
        ({}, {"phase": "Failed", "round": {"current": 5}}, False),
        ({}, FAILED | model(4), False),
        ({}, FAILED | model(3), True),
        ({}, FAILED | model(4) | model(4, "earlierModel"), False),
        ({}, FAILED | LATER_RUN | model(5), False),
        ({}, FAILED | LATER_RUN | model(20), True),
        ({}, FAILED | LATER_RUN | model(4) | model(4, "earlierModel"), True),
        (KEEPS_BEST, FAILED | model(1), False),
        (KEEPS_BEST, FAILED | model(1) | model(1, "earlierModel"), True),
    ],
)
def test_kubectl_is_refused_only_for_the_last_copy_of_a_round(
    hub: Terminal, spec: dict, status: dict | None, is_refused: bool
) -> None:
    """The policy and the hub's own rule agree, and `hanse trainings delete` deletes in either case."""
    put(hub, "tides", status, spec)
    refusal = delete(hub, "tides", "--dry-run=server")
    deleted = hub.hanse("trainings", "delete", f"{TEAM}/tides", "--yes")
    assert deleted.exit_code == 0 and hub.get(KIND, "tides", TEAM) is None, deleted.output
    assert CAUSE in refusal if is_refused else not refusal
    parsed = training_api.read_spec(SPEC | spec)[0], training_api.read_status(status)
    assert last_copy.must_keep_journal(*parsed) is is_refused


@pytest.mark.promise("kubectl deletes the only copy of a training's finished rounds only on purpose")
def test_a_training_with_unstored_rounds_is_deleted_after_each_advised_step(hub: Terminal) -> None:
    put(hub, "running", RUNNING)
    assert take_advised_step(hub, delete(hub, "running"))["stop"]
    assert CAUSE in delete(hub, "running")
    put(hub, "running", RUNNING | model(4) | {"phase": "Stopped"})
    assert not delete(hub, "running")

    put(hub, "failed", FAILED)
    assert take_advised_step(hub, delete(hub, "failed"))["retry"] == 1
    put(hub, "failed", RUNNING | model(5) | {"phase": "Completed"})
    assert not delete(hub, "failed")

    put(hub, "unwanted", RUNNING)
    assert run(hub, delete(hub, "unwanted").partition("allow it with: ")[2]).returncode == 0
    assert not delete(hub, "unwanted")
    assert not any(hub.get(KIND, name, TEAM) for name in ("running", "failed", "unwanted"))


def test_a_namespace_is_deleted_with_its_unfinished_trainings(hub: Terminal) -> None:
    hub.put(resources.namespace("docks"))
    put(hub, "tides", RUNNING, team="docks")
    assert run(hub, "kubectl delete namespace docks").returncode == 0
    assert hub.get(KIND, "tides", "docks") is None


def test_the_manuals_steps_to_uninstall_delete_unfinished_trainings(hub: Terminal) -> None:
    page = (ROOT / "docs/reference/details/installation.md").read_text()
    allow, delete_all = re.findall(r"(?m)^    (kubectl \w+ federatedtrainings [^#\n]*)", page)
    put(hub, "left", RUNNING)
    assert CAUSE in run(hub, delete_all).stderr
    for _ in ("with trainings", "without any"):
        assert [run(hub, command).returncode for command in (allow, delete_all)] == [0, 0]
    assert hub.get(KIND, "left", TEAM) is None
