"""Finds earlier simulations and their models: each run below hanse-runs/ has a directory with its results."""

from __future__ import annotations

import contextlib
import dataclasses
import json
import os
import pwd
import re
import unicodedata
import urllib.parse
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from coordinator.models import run_outcome
from federation.models import round_history, stored_models
from hanse.results import live_status, older_runs, outcomes, run_notes

DECISIONS = ".decisions"
"""Beside the runs: what `hanse simulate --as-owner` keeps."""
RUNS = Path("hanse-runs")
"""The directory with the results of all runs that have no `--keep`."""

STATISTICS_FILE = "statistics.json"
"""Only in the results of `hanse datasets compare`, which have counts instead of a model."""

MALFORMED = (AttributeError, LookupError, RecursionError, TypeError, ValueError)
"""What the use of a result file raises if its JSON has another structure than Hanse writes."""

SHORTEST_DIGEST = 8
"""How many digits of a model's SHA-256 name its run."""

_STATE_FILES = (live_status.FILE, outcomes.REPORT_FILE, round_history.FILE)
_SHOWN_REASONS = 3


@dataclasses.dataclass(frozen=True)
class Listing:
    """Lists the runs in a directory.

    directories: the runs that the user may read, oldest first. skipped: a reason for each other run.
    """

    directories: Sequence[Path] = ()
    skipped: Sequence[str] = ()


def below(parent: Path) -> Listing:
    """Return the directories in `parent`, which need not exist."""
    try:
        paths = sorted(path for path in parent.iterdir() if path.name != DECISIONS and os.path.isdir(path))  # noqa: PTH112  # never raises
    except OSError:
        reason = why_unreadable(parent)
        return Listing(skipped=[reason] if reason else [])
    reasons = {path: why_unreadable(path) for path in paths}
    directories = sorted((path for path in paths if not reasons[path]), key=_written_at)
    return Listing(directories, [reason for reason in reasons.values() if reason])


def list_versions(parent: Path) -> tuple[dict[str, int], str]:
    """Return by path a number for each directory in `parent`, and why it cannot be listed, if so.

    The number changes with the directory's permissions, and when a file in it is added, replaced or removed.
    """
    versions = {}
    try:
        with os.scandir(parent) as entries:
            for entry in entries:
                try:
                    if entry.is_dir():
                        versions[entry.path] = entry.stat().st_ctime_ns
                except OSError:  # it was just removed; `suppress` would double the time
                    continue
    except OSError:
        return {}, why_unreadable(parent)
    return versions, ""


def about_skipped(reasons: Sequence[str]) -> str:
    """Return one line for any number of skipped runs."""
    further = len(reasons) - _SHOWN_REASONS
    return f"skipped: {'; '.join(reasons[:_SHOWN_REASONS])}{f'; and {further} more' if further > 0 else ''}"


def why_unreadable(directory: Path) -> str:
    """Return what of a run the user may not read, and whose it is; empty if nothing is in the way."""
    for name in ("", *_STATE_FILES, stored_models.CARD, outcomes.LOGS):
        try:  # a list checks thousands of files, and building a Path takes longer than opening one
            os.close(os.open(f"{directory}/{name}" if name else directory, os.O_RDONLY | os.O_NONBLOCK))
        except PermissionError:
            path = directory / name
            return f"{shown(path)} belongs to {_owner(path)}, who has to allow you to read it"
        except (FileNotFoundError, NotADirectoryError):
            continue
        except OSError as error:
            return f"{shown(directory / name)}: {error.strerror}"
    return ""


def _owner(path: Path) -> str:
    for visible in (path, *path.parents):
        with contextlib.suppress(OSError):
            uid = visible.stat().st_uid
            with contextlib.suppress(KeyError):
                return pwd.getpwuid(uid).pw_name
            return f"user {uid}"
    return "another user"


def _written_at(directory: Path) -> float:
    """Return when a run last wrote, in Unix seconds. The directory's own time changes with any new file."""
    for name in (*_STATE_FILES, stored_models.CARD, ""):
        with contextlib.suppress(OSError):
            return (directory / name).stat().st_mtime
    return 0.0


def is_run(directory: Path) -> bool:
    """Whether a directory has the results of a simulation, or of one that runs."""
    try:
        return any((directory / name).is_file() for name in _STATE_FILES) or outcomes.has_begun(directory)
    except OSError:
        return False


def shown(path: Path | str) -> str:
    """Return a path as text that `path_of` accepts. A byte that is not UTF-8 is written as in a URL: %E9."""
    return re.sub("[\udc80-\udcff\x00-\x1f]", lambda byte: f"%{ord(byte[0]) & 0xFF:02X}", str(path))


def path_of(text: str) -> Path:
    """Return the path for a name as the file system or as `shown` writes it."""
    decoded = urllib.parse.unquote(text, errors="surrogateescape")
    return Path(decoded if not os.path.lexists(text) and os.path.lexists(decoded) else text)


def latest_of(name: str, directories: Sequence[Path]) -> Path | None:
    """Return the last run with this name, of this training (NAME or NAMESPACE/NAME) or model (SHA-256)."""
    for directory in reversed(directories):
        if name and run_notes.read(directory).name == unicodedata.normalize("NFC", name):
            return directory
    for directory in reversed(directories):
        if (directory / STATISTICS_FILE).exists():
            continue
        card = read_json(directory / stored_models.CARD)
        training = str(card.get("training") or _training_name(directory))
        is_digest = len(name) >= SHORTEST_DIGEST and str(card.get("sha256")).startswith(name)
        if is_digest or name in (training, training.rpartition("/")[2]):
            return directory
    return None


def _training_name(directory: Path) -> str:
    with contextlib.suppress(*MALFORMED):
        metadata = training_of(directory)["metadata"]
        return f"{metadata.get('namespace') or 'default'}/{metadata['name']}"
    return directory.name.rsplit("-", 3)[0]  # `hanse simulate` adds date, time and process


def load(directory: Path) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return a run's FederatedTraining with its status, and its report. Raises: MALFORMED.

    The training is empty before the run's start, and the report until its end.
    """
    report = read_json(directory / outcomes.REPORT_FILE)  # first, so that the status is never the older one
    training = live_status.read(directory).get("training") or {}
    return older_runs.migrate(training, report, lambda: _written_at(directory))


def training_of(directory: Path) -> dict[str, Any]:
    return load(directory)[0]


def read_report(directory: Path) -> outcomes.Outcome:
    """Return a run's report; an empty one if the file is missing or is not JSON."""
    return run_outcome.read(read_json(directory / outcomes.REPORT_FILE))


def read_json(file: Path) -> dict[str, Any]:
    """Return the object in a result file; empty if the file is missing or damaged."""
    try:
        content = json.loads(file.read_bytes())
    except (OSError, RecursionError, ValueError):
        return {}
    return content if isinstance(content, dict) else {}
