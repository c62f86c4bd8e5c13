"""Restarts a script before its first message, to find out whether it can safely stop when idle.

At that point nothing can be lost yet. The client exits with `config.REHEARSED`, and its agent restarts it as
it would after an idle stop. If that second load fails, or creates different files or large variables than the
first, the client will never stop when idle.

In either case, the client then starts over in a fresh directory, because a second load may behave differently
from a first one. For example, a script that finds its cached train/test split skips the random draws for it,
and so initializes its model differently. Starting over ensures that the rehearsal itself does not change the
model.
"""

from __future__ import annotations

import contextlib
import pathlib
from typing import Final

import pydantic

from edge_agent.client.scripts import variables
from edge_agent.client.state import app_copy
from federation.system import durable
from federation.telemetry import logs

log = logs.get_logger(__name__)

OBSTACLE: Final = "its first start (a second one fails or creates other data)"

_MOST_ATTEMPTS: Final = 2
"""How often the second load is tried if the process dies during it.

One death is not enough to fail the rehearsal, because it may have been an eviction.
"""


class Restart(Exception):
    """The client must exit, so that its agent starts it again."""


class _Progress(pydantic.BaseModel):
    """The state of a rehearsal, which is stored in a file between its processes.

    Attributes:
        large, small: For each large and each small variable, the digest of its arrays after the first load.
        attempts: How often the second load has begun.
        unrepeatable: The small variables whose arrays differed after the second load.
        has_passed: None until the rehearsal has ended.
    """

    large: dict[str, str] | None = None
    small: dict[str, str] = {}
    unrepeatable: list[str] = []
    attempts: int = 0
    has_passed: bool | None = None


class Rehearsal:
    """Call `before_load`, load the script, and then call `on_loaded` or `on_failed_load`.

    Args:
        is_wanted: Whether the client is meant to stop when idle, and its agent understands
            `config.REHEARSED`.
    """

    def __init__(self, state_directory: pathlib.Path, copy: app_copy.AppCopy, *, is_wanted: bool) -> None:
        self._file, self._copy = state_directory / "rehearsal.json", copy
        self._progress = _Progress()
        with contextlib.suppress(FileNotFoundError, ValueError):
            self._progress = _Progress.model_validate_json(self._file.read_bytes())
        self.is_due = is_wanted and copy.is_unused and self._progress.has_passed is None

    @property
    def has_failed(self) -> bool:
        return self._progress.has_passed is False

    @property
    def unrepeatable(self) -> list[str]:
        return self._progress.unrepeatable

    def before_load(self) -> None:
        if not self.is_due:
            return
        if self._is_second_load:
            self._progress.attempts += 1
        # If the disk is full, the client can still train. It merely never stops when idle.
        if not self._write() or self._progress.attempts > _MOST_ATTEMPTS:
            self._end(has_passed=False)

    def on_failed_load(self) -> None:
        """Fail the rehearsal if this was its second load. Raises: Restart in that case."""
        if self._is_second_load:
            self._end(has_passed=False)
            raise Restart

    def on_loaded(self, loaded: variables.ScriptState, *, has_same_files: bool) -> None:
        """Record the first load, or compare the second one with it.

        Call it only if `is_due`, and after the script has ended.

        Raises: Restart, always.
        """
        progress = self._progress
        large, small = loaded.list_array_digests(of_large=True), loaded.list_array_digests(of_large=False)
        if self._is_second_load:
            progress.unrepeatable = [name for name in small if small[name] != progress.small.get(name)]
            self._end(has_passed=has_same_files and large == progress.large)
            raise Restart
        progress.large, progress.small = large, small
        self._write()
        log.info("the script restarts, to see whether it can stop when idle")
        raise Restart

    @property
    def _is_second_load(self) -> bool:
        return self.is_due and self._progress.large is not None

    def _end(self, *, has_passed: bool) -> None:
        self._copy.discard()
        self._progress.has_passed, self._progress.small, self.is_due = has_passed, {}, False
        self._write()

    def _write(self) -> bool:
        try:
            durable.replace(self._file, self._progress.model_dump_json().encode())
        except OSError as error:
            log.warning("rehearsal not noted", error=str(error))
            return False
        return True
