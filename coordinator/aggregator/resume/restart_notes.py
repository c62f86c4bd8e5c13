"""Collects what may differ because a ServerApp was restarted, and words it for the training's last message.

The process that notices a difference need not be the one that ends the training, so the notes are facts of
the journal. The sentence about the restart itself depends on no guess and on no note.
"""

from __future__ import annotations

import contextlib
import enum
import threading
from collections.abc import Iterable, Mapping, Sequence

import pydantic

from coordinator.aggregator.journal import database, schema
from federation.api import sentences
from federation.telemetry import logs

log = logs.get_logger(__name__)

SHOWN_ITEMS = 5
"""How many variables or files one sentence lists."""

_REPEATED_WORK = (
    "An edge was asked again for a reply that had been stopped or discarded. If the ClientApp keeps state, "
    "it may have done that step twice, and the model may differ."
)
_NAME_CHARACTERS = 160
_ITEM_CHARACTERS = 800
_ITEMS = pydantic.TypeAdapter(list[str])


class Topic(enum.StrEnum):
    """What the items of a note are. The values are part of the names of facts."""

    VARIABLES = "variables"
    """Variables that had another value in the process that wrote a restored snapshot."""
    CONFIG_KEYS = "config-keys"
    """Keys in which the clients get another stamp than before."""
    KEPT_STAMPS = "kept-stamps"
    """Keys in which the clients get the stamp of an earlier process."""
    SEEDS = "seeds"
    """Libraries whose new seed was replaced. Never the seed itself, which may be that of privacy noise."""
    OUTSIDE = "outside"
    """Paths outside the working directory that changed while the app ran."""
    FALLBACKS = "fallbacks"
    """Why the app could not repeat its rounds, as parts of a sentence."""
    DISCARDS = "discards"
    """Why replies had been kept that a snapshot replaced for lack of space, as parts of a sentence."""
    DIFFERENCES = "differences"
    """Whole sentences about what has set the Diverged condition."""


class RestartNotes:
    """The notes of one training. Thread-safe."""

    def __init__(self, journal: database.Journal) -> None:
        self._journal = journal
        self._lock = threading.Lock()
        self._items = {topic: _parse(journal.facts.get(_name_fact(topic), "")) for topic in Topic}
        # Each process restores the snapshots again, so these two need not be stored.
        self._snapshot_round = 0
        self._snapshot_files: list[str] = []

    def add(self, topic: Topic, items: Iterable[str]) -> None:
        """Add to a note. It is durable before the app's next message is sent."""
        with self._lock:
            extended = _extend(self._items[topic], items)
            if extended != self._items[topic]:
                log.info("restart noted", detail=f"{topic}: {', '.join(extended)}")
                self._items[topic] = extended
                self._journal.append_fact(_name_fact(topic), _ITEMS.dump_json(extended).decode())

    def draft_facts(self, topic: Topic, item: str) -> dict[str, str]:
        """Return the fact that `add` would write, for the transaction that makes the note true."""
        with self._lock:
            return {_name_fact(topic): _ITEMS.dump_json(_extend(self._items[topic], [item])).decode()}

    def note_snapshot(self, last_round: int, files: Iterable[str]) -> None:
        """This process has restored the rounds up to this one, and these files, from a snapshot."""
        with self._lock:
            self._snapshot_round = last_round
            self._snapshot_files = _extend(self._snapshot_files, files)

    def describe(self, *, was_restarted: bool) -> list[str]:
        """Return the sentences for the last message; none if nothing has happened."""
        with self._lock:
            differences = _describe_differences(self._items, self._snapshot_files)
            if schema.REPEATED_WORK in self._journal.facts:
                differences.insert(0, _REPEATED_WORK)
            if not was_restarted:
                return differences
            if paths := self._items[Topic.OUTSIDE]:
                differences.append(
                    f"Check {_list(paths)} for overwritten files, and for repeated or missing rounds."
                )
            return [_describe_restart(self._snapshot_round), *differences]


def _describe_restart(snapshot_round: int) -> str:
    origin = f" from the snapshot of round {snapshot_round}" if snapshot_round else ""
    return (
        f"The ServerApp was restarted{origin}, so its timers and its output outside the working directory "
        "may differ from an uninterrupted run's."
    )


def _describe_differences(items: Mapping[Topic, Sequence[str]], restored_files: Sequence[str]) -> list[str]:
    notes = []
    if keys := items[Topic.CONFIG_KEYS]:
        notes.append(
            f"The ServerApp computed a new value for {_list(keys)}, which contains a time or a random id. If "
            "the clients use that value, for example to find their own files, the model may differ."
        )
    if keys := items[Topic.KEPT_STAMPS]:
        notes.append(
            f"The clients kept getting the first value of {_list(keys)}, which the app computed anew."
        )
    if libraries := items[Topic.SEEDS]:
        notes.append(
            f"Hanse replaced the ServerApp's new seed for {_list(libraries)} with its first one. If the app "
            "also sends or saves that seed, its files and the model may differ."
        )
    notes += items[Topic.DIFFERENCES][:2]
    if causes := items[Topic.FALLBACKS]:
        notes.append(f"Hanse fell back on a snapshot, because {causes[0]}.")
    if reasons := items[Topic.DISCARDS]:
        notes.append(
            "The journal's volume ran short, so a snapshot replaced the replies that were being kept because "
            f"{reasons[0]}."
        )
    if variables := items[Topic.VARIABLES]:
        notes.append(
            f"The rounds in the snapshot ran with earlier values of {_list(variables)}, so results that the "
            "app computes from the new values may not match them."
        )
    if restored_files and (variables or causes or reasons):
        notes.append(f"Old and new names or values may be mixed in {_list(restored_files)}.")
    return notes


def _list(names: Sequence[str]) -> str:
    listing = ", ".join(sentences.bounded(name, _NAME_CHARACTERS) for name in names[:SHOWN_ITEMS])
    return f"{listing} and others" if len(names) > SHOWN_ITEMS else listing


def _extend(items: Sequence[str], added: Iterable[str]) -> list[str]:
    """Keep one item more than is shown, to know that there are others."""
    # A file name need not be Unicode, but a fact must.
    encodable = (item.encode(errors="backslashreplace").decode() for item in added)
    bounded = (sentences.bounded(item, _ITEM_CHARACTERS) for item in encodable)
    return list(dict.fromkeys([*items, *bounded]))[: SHOWN_ITEMS + 1]


def _parse(fact: str) -> list[str]:
    with contextlib.suppress(ValueError):  # a damaged note must not stop a training
        return _ITEMS.validate_json(fact)
    return []


def _name_fact(topic: Topic) -> str:
    return f"{schema.NOTE}{topic}"
