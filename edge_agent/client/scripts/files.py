"""Treats the files in a script's directory as state, as `variables` does with its variables.

1. After the load, the directory is listed, and its files are copied up to a limit.
2. After each message, the changed files are copied too. Their list goes into `context.state`, so that it is
   committed together with the reply.
3. A restart moves the changed files aside, restores the files to how the previous load left them (it
   *rewinds* them), runs the load, and puts the committed files back. This discards the writes of an
   interrupted message, and those of the code after `start_client`.

Rewinding is needed because a load may read what messages have written. Suppose that a script sets `offset`
from `rounds.txt` while it loads, and that each message increments `self.count` and writes `offset +
self.count` to that file. If it loaded on the file of round 5, and `variables` then restored `self.count` to
5, it would continue with round 11.

An *obstacle* is something that a restart could not restore, such as an open database. The client keeps
running when it meets one. If it crashes later, the restart touches no file and reports the loss, because the
script's own checkpoints are then its best chance. It is also a loss if a load leaves different files than the
previous load did, for example by appending to a table.

Loads that were rewound to each other form a *series*, which has a random token. The token is stored both with
the load's listing and with the list of changes in `context.state`; see `_find_record`.

The listing is stored among the files of the saved state, where a client of an older version deletes it. After
a rollback and another upgrade, the files that the older client has written are therefore not mistaken for
those of an interrupted message.
"""

from __future__ import annotations

import contextlib
import dataclasses
import json
import pathlib
import secrets
from collections.abc import Callable
from typing import Any, Final

from flwr.app import ConfigRecord, RecordDict

from edge_agent.client.scripts import arranging, copies, listings
from edge_agent.client.scripts.listings import OPEN_LOG, REMOVED, Listing
from edge_agent.client.state import app_copy, saved_state
from federation.system import durable
from federation.telemetry import logs

log = logs.get_logger(__name__)

RECORD: Final = "hanse.dev/script-files"

MOST_CHANGED_FILES: Final = 50_000
"""More changed files are an obstacle, because their list is saved with each reply."""

_TOKEN, _CHANGES, _OBSTACLE = "token", "changes", "obstacle"

_DROPPED = ", because the data have changed"
"""Marks the dropped files in the stored list `lost`. A further field would make 0.13.0 ignore the listing."""


@dataclasses.dataclass
class _Load:
    """The directory as the latest load has left it.

    Attributes:
        token: Identifies the series of loads that this one belongs to.
        first_names: The names in the directory after the first load of the series.
        lost: Descriptions of what the restarts of the series could not restore.
        dropped: Descriptions of the files that they have dropped because the data had changed.
    """

    token: str
    data_revision: int
    listing: Listing
    first_names: list[str]
    lost: list[str]
    dropped: list[str]


class ScriptFiles:
    """Call `rewind`, load the script, and call `resume`. Then call `begin` and `save` around each message."""

    def __init__(self, directory: pathlib.Path, data_revision: int) -> None:
        self._directory = listings.Directory(directory)
        self._load_file = directory.with_name("kept") / saved_state.SCRIPT_FILES
        self._older_record = directory.with_name("script-files.json")
        self._own = directory.with_name(app_copy.SCRIPT_DIRECTORY)
        self._copies = copies.Copies(self._own / "copies")
        self._arranger = arranging.Arranger(self._directory, self._copies, self._own / "aside")
        # These marker files are not synced. If one is lost, a message is merely rolled back once more.
        self._in_message, self._rolled_back = self._own / "in-message", self._own / "rolled-back"
        self._load = _Load(secrets.token_hex(8), data_revision, {}, [], [], [])
        self._changes: Listing = {}
        """The latest version of each entry that messages have changed since the load."""
        self._earlier_changes: Listing = {}
        """The changes in the previous saved state, which a restart uses until the next one is committed."""
        self._at_risk: Listing = {}
        self._rewritten: set[str] = set()
        """The files that a message has overwritten, as opposed to created."""
        self._is_abandoned = self._has_other_data = False
        self.is_rewound = False
        """Whether the directory was restored to how the previous load left it."""
        self.has_repeated_load = False
        """Whether the load after rewinding has left the same files as the previous load."""
        self.has_restored = False
        """Whether messages had changed any files before this process started."""
        self.obstacle = ""
        """Describes what would prevent a future restart from restoring the files; empty if nothing does."""

    @property
    def lost(self) -> list[str]:
        """Descriptions of what restarts have failed to restore."""
        return self._load.lost

    @property
    def dropped(self) -> list[str]:
        """Descriptions of what restarts have not restored because the data had changed."""
        return self._load.dropped

    # -- at the start ----------------------------------------------------------------------------

    def rewind(self, state: RecordDict, *, is_unused: bool, must_have_listing: bool) -> None:
        """Prepare the directory for the load, by rewinding it if that is possible.

        Args:
            is_unused: No message has reached the script yet, so nothing can be lost.
            must_have_listing: A client that writes listings has handled messages here, so a missing listing
                is a loss.

        Raises: OSError if rewinding has failed and cannot be undone.
        """
        earlier = self._read_load()
        try:
            if earlier is None:
                self._arranger.return_aside(replaces=False)
                self._adopt(must_have_listing)
            else:
                self._continue(earlier, _find_record(state, earlier.token))
        except OSError as error:
            self.lost.append(_describe_fault(error))
        if not self.is_rewound:
            self._leave_as_found(returns_aside=earlier is not None)
        if is_unused:
            self._load.lost, self._load.dropped, self._at_risk = [], [], {}

    def _continue(self, earlier: _Load, record: dict[str, Any]) -> None:
        self.lost.extend(earlier.lost)
        self.dropped.extend(earlier.dropped)
        self._directory.scan()
        changes = listings.parse(record.get(_CHANGES, "{}"))
        if _OBSTACLE in record:
            if record[_OBSTACLE] or self._directory.list_differences(earlier.listing):
                self.lost.append(record[_OBSTACLE] or "the script's files")
        elif earlier.data_revision != self._load.data_revision:  # the copies may hold withdrawn rows
            self._at_risk, self._has_other_data = changes, True
        elif obstacle := self._rewind(earlier, changes):
            self.lost.append(obstacle)

    def _rewind(self, earlier: _Load, changes: Listing) -> str:
        """Rewind the directory. If that is not possible, touch nothing, and return the obstacle."""
        directory, arranger = self._directory, self._arranger
        differing = directory.list_differences(earlier.listing)
        for name, entry in changes.items():
            if not directory.has(name, entry) and not arranger.can_restore(name, entry):
                return _describe_file(name)
        if linked := directory.hard_linked.intersection(differing):
            return _describe_link(min(linked))
        if uncopied := {name for name in differing if not self._has_copy(earlier.listing.get(name, REMOVED))}:
            if not arranger.is_restarting:  # otherwise only an interrupted load has changed them
                return _describe_file(min(uncopied))
            differing = [name for name in differing if name not in uncopied]
        if self._in_message.exists() and directory.list_differences(earlier.listing | changes):
            # A script may note its crash in a file to avoid it next time, as by halving its batch size.
            # Rolling that file back each time would make it crash forever.
            if self._rolled_back.exists():
                return "the files of a message that was interrupted twice"
            self._in_message.rename(self._rolled_back)
        self._in_message.unlink(missing_ok=True)
        arranger.move_aside(differing)
        directory.scan()
        wanted = {name: earlier.listing.get(name, REMOVED) for name in differing}
        arranger.arrange(_list_folders(earlier.listing) | wanted, uses_aside=False)
        self._load, self._changes = earlier, changes
        self.is_rewound = True
        self.has_restored = self._rolled_back.exists() or not all(
            entry.is_directory for entry in changes.values()
        )
        return ""

    def _adopt(self, must_have_listing: bool) -> None:
        """Take over a directory that has no listing, such as one that a client of an older version has used.

        It cannot be rewound, so note which files may be the work of messages. `_check_files_at_risk` later
        reports those that the load has overwritten.
        """
        if must_have_listing:
            self.lost.append("the script's files")
        loaded: dict[str, list[int]] = {}
        with contextlib.suppress(FileNotFoundError, ValueError, KeyError):
            loaded = json.loads(self._older_record.read_bytes())["loaded"]
        self._directory.scan()
        self._at_risk = {
            name: entry
            for name, entry in self._directory.entries.items()
            if entry.is_file and loaded.get(name) != [entry.size_bytes, entry.modified_ns]
        }

    def _leave_as_found(self, *, returns_aside: bool) -> None:
        """Give up rewinding, and begin a new series of loads on the files as they are.

        The listing is deleted last, so that the next process can finish these steps if this one dies.
        """
        if returns_aside:
            self._arranger.return_aside(replaces=True)
        if self._arranger.is_restarting:
            durable.sync_directory(self._directory.path)
        self._arranger.discard_aside()
        self._copies.remove()
        for file in (self._in_message, self._rolled_back, self._load_file):
            file.unlink(missing_ok=True)

    def resume(self, sync_directory: Callable[[], object]) -> None:
        """Record what the load has left, and put back the files that messages have changed.

        Raises: OSError if a file cannot be put back now. The next process tries again.
        """
        directory, load = self._directory, self._load
        try:
            directory.scan()
            self._check_files_at_risk()
            if self.is_rewound:
                self._compare_loads()
            load.first_names = load.first_names if self.is_rewound else sorted(directory.entries)
            load.listing = self._copies.add(
                directory, directory.entries, copies.order_loaded(directory.entries, self._changes)
            )
            self._write_load()
        except OSError as error:
            self.obstacle = _describe_fault(error)
        if self.is_rewound:
            self._note_losses(
                self._arranger.arrange(_list_folders(directory.entries) | self._changes, uses_aside=True)
            )
            sync_directory()
            self._arranger.discard_aside()

    def _compare_loads(self) -> None:
        differing = self._directory.list_other_files(self._load.listing)
        self.has_repeated_load = not differing
        if differing and (loss := f"{_describe_file(differing[0])} (each start changes it)") not in self.lost:
            self.lost.append(loss)

    def _check_files_at_risk(self) -> None:
        """Report the work of messages that a load has overwritten in a directory that was not rewound."""
        files = {name: entry for name, entry in self._at_risk.items() if entry.is_file}
        self.has_restored |= bool(files)
        for name, entry in files.items():
            present = self._directory.entries.get(name, REMOVED)
            is_log = name in self._directory.handles and present.size_bytes >= entry.size_bytes
            if not is_log and not listings.is_alike(present, entry):
                reported = self.dropped if self._has_other_data else self.lost
                reported.append(_describe_file(name))

    # -- around a message ------------------------------------------------------------------------

    def begin(self, state: RecordDict) -> None:
        """Make the directory match this state before a message.

        They differ only when a failed message is retried from the state before it. The writes of the failed
        attempt are then undone.
        """
        if self._is_abandoned:
            self._copies.remove()  # the obstacle is saved by now, so no restart will use them
            return
        self._earlier_changes = self._changes
        self._changes = listings.parse(_find_record(state, self._load.token).get(_CHANGES, "{}"))
        is_undone = self._changes != self._earlier_changes
        try:
            if is_undone:
                self._undo()
            self._own.mkdir(mode=0o700, exist_ok=True)
            self._in_message.touch()
        except OSError as error:
            self.obstacle = self.obstacle or _describe_fault(error)
            if is_undone:
                self.lost.append(self.obstacle)

    def _undo(self) -> None:
        self._directory.scan()
        logs = {name: entry for name, entry in self._earlier_changes.items() if entry == OPEN_LOG}
        wanted = self._load.listing | self._changes | logs
        differing = self._directory.list_differences(wanted)
        changed = {name: wanted.get(name, REMOVED) for name in differing}
        self._note_losses(self._arranger.arrange(_list_folders(wanted) | changed, uses_aside=False))

    def save(self, state: RecordDict, unsaved_variables: list[str]) -> None:
        """Copy what a message has changed, and put the list of changes into the state."""
        if not (self._is_abandoned or self.obstacle or unsaved_variables):
            try:
                self._save_changes()
            except OSError as error:
                self.obstacle = _describe_fault(error)
                self._copies.remove()  # the saved state needs the space
        token = self._load.token
        if self._is_abandoned or self.obstacle or unsaved_variables:
            self._is_abandoned = True
            state[RECORD] = ConfigRecord({_TOKEN: token, _OBSTACLE: self.obstacle})
        elif self._changes:
            state[RECORD] = ConfigRecord({_TOKEN: token, _CHANGES: listings.dump(self._changes)})
        else:
            state.pop(RECORD, None)
        for mark in (self._in_message, self._rolled_back):
            with contextlib.suppress(OSError):
                mark.unlink()

    def _save_changes(self) -> None:
        directory, loaded, before = self._directory, self._load.listing, self._changes
        directory.scan()
        just_changed = set(directory.list_differences(loaded | before))
        changes = before | {name: directory.entries.get(name, REMOVED) for name in just_changed}
        for name, handles in directory.handles.items():
            if directory.is_open_log(name):
                changes[name] = OPEN_LOG
            elif name in changes or (handles.can_update and not loaded[name].content):
                self.obstacle = f"the open file {name}"  # replacing a database could corrupt it
        closed_logs = (name for name in before if before[name] == OPEN_LOG and name not in directory.handles)
        changes |= {name: directory.entries.get(name, REMOVED) for name in closed_logs}
        changes = {name: entry for name, entry in changes.items() if entry != REMOVED or name in loaded}
        self.obstacle = self.obstacle or self._find_obstacle(changes, just_changed)
        if not self.obstacle:
            self._rewritten |= (just_changed & before.keys()) | (changes.keys() & loaded.keys())
            self._changes = self._copies.add(
                directory, changes, copies.order_changed(changes, self._rewritten)
            )
            self._copies.keep_only((loaded, self._earlier_changes, before, self._changes))

    def _find_obstacle(self, changes: Listing, just_changed: set[str]) -> str:
        loaded = self._load.listing
        if len(changes) > MOST_CHANGED_FILES:
            return f"more than {MOST_CHANGED_FILES:,} changed files"
        if linked := self._directory.hard_linked.intersection(changes):
            return _describe_link(min(linked))
        for name in sorted(changes.keys() & loaded.keys()):
            if not self._has_copy(loaded[name]) and not self._directory.has(name, loaded[name]):
                return f"the large file {name}"
        # If each load creates a new name, such as `runs/0915/model.pt`, the script now works on a fresh file,
        # and what earlier messages have written is still under the old name.
        new_names = (just_changed & loaded.keys()).difference(self._load.first_names)
        if dated := sorted(name for name in new_names if changes[name] != OPEN_LOG):
            obstacle = f"{dated[0]} (a name that differs between starts)"
            if any(entry != OPEN_LOG for entry in self._changes.values()):
                self.lost.append(obstacle)
            return obstacle
        return ""

    def _has_copy(self, entry: listings.Entry) -> bool:
        return not entry.is_file or self._copies.has(entry.content)

    def _note_losses(self, names: list[str]) -> None:
        self.lost.extend(map(_describe_file, names))

    def _read_load(self) -> _Load | None:
        try:
            fields = json.loads(self._load_file.read_bytes())
            fields["dropped"] = [
                part.removesuffix(_DROPPED) for part in fields["lost"] if part.endswith(_DROPPED)
            ]
            fields["lost"] = [part for part in fields["lost"] if not part.endswith(_DROPPED)]
            return _Load(**fields | {"listing": listings.parse(fields["listing"])})
        except (FileNotFoundError, ValueError, TypeError, KeyError):
            return None

    def _write_load(self) -> None:
        fields = vars(self._load) | {"listing": listings.dump(self._load.listing)}
        fields["lost"] = [*self.lost, *(f"{part}{_DROPPED}" for part in fields.pop("dropped"))]
        durable.replace(self._load_file, json.dumps(fields).encode(), 0o600)
        self._older_record.unlink(missing_ok=True)


def _find_record(state: RecordDict, token: str) -> dict[str, Any]:
    """Return the changes that `state` records for the series with this token; empty if there are none.

    A record with a different token belongs to an earlier series and must be ignored. For example, round 3
    writes `model.pt`, the client crashes, and the restart cannot rewind. That load begins a new series, whose
    listing already includes `model.pt` as the load has left it. If the client crashes again before its next
    reply, the saved state still has the old record, which describes changes to a listing that no longer
    exists.
    """
    record: dict[str, Any] = dict(state.config_records.get(RECORD, {}))
    return record if record.get(_TOKEN) == token else {}


def _list_folders(listing: Listing) -> Listing:
    """Return the directories, whose times must be restored too, because moving a file changes them."""
    return {name: entry for name, entry in listing.items() if entry.is_directory}


def _describe_file(name: str) -> str:
    return f"the file {name}"


def _describe_link(name: str) -> str:
    return f"the file {name} (it has a hard link)"


def _describe_fault(error: OSError) -> str:
    return f"the script's files ({error.strerror})"
