"""What the aggregator must remember of each client besides its replies. The journal has one fact for each.

A client answers an id once. So a message that it must answer again gets another id on the wire, an *attempt*.
The round machine, the journal and the app know only the message's own id.
"""

from __future__ import annotations

import secrets
from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Protocol, TypeVar

import pydantic

from coordinator.aggregator import state_losses
from coordinator.aggregator.journal import schema
from federation.wire import hanse_pb2 as pb
from federation.wire import limits
from federation.wire.messages import state_marks
from federation.wire.streams import outbox

REMEMBERED = 16
"""Of each list of a client. A strategy sends it one message at a time."""

_MINIMUM_FILTER = "minimumExamples"
_Value = TypeVar("_Value")


class Ids(Protocol):
    """See `journal.message_ids`."""

    course: str

    def is_of_history(self, message_id: str) -> bool: ...

    def is_recorded(self, message_id: str) -> bool: ...


class NoJournal:
    """The ids before the journal is read. No client is admitted until then."""

    course = ""

    def is_of_history(self, message_id: str) -> bool:
        del message_id
        return False

    is_recorded = is_of_history


class _Record(pydantic.BaseModel):
    """A new field needs a default, and unknown ones are ignored: another version may read the fact."""

    model_config = pydantic.ConfigDict(extra="ignore")

    states: dict[str, str] = {}
    """By part of the state, the message after which it has last changed."""
    reported: dict[str, str] = {}
    """By part, the last such message that was reported as discarded."""
    losses: list[state_losses.Loss] = []
    cluster: str = ""
    """Its name, if one of the next two fields is set."""
    reset_variables: list[str] = []
    has_evaluated_with_state: bool = False
    is_filtered: bool = False
    """Whether its replies pass a gate that filters."""
    has_minimum: bool = False
    """Whether that gate's rule sets minimumExamples."""
    attempts: dict[str, str] = {}
    """By message, its id on the wire."""
    given_up: dict[str, tuple[int, str]] = {}
    """The code and reason of the errors of messages that the client will not answer again."""
    course: str = ""
    """In which those results count. A retry of the training asks again."""


class ClientLedger:
    """Belongs to the driver's event loop. save: writes a fact with the journal's next entries."""

    def __init__(self, facts: Mapping[str, str], save: Callable[[str, str], None], ids: Ids) -> None:
        self._save_fact, self._ids = save, ids
        self._records: dict[int, _Record] = {}
        for name, value in facts.items():
            if name.startswith(schema.CLIENT):
                try:
                    self._records[int(name.removeprefix(schema.CLIENT), 16)] = _Record.model_validate_json(
                        value
                    )
                except ValueError:  # a fact has no checksum, and no round depends on this one
                    continue

    def losses(self) -> list[state_losses.Loss]:
        return sorted(loss for record in self._records.values() for loss in record.losses)

    def list_reset_variables(self) -> dict[str, list[str]]:
        records = self._records.values()
        return {record.cluster: record.reset_variables for record in records if record.reset_variables}

    def list_evaluated_with_state(self) -> list[str]:
        return sorted(record.cluster for record in self._records.values() if record.has_evaluated_with_state)

    def list_filtered_nodes(self) -> set[int]:
        return {node for node, record in self._records.items() if record.is_filtered}

    def may_be_too_small(self, node: int) -> bool:
        """Whether its gate may stop a reply for too few examples. An error does not list the filters."""
        record = self._records.get(node)
        return record is None or not record.is_filtered or record.has_minimum

    # -- attempts --------------------------------------------------------------------------------

    def wire_id(self, message_id: str, node: int) -> str:
        """Return the id under which the node gets a message."""
        record = self._records.get(node)
        return message_id if record is None else record.attempts.get(message_id, message_id)

    def message_of(self, wire_id: str, node: int) -> str:
        """Return the message whose current attempt has this id; empty for an earlier attempt."""
        record = self._records.get(node)
        if record is None:
            return wire_id
        messages = {attempt: message_id for message_id, attempt in record.attempts.items()}
        return "" if wire_id in record.attempts else messages.get(wire_id, wire_id)

    def renew(self, message_id: str, node: int) -> None:
        """Begin another attempt."""
        record = self._record(node)
        record.attempts = _newest(record.attempts, message_id, f"{message_id}.{secrets.token_hex(4)}")
        self._save(node)

    def give_up(self, message_id: str, node: int, error: tuple[int, str]) -> None:
        """Keep a message's result, because its client learns that no reply is needed."""
        record = self._record(node)
        earlier = record.given_up if record.course == self._ids.course else {}
        record.given_up, record.course = _newest(earlier, message_id, error), self._ids.course
        self._save(node)

    def given_up(self, message_id: str, node: int) -> tuple[int, str] | None:
        record = self._records.get(node)
        return record.given_up.get(message_id) if record and record.course == self._ids.course else None

    # -- the client's state ----------------------------------------------------------------------

    def is_ahead(self, settled_id: str) -> bool:
        """Whether a client that is done with this message has done work that the journal lacks."""
        return self._ids.is_of_history(settled_id) and not self._ids.is_recorded(settled_id)

    def note_loss(self, node: int, loss: state_losses.Loss) -> None:
        record = self._record(node)
        if loss not in record.losses and len(record.losses) < REMEMBERED:
            record.losses = [*record.losses, loss]
            self._save(node)

    def note_reset_variables(self, node: int, cluster: str, names: Iterable[str]) -> bool:
        """Return whether one of the names is new."""
        record = self._record(node)
        merged = sorted({*record.reset_variables, *filter(state_marks.is_variable_name, names)})
        if merged[: state_marks.MOST_VARIABLES] == record.reset_variables:
            return False
        record.cluster, record.reset_variables = cluster, merged[: state_marks.MOST_VARIABLES]
        self._save(node)
        return True

    def note_evaluation_with_state(self, node: int, cluster: str) -> bool:
        """Return whether it is the node's first evaluation that began with something in context.state."""
        record = self._record(node)
        if record.has_evaluated_with_state:
            return False
        record.cluster, record.has_evaluated_with_state = cluster, True
        self._save(node)
        return True

    def note_filters(self, node: int, filters: Collection[str]) -> bool:
        """Take the filters that a reply has passed. Return whether that has changed the record."""
        record, facts = self._record(node), (bool(filters), _MINIMUM_FILTER in filters)
        if (record.is_filtered, record.has_minimum) == facts:
            return False
        record.is_filtered, record.has_minimum = facts
        self._save(node)
        return True

    def note_marks(
        self, node: int, answered: str, marks: Iterable[pb.StateMark]
    ) -> list[tuple[str, state_losses.Kind]]:
        """Take the marks of a reply. Return the parts that do not fit."""
        if not self._ids.is_recorded(answered):
            return []
        record, misfits = self._record(node), []
        states_before = dict(record.states)
        for part, mark in {mark.part: mark for mark in marks if mark.part in state_marks.PARTS}.items():
            before, after = (text[: limits.MAX_ID_CHARACTERS] for text in (mark.before, mark.after))
            expected = record.states.get(part, "")
            kind = state_losses.compare(before, expected, answered, self._ids.is_recorded)
            if kind is not None and record.reported.get(part) != before:
                misfits.append((part, kind))
            if kind is state_losses.Kind.LATER:  # each further reply has this mark, until the state changes
                record.reported = record.reported | {part: before}
            if (after or expected) and not self._is_after(expected, answered):
                record.states = record.states | {part: after}
        if misfits or record.states != states_before:
            self._save(node)
        return state_losses.select_reportable(misfits)

    def _is_after(self, message_id: str, other_id: str) -> bool:
        return self._ids.is_recorded(message_id) and outbox.number_of(message_id) > outbox.number_of(other_id)

    def _record(self, node: int) -> _Record:
        if node not in self._records:
            self._records[node] = _Record()
        return self._records[node]

    def _save(self, node: int) -> None:
        self._save_fact(
            f"{schema.CLIENT}{node:x}", self._records[node].model_dump_json(exclude_defaults=True)
        )


def _newest(earlier: Mapping[str, _Value], key: str, value: _Value) -> dict[str, _Value]:
    return dict(list({**earlier, key: value}.items())[-REMEMBERED:])
