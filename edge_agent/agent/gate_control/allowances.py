"""Admits runs to the shared allowance of a project's approval, so that none of them runs out halfway.

The gate counts each reply. A run is admitted if what remains, less what the admitted runs may still send,
suffices for it. Its admission is stored with its route, and so its unused replies return when it ends.
"""

from __future__ import annotations

import pathlib
import secrets

import pydantic

from edge_agent.gate import routes
from edge_agent.gate.filtering import approval_counts
from federation.system import durable

_ADMISSION = "admission.json"


class Admission(pydantic.BaseModel, frozen=True):
    """replies: the most that the run sends. remaining: what was left for other runs when it was admitted."""

    approval: str = ""
    replies: int = 0
    remaining: int = 0


class Allowances:
    """The gate's counts, as the agent sees them. Methods block briefly."""

    def __init__(self, state_directory: pathlib.Path) -> None:
        self._state_directory = state_directory

    def read_ledger(self) -> str:
        """Return a name for the stored counts, which changes if they are lost; empty if none can be stored.

        An approval holds only for the ledger that its request showed, so a new volume starts no count over.
        """
        path = self._state_directory / approval_counts.DIRECTORY / "ledger"
        try:
            if not path.exists():
                durable.make_directory(path.parent, mode=0o700)
                durable.replace(path, secrets.token_hex(16).encode(), mode=0o600)
            return path.read_bytes().hex()[:64]
        except OSError:
            return ""

    def read_admission(self, route_name: str) -> Admission:
        """A run whose admission cannot be read must be admitted again."""
        try:
            return Admission.model_validate_json(self._locate(route_name).read_bytes())
        except (OSError, ValueError):
            return Admission()

    def count_unsent(self, route_name: str, replies: int) -> int:
        """Return how many of its replies a run may still send."""
        return max(replies - approval_counts.read_tally(self._state_directory, route_name).app_messages, 0)

    def count_remaining(self, approval: str, allowance: int, without: str = "") -> int | None:
        """Return what is left for further runs; None if the count is damaged. without: a route to ignore."""
        # The runs first: the gate counts a reply under its approval before it does so in its run.
        names = [path.name for path in routes.locate_state(self._state_directory).glob("*")]
        admissions = {name: self.read_admission(name) for name in names if name != without}
        reserved = sum(
            self.count_unsent(name, admission.replies)
            for name, admission in admissions.items()
            if admission.approval == approval
        )
        try:
            return allowance - reserved - approval_counts.read_count(self._state_directory, approval)
        except OSError:
            return None

    def admit(self, route_name: str, admission: Admission) -> None:
        """Raises: OSError."""
        path = self._locate(route_name)
        durable.make_directory(path.parent, 0o700)
        durable.replace(path, admission.model_dump_json().encode(), mode=0o600)

    def _locate(self, route_name: str) -> pathlib.Path:
        return routes.locate_state(self._state_directory, route_name) / _ADMISSION
