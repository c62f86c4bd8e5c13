"""Runs a program where an edge's gate has its files: in its container, or as its user on a machine."""

from __future__ import annotations

import io
import json
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Any, BinaryIO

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
    output = io.BytesIO()
    _run(session, namespace, program, arguments, output)
    answer: dict[str, Any] = json.loads(output.getvalue())
    if "refused" in answer:
        raise Refused(answer["refused"])
    return answer


def download(session: Session, namespace: str, program: Program, arguments: Sequence[str], to: Path) -> None:
    """Like `run`, for a module that prints a file."""
    with to.open("wb") as output:
        _run(session, namespace, program, arguments, output)


def _run(
    session: Session, namespace: str, program: Program, arguments: Sequence[str], output: BinaryIO
) -> None:
    if (machine := machines.find(session)) is None:
        session.run(_in_pod, namespace, program, arguments, output)
    else:
        output.write(_on_machine(machine, program, arguments))


def _on_machine(machine: machines.Machine, program: Program, arguments: Sequence[str]) -> bytes:
    if not agent_status.is_running(machine.at):
        raise Refused(f"the agent does not run; {machine.how_to_start}")
    settings = str(machine.at.agent.routes / gate_process.CONFIG_NAME)
    command = interpreter.command(program[-1], settings, *arguments, python=machine.read_status().python)
    done = subprocess.run(command, capture_output=True, cwd="/", umask=0o077, **machine.as_agent())
    if done.returncode:
        raise Refused(done.stderr.decode(errors="replace").strip()[-500:])
    return bytes(done.stdout)


async def _in_pod(
    session: Session, namespace: str, program: Program, arguments: Sequence[str], output: BinaryIO
) -> None:
    pods = (await session.api.list("Pod", namespace, labels=join_progress.AGENT_PODS)).items
    pod = next((pod["metadata"]["name"] for pod in pods if _runs_gate(pod)), None)
    if pod is None:
        raise Refused(f"no gate runs in namespace {namespace}; see `hanse doctor --cluster`")
    command = (*program, _CONFIGURATION, *arguments)
    async for block in containers.output_of(session.api, namespace, pod, command, container="gate"):
        output.write(block)


def _runs_gate(pod: client.Object) -> bool:
    return "deletionTimestamp" not in pod["metadata"] and any(
        container["name"] == "gate" and "running" in container["state"]
        for container in pod["status"].get("containerStatuses") or ()
    )
