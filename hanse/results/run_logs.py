"""Reads the logs of a simulation's processes."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from federation.api import sentences
from federation.api.statuses import ending_words, older_wording
from hanse.common.session.errors import Refused
from hanse.results import outcomes


def read(directory: Path, name: str, tail: int, on_line: Callable[[str, str], None]) -> None:
    """Call `on_line(process, line)` for the last `tail` lines of each log, or for all. Raises: Refused.

    name: the only process to read; empty for all.
    """
    logs = sorted((directory / outcomes.LOGS).glob("*.log"))
    if not logs:
        raise Refused(f"{directory}: {_why_none(directory)}")
    chosen = [log for log in logs if not name or log.stem == name]
    if not chosen:
        none = "no such process" if _is_over(directory) else "no such process has started"
        names = sentences.listed([log.stem for log in logs], most=50)
        raise Refused(f"--from {name}: {none}; this run has {names}")
    for log in chosen:
        try:
            lines = log.read_text(errors="replace").splitlines()
        except OSError as error:
            raise Refused(f"{log}: {error.strerror}; choose another process with --from") from error
        for line in lines[-tail:] if tail else lines:
            on_line(log.stem, older_wording.replace_restart(line, ending_words.RESTART_OF_SIMULATION))


def _why_none(directory: Path) -> str:
    """Return why a directory has no logs, and what to do."""
    if _is_over(directory):
        return "this run has no logs, because no process wrote a line; report.json has its result"
    if outcomes.has_begun(directory):
        return "this run has just started, and no process has written a line yet"
    return (
        "no logs; give the directory of a run, as hanse simulate prints it, or NAMESPACE/NAME of a training "
        "on a cluster"
    )


def _is_over(directory: Path) -> bool:
    return (directory / outcomes.REPORT_FILE).is_file()
