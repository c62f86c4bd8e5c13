"""Runs a program where an edge's gate has its files: in its container, or as its user on a machine."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Sequence
from typing import Any

from edge_agent.agent.gate_control import gate_process
from edge_agent.agent.machine import agent_status
from federation.kube import client, containers
from federation.system import interpreter
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.edge import machines
from hanse.edge.membership import join_progress

_CONFIGURATION = "/var/lib/hanse-gate/config.json"

Program = tuple[str, str, str]
"""The command that starts a module in the gate's container. Its last word is the module."""


def run(session: Session, namespace: str, program: Program, arguments: Sequence[str]) -> dict[str, Any]:
    """Return the JSON object that a module prints, which gets the gate's settings before the arguments.

    Raises: Refused, also with the text that the object has under `refused`.
    """
    if (machine := machines.find(session)) is None:
        answer = session.run(_in_pod, namespace, program, arguments)
    else:
        answer = _on_machine(machine, program, arguments)
    if "refused" in answer:
        raise Refused(answer["refused"])
    return answer


def _on_machine(machine: machines.Machine, program: Program, arguments: Sequence[str]) -> dict[str, Any]:
    if not agent_status.is_running(machine.at):
        raise Refused(f"the agent does not run; {machine.how_to_start}")
    settings = str(machine.at.agent.routes / gate_process.CONFIG_NAME)
    command = interpreter.command(program[-1], settings, *arguments, python=machine.read_status().python)
    done = subprocess.run(command, capture_output=True, text=True, cwd="/", umask=0o077, **machine.as_agent())
    return {"refused": done.stderr.strip()[-500:]} if done.returncode else dict(json.loads(done.stdout))


async def _in_pod(
    session: Session, namespace: str, program: Program, arguments: Sequence[str]
) -> dict[str, Any]:
    pods = (await session.api.list("Pod", namespace, labels=join_progress.AGENT_PODS)).items
    pod = next((pod["metadata"]["name"] for pod in pods if _runs_gate(pod)), None)
    if pod is None:
        raise Refused(f"no gate runs in namespace {namespace}; see `hanse doctor --cluster`")
    command = (*program, _CONFIGURATION, *arguments)
    output = containers.output_of(session.api, namespace, pod, command, container="gate")
    answer: dict[str, Any] = json.loads(b"".join([block async for block in output]))
    return answer


def _runs_gate(pod: client.Object) -> bool:
    return "deletionTimestamp" not in pod["metadata"] and any(
        container["name"] == "gate" and "running" in container["state"]
        for container in pod["status"].get("containerStatuses") or ()
    )
