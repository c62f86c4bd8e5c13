"""The key by which other owners know a gate. It is in the gate's state directory, and outlives trainings."""

from __future__ import annotations

import errno
import os
import pathlib
import secrets
import tempfile
from collections.abc import Callable

from federation.masks import keys
from federation.system import durable, operating_system

_FILE = "member.key"


def load(state_directory: pathlib.Path) -> bytes:
    """Return the signing key. Of agent and gate, the first to ask creates it. Raises: OSError."""
    path = state_directory / _FILE
    if not path.exists():
        durable.make_directory(state_directory, 0o700)
        with tempfile.NamedTemporaryFile(dir=state_directory, buffering=0) as file:
            file.write(secrets.token_bytes(keys.SECRET_BYTES))
            operating_system.sync(file.fileno())
            _link_once(file.name, path)
        durable.sync(state_directory)
    key = path.read_bytes()
    if len(key) != keys.SECRET_BYTES or durable.is_blank(key):
        raise OSError(errno.EIO, "the gate's key is damaged; restore or remove it", str(path))
    return key


def _link_once(source: str, path: pathlib.Path) -> None:
    try:
        os.link(source, path)
    except FileExistsError:
        pass
    except OSError as error:
        if error.errno not in (errno.EPERM, errno.ENOTSUP):
            raise
        cause = "the gate's key needs hard links, which SMB shares lack; keep its state on a disk or on NFS"
        raise OSError(error.errno, cause, str(path)) from error


def replace(state_directory: pathlib.Path, record: Callable[[str], None]) -> str:
    """Store a new key, and return its fingerprint. `record` gets that first, and may raise to prevent it.

    Raises: OSError.
    """
    key = secrets.token_bytes(keys.SECRET_BYTES)
    new_fingerprint = keys.fingerprint(keys.verifying_key(key))
    with durable.replacing(state_directory / _FILE) as partial:
        partial.touch(0o600)
        partial.write_bytes(key)
        record(new_fingerprint)
    return new_fingerprint


def fingerprint(state_directory: pathlib.Path) -> str:
    """Return the text by which other owners list this gate. Raises: OSError."""
    return keys.fingerprint(keys.verifying_key(load(state_directory)))
