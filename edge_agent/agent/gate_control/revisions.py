"""Counts how often the data of an assignment have changed, as when a patient has withdrawn consent.

An app may read its files once, so a change needs a new client. The number goes into the client's pass and the
gate's route. So the earlier client is cut off at once, even while it is still ending. Each reply carries the
number, from which the audit log and the model's card name the round. The digest never leaves the edge.
"""

from __future__ import annotations

import hashlib
import json
import os
import pathlib

import pydantic

from edge_agent.agent.clients import client_workloads
from edge_agent.agent.datasets import offers
from edge_agent.gate import routes
from federation.system import durable
from federation.telemetry import logs
from federation.wire.messages import assignments

_log = logs.get_logger(__name__)

_FILE = "data-revision.json"


class _Data(pydantic.BaseModel, frozen=True):
    """What the agent knows about a dataset's files. See `offers.Offer`; an empty field is not known."""

    place: str
    reload: str
    content: str
    checksum: str

    def differs_from(self, earlier: _Data) -> bool:
        """A dataset that is deleted and applied again lacks its reload, and at first also its content."""
        if self.reload not in ("", earlier.reload):
            return True
        if self.checksum and earlier.checksum:
            return self.checksum != earlier.checksum
        return self.place != earlier.place or self.content not in ("", earlier.content)


class Revision(pydantic.BaseModel, frozen=True):
    """One version of an assignment's data.

    number: 0 for the data with which the assignment was first allowed.
    digest: of the offer with which the revision began.
    data: None in a record of 0.7.0.
    """

    number: int = 0
    digest: str = ""
    data: _Data | None = None
    unchecked_code: str = ""
    """The digest of the app and image whose replies are not checked for undeclared records; empty if none.

    An agent of 0.13.0 has set it for a training that began under 0.12.0. That training has declared no
    records, and its image may have no check, so it is exempt until one of the two changes.
    """


class DamagedRecord(Exception):
    """The text is a sentence for the training's status."""


class Revisions:
    """The revision of each assignment. It is stored with the gate's durable files, and removed with them."""

    def __init__(self, state_directory: pathlib.Path) -> None:
        self._state_directory = state_directory
        self._revisions: dict[str, Revision | None] = {}

    def follow(self, assignment: assignments.Checked, offer: offers.Offer) -> Revision:
        """Return the current revision, which is a new one if the offer has other data. It blocks briefly.

        Raises: DamagedRecord. Counting from 0 again would give withdrawn rows back to the client.
        """
        name = client_workloads.make_name(assignment.uid, assignment.name)
        earlier, directory = self._read(name), routes.locate_state(self._state_directory, name)
        if earlier is None and os.path.isfile(directory / _FILE):  # noqa: PTH113  (it never raises)
            raise DamagedRecord(
                f"the edge cannot tell whether its data have changed, because {directory / _FILE} is "
                "damaged; if they have not, its owner can remove that file; otherwise start a new training"
            )
        unchecked_code = "" if earlier is None else earlier.unchecked_code
        revision = _advance(earlier, offer).model_copy(update={"unchecked_code": unchecked_code})
        if revision == earlier:
            return revision
        self._revisions[name] = revision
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


def digest_code(assignment: assignments.Checked) -> str:
    return _digest([assignment.proven_digest, assignment.client_app, assignment.image])


def _advance(earlier: Revision | None, offer: offers.Offer) -> Revision:
    """Return the revision of an offer's data."""
    files = None if offer.files is None else offers.digest_files(offer.files)
    place: object = str(offer.directory) if offer.mount is None else offer.mount.source
    if offer.folder:  # other places keep the digests that earlier releases have stored
        place = [place, offer.folder]
    digest = _digest([offer.reload, offer.content, files, place])
    data = _Data(
        place=_digest(place), reload=offer.reload, content=files or offer.content, checksum=offer.checksum
    )
    if earlier is None:
        return Revision(digest=digest, data=data)
    has_changed = digest != earlier.digest if earlier.data is None else data.differs_from(earlier.data)
    if has_changed:
        return Revision(number=earlier.number + 1, digest=digest, data=data)
    if earlier.data is not None:
        data = earlier.data.model_copy(update={field: value for field, value in data if value})
    return Revision(number=earlier.number, digest=earlier.digest, data=data)


def _digest(value: object) -> str:
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()[:32]
