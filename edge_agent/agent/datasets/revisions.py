"""Counts how often the data of an assignment have changed, as when a patient has withdrawn consent.

An app may read its files once, so a change needs a new client. The number goes into the client's pass and the
gate's route. So the earlier client is cut off at once, even while it is still ending. Each reply carries the
number, from which the audit log and the model's card name the round. The digest never leaves the edge.
"""

from __future__ import annotations

import hashlib
import json
import pathlib

import pydantic

from edge_agent.agent.clients import client_workloads
from edge_agent.agent.datasets import offers
from edge_agent.gate import routes
from federation.system import durable
from federation.telemetry import logs
from federation.wire import assignments

_log = logs.get_logger(__name__)

_FILE = "data-revision.json"


class Revision(pydantic.BaseModel, frozen=True):
    """number: 0 for the data with which the assignment was first allowed."""

    number: int = 0
    digest: str = ""


class Revisions:
    """The revision of each assignment. It is stored with the gate's durable files, and removed with them."""

    def __init__(self, state_directory: pathlib.Path) -> None:
        self._state_directory = state_directory
        self._revisions: dict[str, Revision | None] = {}

    def follow(self, assignment: assignments.Checked, offer: offers.Offer) -> Revision:
        """Return the current revision, which is a new one if the offer has other data. It blocks briefly."""
        name = client_workloads.name_of(assignment.uid, assignment.name)
        earlier, digest = self._read(name), _digest(offer)
        if earlier is not None and earlier.digest == digest:
            return earlier
        revision = Revision(number=0 if earlier is None else earlier.number + 1, digest=digest)
        self._revisions[name] = revision
        directory = routes.locate_state(self._state_directory, name)
        try:
            durable.make_directory(directory, 0o700)
            durable.replace(directory / _FILE, revision.model_dump_json().encode(), mode=0o600)
        except OSError as error:  # the client must be replaced all the same
            _log.warning("revision of the data not stored", name=name, error=str(error))
        return revision

    def read_number(self, name: str) -> int:
        """Return the number of a client's latest revision. It blocks briefly."""
        return (self._read(name) or Revision()).number

    def forget(self, name: str) -> None:
        self._revisions.pop(name, None)

    def _read(self, name: str) -> Revision | None:
        if name not in self._revisions:
            try:
                text = (routes.locate_state(self._state_directory, name) / _FILE).read_bytes()
                self._revisions[name] = Revision.model_validate_json(text)
            except (OSError, ValueError):
                return None
        return self._revisions.get(name)


def _digest(offer: offers.Offer) -> str:
    files = None if offer.files is None else offers.digest_files(offer.files)
    place = str(offer.directory) if offer.mount is None else offer.mount.source
    text = json.dumps([offer.reload, offer.content, files, place], sort_keys=True)
    return hashlib.sha256(text.encode()).hexdigest()[:32]
