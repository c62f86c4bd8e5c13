"""Stores a client's state outside a cluster: a directory for each assignment, with its key and its owner.

`state_claims` does the same in a cluster. A sandbox can write only below `state` in that directory.
"""

from __future__ import annotations

import errno
import json
import os
import pathlib
import secrets

from edge_agent.agent.clients import client_workloads, state_ownership
from edge_agent.client import config as client_config
from federation.runtime import processes
from federation.system import durable
from federation.wire.messages import assignments

_OWNER_NAME = "owner.json"
_SAVED_STATES = "state/kept/state-*"


class LostKey(Exception):
    """The text is a sentence for the training's status."""


def provide(paths: client_workloads.AgentPaths, assignment: assignments.Checked, *, is_synced: bool) -> bytes:
    """Remove the state of another owner, and return the key of an earlier start or a new one.

    is_synced: the owner's record survives a power failure. A damaged one would cost the state.

    It blocks. Raises: LostKey, OSError.
    """
    directory, owner = paths.client(assignment), state_ownership.describe(assignment)
    recorded = _read_owner(directory)
    if recorded is None or state_ownership.is_foreign(recorded, owner):
        processes.remove_tree(directory)
        if os.path.lexists(directory):
            raise OSError(errno.EBUSY, "the state of another client cannot be removed", str(directory))
    if recorded != owner:
        processes.make_private_directory(directory)
        durable.replace(directory / _OWNER_NAME, json.dumps(owner).encode(), disposable=not is_synced)
    key_file = paths.state_key(assignment)
    key = _read_key(key_file)
    if key is None and key_file.exists() and any(directory.glob(_SAVED_STATES)):
        if not assignment.discards_damaged_state:
            raise LostKey(
                f"the app's saved state cannot be read, because its key {key_file} is damaged; check that "
                f"disk and restore the file. Otherwise, {client_config.ACCEPT_LOSS}."
            )
        processes.remove_tree(directory / "state")
    return key or secrets.token_bytes(client_workloads.STATE_KEY_BYTES)


def _read_owner(directory: pathlib.Path) -> state_ownership.Owner | None:
    """Return None if the record is damaged."""
    try:
        return dict(json.loads((directory / _OWNER_NAME).read_bytes()))
    except FileNotFoundError:
        return _read_earlier_owner(directory)
    except (ValueError, TypeError):
        return None


def _read_earlier_owner(directory: pathlib.Path) -> state_ownership.Owner:
    """Up to 0.6.0, only the last client's configuration names the dataset."""
    try:
        configuration = json.loads((directory / client_workloads.CONFIG_NAME).read_bytes())
        return {client_workloads.DATASET_LABEL: configuration["dataset"]}
    except (FileNotFoundError, ValueError):
        return {}


def _read_key(path: pathlib.Path) -> bytes | None:
    try:
        key = path.read_bytes()
    except FileNotFoundError:
        return None
    return key if len(key) == client_workloads.STATE_KEY_BYTES and not durable.is_blank(key) else None
