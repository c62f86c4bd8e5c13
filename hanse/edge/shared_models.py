"""Lists, fetches and deletes the models that the hub has shared with an edge, for its owner."""

from __future__ import annotations

import dataclasses
from pathlib import Path

from edge_agent.gate.filtering import message_files
from federation.api import sentences
from federation.models import cards, stored_models
from federation.wire.encoding import codec
from hanse.common.session.errors import Failed, Refused
from hanse.common.session.session import Session
from hanse.edge import access, gate_programs

_PROGRAM = ("python3", "-m", "edge_agent.gate.shared_models")


@dataclasses.dataclass(frozen=True)
class Shelf:
    """The shared models of the edge on this machine, or in this namespace. Methods raise Error, OSError."""

    session: Session
    namespace: str

    def list_cards(self) -> dict[str, cards.Card]:
        """Return them by project."""
        listed = gate_programs.run(self.session, self.namespace, _PROGRAM, ["list"])["cards"]
        return {project: cards.without_history() | card for project, card in listed.items()}

    def has_model(self, typed: str) -> bool:
        """Whether a model has this name. Without a name: whether there is any."""
        return any(not typed or _is_named(typed, *entry) for entry in self.list_cards().items())

    def find(self, typed: str) -> tuple[str, cards.Card]:
        """Return the project and the card for the name of a project or a training."""
        listed = self.list_cards()
        matching = [(project, card) for project, card in listed.items() if _is_named(typed, project, card)]
        if len(matching) == 1:
            return matching[0]
        if not listed:
            raise Refused(
                "this edge has no shared model; ask the data scientist to run `hanse models evaluate "
                "--share`, and approve that evaluation"
            )
        raise Refused(
            f"{typed} names no single model of this edge; choose {sentences.listed(list(listed), 10)}"
        )

    def write(self, project: str, card: cards.Card, directory: Path) -> None:
        """Write the model, its card and its app into an empty directory."""
        from flwr.app import Array, ArrayRecord  # only this command waits for Flower

        from federation.flower import model_files

        path = directory / "message"
        gate_programs.download(self.session, self.namespace, _PROGRAM, ["read", project], path)
        if self.list_cards().get(project) != card:
            raise Failed(f"the model of {project} was replaced meanwhile; repeat the command")
        message = message_files.read(path)
        arrays = ArrayRecord()
        for entry in (entry for record in message.header.records for entry in record.arrays.entries):
            data = bytes(codec.slice_of(message.arrays[entry.digest], 0, entry.length_bytes))
            arrays[entry.name] = Array(entry.dtype, tuple(entry.shape), entry.serialization, data)
        card = card | cards.Card(
            sha256=model_files.write(arrays, directory / stored_models.MODEL),
            arrays=model_files.describe(arrays),
            array_names=list(arrays),
        )
        (directory / stored_models.CARD).write_bytes(cards.to_json(card))
        digest = card["app_digest"]
        if app := digest and access.run(self.session, self.namespace, lambda edge: edge.app(digest)):
            (directory / stored_models.APP).write_bytes(app.archive)
        elif digest:
            self.session.note("the edge no longer has the model's app; ask the data scientist for app.fab")

    def delete(self, project: str) -> None:
        gate_programs.run(self.session, self.namespace, _PROGRAM, ["delete", project])


def _is_named(typed: str, project: str, card: cards.Card) -> bool:
    return any(typed in (name, name.partition("/")[2]) for name in (project, card["training"]))
