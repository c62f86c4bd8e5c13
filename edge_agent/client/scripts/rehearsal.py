"""Restarts a script before its first message, when nothing can be lost, to see whether it can stop.

The client exits with `config.REHEARSED`, and its agent starts it again as it does after an idle stop. If that
second load fails, or creates other files or large variables, the client will never stop when idle.

Either way it then begins again in a fresh directory, because a second load may differ from a first one, for
example by skipping the draws of a cached split. A client that never stops thus gives the undisturbed model.
"""

from __future__ import annotations

import contextlib
import pathlib
from typing import Final

import pydantic

from edge_agent.client import app_copy
from edge_agent.client.scripts import variables
from federation.system import durable
from federation.telemetry import logs

log = logs.get_logger(__name__)

OBSTACLE: Final = "its first start (a second one fails or creates other data)"

_MOST_ATTEMPTS: Final = 2
"""A second load that kills its process gives no verdict, but neither does an eviction."""


class Restart(Exception):
    """The client must exit, so that its agent starts it again."""


class _Progress(pydantic.BaseModel):
    """How far a rehearsal has got.

    Attributes:
        large, small: The digests of the variables' arrays after the first load.
        attempts: How many second loads have begun.
        unrepeatable: The small variables to which the second load gave other arrays.
    """

    large: dict[str, str] | None = None
    small: dict[str, str] = {}
    unrepeatable: list[str] = []
    attempts: int = 0
    has_passed: bool | None = None


class Rehearsal:
    """Call `before_load`, and then one of the other methods.

    Args:
        is_wanted: Whether the client stops when idle, and its agent knows the exit status.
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
        if not self._write() or self._progress.attempts > _MOST_ATTEMPTS:  # a full disk only prevents stops
            self._end(has_passed=False)

    def on_failed_load(self) -> None:
        """Raises: Restart if the first load has succeeded."""
        if self._is_second_load:
            self._end(has_passed=False)
            raise Restart

    def on_loaded(self, loaded: variables.ScriptState, *, has_same_files: bool) -> None:
        """Call it if `is_due`, after the script has ended. Raises: Restart."""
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
