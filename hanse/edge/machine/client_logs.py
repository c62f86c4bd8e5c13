"""Reads the logs of a training's clients on a standalone edge."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from edge_agent.agent.clients import client_workloads
from hanse.common.session.errors import Refused
from hanse.edge import machines


def locate(machine: machines.Machine, training: str) -> list[Path]:
    """A log's name has neither the namespace nor the run, so those of all such trainings appear."""
    prefix, _, digest = client_workloads.make_name("", training.rpartition("/")[2]).rpartition("-")
    with machine.with_agents_rights():
        logs = machine.at.agent.logs.glob(f"{prefix}-{'[0-9a-f]' * len(digest)}*.log")
        return sorted(logs, key=lambda log: log.stat().st_mtime)


def read(machine: machines.Machine, training: str, tail: int, on_line: Callable[[str, str], None]) -> None:
    """Call `on_line(client, line)` for the last `tail` lines of each log, or for all. Raises: Refused."""
    directory, logs = machine.at.agent.logs, locate(machine, training)
    with machine.with_agents_rights():
        texts = {log.stem: log.read_text(errors="replace") for log in logs}
    if not texts:
        raise Refused(
            f"{directory} has no log of a client of {training}; the logs of ended clients stay for a week"
        )
    for client, text in texts.items():
        for line in text.splitlines()[-tail:]:
            on_line(client, line)
