"""Guesses whether a replay of all rounds would be more exact than a snapshot, so that the replies are kept.

The guess never prevents a snapshot, and no message depends on it. A wrong yes costs space in the journal, and
a wrong no gives files that the last message tells the user to check. It is therefore frozen: see "Resuming
follows one contract" in docs/contribute/decisions.md before you add a case.
"""

from __future__ import annotations

import dataclasses
import pathlib
from collections.abc import Callable, Collection, Iterable

from coordinator.aggregator.journal import entries
from coordinator.aggregator.resume import (
    app_files,
    changing_names,
    held_strings,
    known_texts,
    outside_writes,
    spread_stamps,
)


@dataclasses.dataclass(frozen=True)
class Doubt:
    """Why the replies are kept although there is a snapshot.

    Attributes:
        why: Part of a sentence.
        remedy: A sentence that says how the app can keep its journal small.
        yields_when_short: Whether a snapshot replaces the replies if the volume runs short. This holds where
            the replies are kept only as a precaution, which is no reason to wait for space.
        outside_paths: Where the app seems to write outside its working directory, if that is the reason.
    """

    why: str
    remedy: str
    yields_when_short: bool
    outside_paths: tuple[str, ...] = ()


class ReplayGuess:
    """Looks at the names and paths of one run of a ServerApp."""

    def __init__(
        self,
        directory: pathlib.Path,
        known: known_texts.KnownTexts,
        is_of_app: Callable[[str], bool],
        app_started_ns: int,
    ) -> None:
        """Store the dependencies.

        Args:
            directory: The app's working directory.
            known: The strings that are the same in every process.
            is_of_app: Whether the module with this name belongs to the app.
            app_started_ns: The Unix time before the app was imported.
        """
        self._directory, self._known, self._is_of_app = directory, known, is_of_app
        self._app_started_ns = app_started_ns
        self._held: set[str] = set()
        """The strings that the app held when its latest strategy started."""

    def note_start(self, arguments: Iterable[object]) -> None:
        """Remember the strings of a strategy that starts. The app's objects may raise anything."""
        self._held = held_strings.find(arguments, self._is_of_app).strings

    def find_doubt(
        self, arguments: Collection[object], files: app_files.AppFiles, server_round: int
    ) -> Doubt | None:
        """Return a reason to keep the replies; first those that do not yield. Raises: OSError."""
        changed = files.list_changed_names()
        names = changing_names.ChangingNames(
            self._directory, files.first_directories, self._held, self._known
        )
        if name := names.find(changed, server_round):
            why = f"the name of {name!r} could change when the ServerApp restarts"
            return Doubt(why, changing_names.REMEDY, yields_when_short=False)
        mentions = outside_writes.list_mentions(self._held, self._known, self._is_of_app)
        if path := self._watch(mentions.candidates, mentions).find():
            return _doubt_outside(path, yields_when_short=False)
        if path := self._find_write_in_home(mentions):
            return _doubt_outside(path, yields_when_short=True)
        first_stamps = spread_stamps.list_stamped(self._held, self._directory, self._known)
        if first_stamps:
            held_now = held_strings.find(arguments, self._is_of_app)
            paths = (self._directory / name for name in changed)
            if spread_stamps.has_spread(first_stamps, held_now.keys | (held_now.strings - self._held), paths):
                why = "the ServerApp's results contain a name that could change when it restarts"
                return Doubt(why, spread_stamps.REMEDY, yields_when_short=True)
        return None

    def has_changing_names(self, snapshot: entries.Snapshot) -> bool:
        """Whether a snapshot has a file that this process may give another name."""
        directories = snapshot.directory.first_directories if snapshot.directory else ()
        names = changing_names.ChangingNames(self._directory, directories, self._held, self._known)
        return names.find((file.name for file in snapshot.list_files()), snapshot.round) is not None

    def find_outside_write(self) -> pathlib.Path | None:
        """Return a path outside the working directory that the app mentions, and that has changed."""
        held = self._held | held_strings.find((), self._is_of_app).strings
        mentions = outside_writes.list_mentions(held, self._known, self._is_of_app)
        return self._watch(mentions.candidates, mentions).find() or self._find_write_in_home(mentions)

    def _find_write_in_home(self, mentions: outside_writes.Mentions) -> pathlib.Path | None:
        return self._watch(["~"], mentions).find() if mentions.calls_home else None

    def _watch(
        self, candidates: Collection[str], mentions: outside_writes.Mentions
    ) -> outside_writes.OutsideWrites:
        return outside_writes.OutsideWrites(self._directory, candidates, mentions.names, self._app_started_ns)


def _doubt_outside(path: pathlib.Path, *, yields_when_short: bool) -> Doubt:
    why = f"the ServerApp seems to write to {str(path)!r}, outside its working directory"
    return Doubt(why, outside_writes.REMEDY, yields_when_short, outside_paths=(str(path),))
