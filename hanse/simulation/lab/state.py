"""Stores the record of each lab in a directory, before anything else is created.

So `down` can clean up after an `up` that was killed at any point.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import shutil
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from federation.system import durable
from hanse.simulation.lab import interface

_RECORD = "lab.json"


def home(variables: Mapping[str, str] = os.environ) -> Path:
    """Return the directory with all labs of this user."""
    base = variables.get("XDG_STATE_HOME") or str(
        Path(variables.get("HOME") or "~").expanduser() / ".local/state"
    )
    return Path(base) / "hanse" / "lab"


class State:
    """One lab's directory."""

    def __init__(self, name: str, directory: Path | None = None) -> None:
        self.name = name
        self.directory = (directory or home()) / name

    def read(self) -> tuple[interface.LabSpec, interface.Provider, interface.Phase] | None:
        """Return the record; None if there is none or it is unreadable."""
        try:
            record = json.loads((self.directory / _RECORD).read_text(encoding="utf-8"))
            edges, image = tuple(record["edges"]), record.get("nodeImage", "")
            plan = interface.LabSpec(self.name, edges, record["kubernetes"], image, record.get("ipv6", False))
            return plan, interface.Provider(record["provider"]), interface.Phase(record["phase"])
        except (OSError, ValueError, KeyError, TypeError):
            return None

    def check(self, plan: interface.LabSpec, provider: interface.Provider) -> interface.Phase | None:
        """Return the phase of the existing lab; None if there is none.

        Raises: interface.LabError if it has another provider, other edges or another Kubernetes version.
        """
        saved_state = self.read()
        if saved_state is None:
            return None
        saved_plan, whose, phase = saved_state
        if whose is not provider:
            raise interface.LabError(
                f"lab {self.name} is of the provider {whose}; take it down first (`hanse lab down`)"
            )
        if phase is interface.Phase.UP and saved_plan != plan:
            raise interface.LabError(
                f"lab {self.name} is there with the edges {' '.join(saved_plan.edges)} and Kubernetes "
                f"{saved_plan.kubernetes}; take it down first (`hanse lab down`), or take another --name"
            )
        return phase

    def write(self, plan: interface.LabSpec, provider: interface.Provider, phase: interface.Phase) -> None:
        record: dict[str, Any] = {
            "provider": provider,
            "phase": phase,
            "edges": list(plan.edges),
            "kubernetes": plan.kubernetes,
        }
        if plan.node_image:
            record["nodeImage"] = plan.node_image
        if plan.ipv6:
            record["ipv6"] = True
        self.directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        durable.replace(self.directory / _RECORD, f"{json.dumps(record, indent=2)}\n".encode())

    def remove(self) -> bool:
        """Delete the record. Return False if there was none."""
        if not self.directory.exists():
            return False
        shutil.rmtree(self.directory)
        return True

    @contextlib.contextmanager
    def locked(self) -> Iterator[None]:
        """Hold the lab's lock for `up` or `down`. The kernel releases it when the process ends.

        Raises: interface.LabError if another process holds it.
        """
        parent = self.directory.parent
        parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        file = parent / f".{self.name}.lock"
        with file.open("a") as handle:
            try:
                fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
                is_locked = file.exists() and file.stat().st_ino == os.fstat(handle.fileno()).st_ino
            except BlockingIOError:
                is_locked = False
            if not is_locked:
                raise interface.LabError(
                    f"another `hanse lab` works on lab {self.name}; wait until it has ended"
                )
            try:
                yield
            finally:
                file.unlink(missing_ok=True)
