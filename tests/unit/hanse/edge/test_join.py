"""What `hanse join` reads from nodes, pods and logs."""

from __future__ import annotations

import json
from typing import Any

import pytest

from hanse.common import pods
from hanse.edge.membership import checks, join_progress


@pytest.mark.parametrize(
    "line, want",
    [
        ("no json", ("", False)),
        ("[]", ("", False)),
        ({"event": "client started"}, ("", False)),
        ({"reason": "Joined"}, ("zurich joined: the hub issued its certificate", False)),
        (
            {"reason": "JoinFailed", "error": "no hub\nanswers"},
            ("it cannot join yet: no hub answers; the agent tries again", False),
        ),
        ({"reason": "HubConnected"}, ("", True)),
    ],
)
def test_what_an_agent_writes(line: Any, want: tuple[str, bool]) -> None:
    """Of the agent's log, what its owner waits for."""
    assert join_progress.read_log_line(line if isinstance(line, str) else json.dumps(line), "zurich") == want


def pod(**state: Any) -> dict[str, Any]:
    return {"status": {"containerStatuses": [{"image": "a/b:1", "state": state}]}}


def test_what_keeps_a_pod_from_running() -> None:
    """The command reports problems with images, nodes and crashes, but not temporary states."""
    assert pods.obstacle(pod(waiting={"reason": "ContainerCreating"})) == ""
    assert pods.obstacle(pod(running={})) == ""
    assert pods.obstacle(pod(waiting={"reason": "ErrImagePull"})).startswith(
        "the image a/b:1 cannot be pulled"
    )
    unschedulable = {"type": "PodScheduled", "status": "False", "message": "0/1 nodes are available"}
    assert "0/1 nodes" in pods.obstacle({"status": {"conditions": [unschedulable]}})


def test_the_last_words_of_an_agent() -> None:
    """An agent that the hub sent away has said why; one that a kubelet restarts has not."""
    assert join_progress.denial_message(pod(running={})) == ""
    assert join_progress.denial_message(pod(terminated={"exitCode": 137})) == ""
    assert (
        join_progress.denial_message(pod(terminated={"exitCode": 3, "message": "token used\n"}))
        == "token used"
    )
    waits = {"state": {"waiting": {"reason": "CrashLoopBackOff"}}}
    before = {"lastState": {"terminated": {"exitCode": 3, "message": "token used"}}}
    assert join_progress.denial_message({"status": {"containerStatuses": [waits | before]}}) == "token used"
    again = {"status": {"containerStatuses": [{"state": {"running": {}}} | before]}}
    assert join_progress.denial_message(again) == "", "it tries again, and what it said before is past"


GPU = {"key": "nvidia.com/gpu", "value": "yes", "effect": "NoSchedule"}


@pytest.mark.parametrize(
    "pod, want",
    [
        ({}, False),
        ({"tolerations": [{"operator": "Exists"}]}, True),
        ({"tolerations": [{"key": "nvidia.com/gpu", "value": "yes", "effect": "NoSchedule"}]}, True),
        ({"tolerations": [{"key": "nvidia.com/gpu", "operator": "Exists", "effect": "NoExecute"}]}, False),
        ({"tolerations": [{"operator": "Exists"}], "nodeSelector": {"zone": "a"}}, True),
        ({"tolerations": [{"operator": "Exists"}], "nodeSelector": {"zone": "b"}}, False),
    ],
)
def test_whether_a_node_takes_the_agent(pod: dict[str, Any], want: bool) -> None:
    """As the scheduler sees its labels and taints."""
    node = {"metadata": {"labels": {"zone": "a"}}, "spec": {"taints": [GPU]}}
    assert checks.takes(node, pod) is want
    assert checks.takes({"metadata": {}, "spec": {"taints": [GPU | {"effect": "PreferNoSchedule"}]}}, {})
