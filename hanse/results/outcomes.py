"""The results of a simulation: the model with its card and app, the learning curve, the logs, and a report.

    RESULTS/model.safetensors  card.json  app.fab  curve.png (not with -o json)  report.json  logs/NAME.log
    status.json (while it runs, too; see live_status)
    logs/audit/EDGE/
    files/ (if the ServerApp wrote any)
    personal-state/EDGE.safetensors (for an app with `personal-state`)

`-o json`, the summary in the terminal and the files contain the same result.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import re
import shutil
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict
from pathlib import Path

from coordinator.models import run_outcome, training_status
from federation.api import sentences
from federation.api import training as training_api
from federation.apps import bundle, pretrained_files, written_files
from federation.audit import files as audit_files
from federation.models import cards, round_history, stored_models
from federation.runtime import processes
from federation.system import durable
from federation.telemetry import log_reasons
from federation.telemetry.log_reasons import LogReason
from hanse.common.display import json_text
from hanse.common.session.errors import SimulationError
from hanse.results import live_status, run_notes

MODEL_FILE = stored_models.MODEL
CARD_FILE = stored_models.CARD
APP_FILE = stored_models.APP
CURVE_FILE = "curve.png"
REPORT_FILE = "report.json"
REPLIES_FILE = "replies.json"
LOGS = "logs"
FORMS = f"{LOGS}/forms"
"""Where clients leave what becomes REPLIES_FILE."""
AUDIT_LOGS = f"{LOGS}/audit"
FILES = written_files.DIRECTORY
EDGE_FILES = "edges"
"""Has a directory for each edge whose ClientApp has written files."""
LOCK_FILE = ".hanse-run"
_MOST_SENTENCES = 8

Outcome = run_outcome.Outcome
INTERRUPTED, TIMED_OUT = run_outcome.INTERRUPTED, run_outcome.TIMED_OUT


def to_json(outcome: Outcome) -> str:
    return json_text.indented(asdict(outcome))


def outcome_of(
    training: str,
    status: training_status.Status,
    metrics: Sequence[training_api.MetricsEntry],
    seconds: Mapping[str, float],
) -> Outcome:
    """Return the result from a training's last status. `metrics` has all metrics, because a status keeps only
    the last ten.
    """
    explanation = training_status.explanation(status)
    model, transfer = status.model, status.transfer or training_api.Transfer()
    return Outcome(
        state=training_status.phase(status),
        reason=explanation.reason,
        message=explanation.message,
        rounds=status.current_round,
        metrics=[training_status.numbers(entry) for entry in metrics],
        clusters=[
            {
                "name": cluster.name,
                "state": str(cluster.state),
                "reason": cluster.reason or "",
                "message": cluster.message or "",
                "examples": cluster.examples,
            }
            for cluster in status.clusters
        ],
        model={"sha256": model.sha256, "round": model.round, "path": model.uri} if model else None,
        seconds={name: round(value, 3) for name, value in seconds.items()},
        bytes={"up": transfer.bytes_up, "down": transfer.bytes_down},
        phaseSeconds=training_status.phase_seconds(status),
        training=training,
    )


def card(place: Path) -> cards.Card:
    """Return the model card in a results directory; empty if there is none."""
    return _card(place) if (place / CARD_FILE).exists() else {}


@contextlib.contextmanager
def claim(directory: Path, *, resumes: bool = False) -> Iterator[None]:
    """Create the directory and reserve it for one run. A failed run leaves no empty logs.

    Raises: SimulationError if another run uses the directory, or if that of a new run is not empty.
    """
    try:
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    except FileExistsError as error:
        raise SimulationError(f"{directory}: is a file; give a directory") from error
    except OSError as error:
        raise SimulationError(
            f"{directory}: cannot be created: {error.strerror}; give another directory"
        ) from error
    lock = os.open(directory / LOCK_FILE, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError as error:
            raise SimulationError(
                f"{directory}: another simulation runs in it; wait for its end or give another directory"
            ) from error
        try:
            if not resumes and any((directory / name).exists() for name in (REPORT_FILE, MODEL_FILE, LOGS)):
                raise SimulationError(
                    f"{directory}: contains an earlier run; give another directory or remove it"
                )
            if not resumes and _has_files(directory):
                raise SimulationError(f"{directory}: is not empty; give another directory")
            try:
                yield
            except BaseException:
                if not resumes:
                    _remove_empty_logs(directory)
                raise
        finally:
            # Delete only with the lock: an empty directory may belong to another run that has just started.
            with contextlib.suppress(OSError):
                if not _has_files(directory):
                    (directory / LOCK_FILE).unlink(missing_ok=True)
                    directory.rmdir()
    finally:
        os.close(lock)


def take_model(stored: Path, directory: Path, *, is_final: bool) -> None:
    """Put a stored model with its card, its app and its rounds among the results.

    is_final: the training has completed. Otherwise the model of a later round stays, because a resumed run
        may end while it reads its journal.
    """
    has_model = (directory / CARD_FILE).exists()
    if has_model and not is_final and _card(stored)["round"] < _card(directory)["round"]:
        return
    pretrained_files.withdraw(directory)
    # The hub's copy of the rounds has gaps if the disk was full.
    for name in (round_history.FILE, MODEL_FILE, APP_FILE, CARD_FILE):
        if not (stored / name).exists():  # an installed app has no bundle
            continue
        if stored.is_relative_to(directory):
            (stored / name).replace(directory / name)  # needs no room
        else:
            shutil.copyfile(stored / name, directory / name)


def describe_model(outcome: Outcome, directory: Path) -> None:
    """Add the model among the results to the outcome, if there is one."""
    if (directory / CARD_FILE).exists():
        card = _card(directory)
        outcome.model = {
            "sha256": card["sha256"],
            "round": card["round"],
            "path": str(directory / MODEL_FILE),
        }
        outcome.rounds = max(outcome.rounds, card["round"])
        # A status contains only the last metrics, so a fast training may skip some. The card has all of them.
        outcome.metrics = [dict(entry) for entry in card["metrics"]]


def remove_model(directory: Path) -> None:
    """Remove the model that an earlier part of the run has left among the results."""
    pretrained_files.withdraw(directory)
    for name in (CARD_FILE, MODEL_FILE, APP_FILE):
        (directory / name).unlink(missing_ok=True)


def _card(directory: Path) -> cards.Card:
    return cards.parse((directory / CARD_FILE).read_bytes())


def logged_bytes(directory: Path) -> int:
    """Return the size of the logs to which the app writes."""
    logs = [*(directory / LOGS).glob("*.client.log"), *(directory / LOGS).glob("aggregator.log")]
    return sum(log.stat().st_size for log in logs)


def take_files(directory: Path, packed: Mapping[str, bytes], place: Path) -> list[str]:
    """Move the files that an app has written in its directory to `place`, which is created if needed.

    packed: the app's own files, which stay unless they have changed.
    Returns a sentence for each file that could not be moved. The other results are not affected.
    """
    left = []
    for path in written_files.find(directory, packed):
        name = path.relative_to(directory)
        try:
            (place / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.move(path, place / name)
        except OSError as error:
            with contextlib.suppress(OSError):
                if path.exists():
                    (place / name).unlink()  # remove the incomplete copy
            left.append(f"{name}, which the ServerApp wrote, is not among the results: {error.strerror}")
    return left


def take_server_files(app: Path, packed: Mapping[str, bytes], results: Path) -> list[str]:
    """Move the ServerApp's files among the results. Return a sentence for each that is not in its place."""
    try:
        pretrained_files.withdraw(results)
        left = take_files(app, packed, results / FILES)
        return [*left, *pretrained_files.describe_taken(results, pretrained_files.expose(results))]
    except OSError as error:
        return [f"{results} does not load with from_pretrained: {error.strerror}"]


def last_client_line(directory: Path) -> str:
    """Return the last line that an app has written at an edge: `zurich: epoch 3`.

    Hanse's own lines, which are JSON, are skipped.
    """
    logs = sorted((directory / LOGS).glob("*.client.log"), key=lambda log: log.stat().st_mtime)
    for log in reversed(logs):
        of_app = [line for line in processes.read_tail(log, 20) if line.strip() and not line.startswith("{")]
        if of_app:
            printable = "".join(character for character in of_app[-1] if character.isprintable())
            return f"{log.name.removesuffix('.client.log')}: {printable[:200]}"
    return ""


def printed_by_server(directory: Path, most: int) -> list[str]:
    """Return the last lines that the ServerApp has written, without Hanse's own, which are JSON."""
    lines = processes.read_tail(directory / LOGS / "aggregator.log", 1000)
    plain = (re.sub(r"\x1b\[[0-9;]*m", "", line).expandtabs() for line in lines if not _is_logged(line))
    return ["".join(filter(str.isprintable, line))[:500] for line in plain if line.strip()][-most:]


def _is_logged(line: str) -> bool:
    return line.startswith("{") and '"event"' in line and '"level"' in line


def removed_at_edges(directory: Path) -> list[str]:
    """Return a sentence for the edges whose app left results there without a place for them."""
    edges_by_result: dict[str, list[str]] = {}
    app = directory / APP_FILE
    keeps_state = app.is_file() and bundle.has_personal_state(app.read_bytes())
    for log in sorted((directory / LOGS).glob("*.client.log")):
        if (name := _removed(log)) and not (keeps_state and name.startswith("context.state")):
            edges_by_result.setdefault(name, []).append(log.name.removesuffix(".client.log"))
    if len(edges_by_result) > _MOST_SENTENCES:
        all_edges = [edge for edges in edges_by_result.values() for edge in edges]
        edges_by_result = {f"{next(iter(edges_by_result))} or another result": all_edges}
    return [
        f"{sentences.listed(edges)}: {name} of the ClientApp is removed with the run; to keep results, set "
        "spec.results of the EdgeDataset"
        for name, edges in edges_by_result.items()
    ]


def has_kept_arrays(directory: Path, *, of_floats: bool = False) -> bool:
    """Whether the app has left arrays in `context.state` at any edge of a simulation."""
    for log in (directory / LOGS).glob("*.client.log"):
        with log.open("rb") as lines:
            entries = log_reasons.select(lines, LogReason.STATE_HAS_ARRAYS)
            if any(entry.get("has_floats") or not of_floats for entry in entries):
                return True
    return False


def _removed(log: Path) -> str:
    """Return what an app left, according to its client's log."""
    with log.open("rb") as lines:
        for entry in log_reasons.select(lines, LogReason.RESULTS_REMOVED):
            with contextlib.suppress(KeyError, TypeError):  # an app may print such a line
                return str(entry["name"]) + (f" and {entry['count'] - 1} more" if entry["count"] > 1 else "")
    return ""


def has_begun(directory: Path) -> bool:
    """Whether this directory belongs to a run, which may still be running or may have been interrupted."""
    return (directory / LOCK_FILE).is_file()


def is_running(directory: Path) -> bool:
    """Whether a process runs a simulation in this directory now.

    Call it only for a directory in which a run has written something: the check briefly takes the lock.
    """
    try:
        lock = os.open(directory / LOCK_FILE, os.O_RDONLY | os.O_CLOEXEC)
    except OSError:
        return False
    try:
        fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    finally:
        os.close(lock)
    return False


def _remove_empty_logs(directory: Path) -> None:
    """Remove logs without a line, and status and notes of a run without a log: it has reached nothing."""
    logs = directory / LOGS
    for log in logs.glob("*.log"):
        if log.stat().st_size == 0:
            log.unlink()
    with contextlib.suppress(OSError):
        logs.rmdir()
        (directory / live_status.FILE).unlink(missing_ok=True)
    if not logs.exists():
        (directory / run_notes.FILE).unlink(missing_ok=True)


def _has_files(directory: Path) -> bool:
    return any(path.name != LOCK_FILE for path in directory.iterdir())


def take_audit_logs(state: Path, directory: Path) -> list[str]:
    """Copy the edges' audit logs to the results, without private keys. Return a sentence if it fails."""
    try:
        for log in state.glob(f"edges/*/state/gate/{audit_files.DIRECTORY}"):
            with durable.replacing(directory / AUDIT_LOGS / log.parents[2].name) as copy:
                shutil.copytree(log, copy)
    except OSError:
        return [
            f"the audit logs could not be copied to {directory / AUDIT_LOGS}; check the space on its disk"
        ]
    return []
