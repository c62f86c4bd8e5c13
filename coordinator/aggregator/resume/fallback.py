"""Continues from a spare snapshot if a restarted ServerApp cannot repeat its finished rounds.

The restart decides from what happens, not from a guess. It falls back if the strategy starts with another
model or other random values, if a replayed call differs, if the replay has not written the files again, or if
the app raises an exception twice at the same call. The spare then replaces the replies for good, and a new
process starts, because this one has already run a part of the app.

These restarts do not count as crashes. They are still finite: each fallback consumes a spare, and only the
first exception since the last finished replay is exempt.

A spare with a *yielding* doubt would otherwise be an ordinary snapshot, so any sign of trouble is reason
enough to use it. Without that doubt, an app may rely on a replay for its dated files. Such a spare is used
only if the replay must fail, and not if `RestartRound` would handle the failure.
"""

from __future__ import annotations

import contextlib
import dataclasses
from collections.abc import Callable

from coordinator.aggregator.journal import database, entries, errors, schema, spares
from coordinator.aggregator.resume import restart_notes, start_values
from federation.telemetry import logs

log = logs.get_logger(__name__)


@dataclasses.dataclass(frozen=True)
class NewStart:
    """A start of a strategy in the restarted process.

    Attributes:
        number: Of the start, from 1.
        rounds: Its number of rounds.
        may_grow: Whether it may have had fewer rounds before.
        fits: Whether the strategy has the objects that a snapshot's state refers to.
        list_draws: Returns the variables that differ from a snapshot's, and are neither a time nor a name.
        has_changing_names: Whether this process might not find one of a snapshot's files by its name.
    """

    number: int
    rounds: int
    may_grow: bool
    fits: Callable[[bytes], bool]
    list_draws: Callable[[entries.Snapshot], list[str]]
    has_changing_names: Callable[[entries.Snapshot], bool]


class Fallback:
    """The spares of one training, as a restarted ServerApp can use them."""

    def __init__(
        self,
        journal: database.Journal,
        notes: restart_notes.RestartNotes,
        restart: Callable[[str], object],
        *,
        restarts_round: bool,
    ) -> None:
        """restart: ends the process without counting a crash. It gets the reason, as part of a sentence."""
        self._journal, self._notes, self._restart = journal, notes, restart
        self._restarts_round = restarts_round
        self._current_start = 0
        self._candidates: list[spares.StoredSpare] = []
        """The spares that could be restored in the starts until now. Later ones cannot explain a failure."""

    def note_start(self, start: NewStart) -> None:
        """Fall back before a replay that must fail, whose first evaluation could overwrite a checkpoint."""
        self._current_start = start.number
        stored = self._journal.get_spare(start.number)
        if stored is None or not self._can_restore(stored, start):
            return
        self._candidates.append(stored)
        snapshot = stored.spare.snapshot
        draws = start.list_draws(snapshot)
        # Here the spare beats RestartRound, which would train all rounds again on top of a checkpoint.
        if start_values.FIRST_MODEL in draws and (
            self._is_preferred(stored) or not start.has_changing_names(snapshot)
        ):
            self._use(stored, "the ServerApp started with another model, perhaps from its own checkpoint")
        if not stored.spare.yielding_doubt:
            draws = [name for name in draws if start_values.is_in_config(name)]
        if draws and self._is_preferred(stored):
            self._use(stored, f"the ServerApp started with another value of {draws[0]}")

    def check_files(self, server_round: int, count_files: Callable[[], int]) -> None:
        """A replayed round is over. An app that keeps its best score elsewhere may have saved nothing."""
        for stored in self._candidates[-1:]:
            snapshot = stored.spare.snapshot
            is_its_round = (snapshot.start, snapshot.round) == (self._current_start, server_round)
            if is_its_round and stored.spare.yielding_doubt and count_files() < len(snapshot.list_files()):
                self._use(stored, "the ServerApp did not write all of its files again in the replay")

    def on_difference(self, difference: str) -> None:
        """A replayed call differs. This returns only if no spare is used."""
        for stored in filter(self._is_preferred, self._list_helpful()):
            self._use(stored, f"after a restart, {difference}")

    def on_exception(self, position: int, cause: str) -> None:
        """The app has failed after the call at this position. This returns only if that counts as a crash."""
        place = f"{self._current_start}:{position}"
        earlier_place = self._journal.facts.get(schema.REPLAY_RAISED, "")
        if place == earlier_place:
            for stored in self._list_helpful():
                self._use(stored, f"the ServerApp failed twice while it repeated its rounds ({cause})")
        elif any(map(self._journal.is_spare_usable, self._list_helpful())):
            with contextlib.suppress(errors.JournalUnusableError):
                self._journal.replace_fact(schema.REPLAY_RAISED, place)
                if not earlier_place:
                    self._restart(f"the ServerApp failed while it repeated its finished rounds: {cause}")

    def on_replayed(self) -> None:
        """The app has reached its earlier position, so an earlier exception was transient."""
        self._candidates.clear()
        if self._journal.facts.get(schema.REPLAY_RAISED):
            self._journal.append_fact(schema.REPLAY_RAISED, "")

    def _can_restore(self, stored: spares.StoredSpare, start: NewStart) -> bool:
        snapshot = stored.spare.snapshot
        if not snapshot.fits_rounds(start.rounds, may_grow=start.may_grow):
            return False
        attachment = self._journal.read_spare(stored)
        return attachment is not None and start.fits(attachment[: snapshot.state_bytes])

    def _is_preferred(self, stored: spares.StoredSpare) -> bool:
        return bool(stored.spare.yielding_doubt) or not self._restarts_round

    def _list_helpful(self) -> list[spares.StoredSpare]:
        """Return the newest first. An earlier start has been replayed, so its spare rarely helps."""
        return [
            stored
            for stored in reversed(self._candidates)
            if stored.spare.snapshot.start == self._current_start or stored.spare.yielding_doubt
        ]

    def _use(self, stored: spares.StoredSpare, why: str) -> None:
        facts = self._notes.draft_facts(restart_notes.Topic.FALLBACKS, why) | {schema.REPLAY_RAISED: ""}
        try:
            self._journal.commit()  # the notes until now must survive the end of this process
            is_used = self._journal.use_spare(stored, facts)
        except errors.JournalUnusableError as error:
            log.warning("spare snapshot not used", detail=str(error))
            return
        if is_used:
            log.warning("falling back on a snapshot", round=stored.spare.snapshot.round, detail=why)
            self._restart(f"the ServerApp could not repeat its rounds, and needs a snapshot: {why}")
