"""Reads the files from which a training is logged. Each of them may be missing.

    DIRECTORY/rounds.jsonl  card.json  model.safetensors  app.fab  report.json

This is the directory of a stored model, or of a simulation's results. While a training runs, it has only the
rounds.
"""

from __future__ import annotations

import contextlib
import dataclasses
import datetime as dt
import json
import pathlib
import re
import tomllib
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final, cast

from coordinator.models import training_status
from coordinator.models.runs import Record, flat
from federation.api.statuses import failure_text, reasons
from federation.apps import bundle
from federation.apps import errors as app_errors
from federation.apps import lock as locks
from federation.models import round_history, stored_models
from federation.models.cards import Card

_REPORT: Final = "report.json"
_URL_SECRETS: Final = re.compile(r"(?<=//)[^/]*@|\?.*")
_START: Final = b'{"round":'
_WITHHELD: Final = "(the text stays on the machine that ran the simulation)"


def started_at(run: Record) -> float:
    """Return when the first round began, in Unix seconds; 0 if nothing is known."""
    training = run.training
    return _seconds(training.started_at or training.ended_at or training.created_at) or 0.0


def ended_at(run: Record) -> float | None:
    return _seconds(run.training.ended_at)


def may_repeat_last_round(run: Record) -> bool:
    """Whether the training has ended early. A resume then records its last round again."""
    return run.training.has_ended and run.training.phase != reasons.TrainingPhase.COMPLETED


def _seconds(time: str | None) -> float | None:
    return dt.datetime.fromisoformat(time).timestamp() if time else None


def description(run: Record) -> str:
    """Return the user's note, or else why the training has ended."""
    if run.notes.note or not run.training.has_ended:
        return run.notes.note
    status = run.training.status
    if not run.simulation:
        return training_status.explanation(status).message
    # Unlike a real edge, a simulated one reports the text of an error, which can quote a cell. The lines
    # after the ending's sentence have it, and so may the traceback of a ServerApp that has read the reply.
    ending, lines = training_status.message(status), []
    for cause in failure_text.of_clusters(status.clusters):
        if cause.reason != reasons.ClusterReason.CLIENT_APP_FAILED:
            continue
        for error in filter(None, cause.errors):
            ending = ending.replace(error, _WITHHELD)
        kind = next(iter(cause.errors)).partition(":")[0]
        error = f"{kind}: {_WITHHELD}" if cause.location and kind.isidentifier() else _WITHHELD
        lines.append(dataclasses.replace(cause, errors={error: cause.clusters}).line())
    return "\n".join([ending, *lines])


def model_settings(run: Record) -> dict[str, Any]:
    """Return spec.model by paths such as `model.keep.metric`, without what gives access to a store."""
    return {
        path: _URL_SECRETS.sub("", value) if path.endswith((".url", ".store")) else value
        for path, value in flat({"model": run.training.stored_spec.get("model")})
        if not path.startswith(("model.credentials", "model.endpoint"))
    }


def rounds(directory: pathlib.Path, after: int) -> Iterator[round_history.Round]:
    """Yield the recorded rounds with a higher number than `after`, in order. Raises: OSError.

    A later record replaces an earlier one and all rounds after it, as in `round_history.read`. The file may
    have 10,000 rounds, so only those that are needed are parsed.
    """
    file = directory / round_history.FILE
    if not file.is_file():
        yield from (record for record in rounds_without_history(directory) if record.round > after)
        return
    places: list[tuple[int, int]] = []
    position = 0
    with file.open("rb") as lines:
        for line in lines:
            if (number := _number(line)) is not None:
                while places and places[-1][0] >= number:
                    places.pop()
                places.append((number, position))
            position += len(line)
        for number, position in places:
            if number > after:
                lines.seek(position)
                with contextlib.suppress(ValueError):
                    yield round_history.from_line(lines.readline().decode(errors="replace"))


def rounds_without_history(directory: pathlib.Path) -> list[round_history.Round]:
    """Return the overall metrics of each round, which is all that older releases kept. Raises: OSError."""
    entries = _json(directory / _REPORT).get("metrics") or card(directory).get("metrics")
    return rounds_of_metrics(entries if isinstance(entries, list) else [])


def rounds_of_metrics(entries: Iterable[Mapping[str, Any]]) -> list[round_history.Round]:
    """Return rounds from the metrics of a status, report or card. Damaged entries are skipped."""
    phases: dict[int, dict[str, Any]] = {}
    for entry in entries:
        with contextlib.suppress(KeyError, TypeError, ValueError):
            phases.setdefault(int(entry["round"]), {})[str(entry["phase"])] = {"metrics": entry["values"]}
    return round_history.read(
        json.dumps({"round": number, "phases": phases[number], "detailsOmitted": True})
        for number in sorted(phases)
    )


def _number(line: bytes) -> int | None:
    """Return a record's round without parsing it; None for an incomplete line."""
    text = line[len(_START) : len(_START) + 12].partition(b",")[0]
    is_complete = line.startswith(_START) and line.endswith(b"}\n") and text.isdigit()
    return int(text) if is_complete else None


def card(directory: pathlib.Path) -> Card:
    """Return the model's card; empty without a model. Raises: OSError."""
    return cast(Card, _json(directory / stored_models.CARD))


def lock(directory: pathlib.Path) -> locks.Lock | None:
    """Return the lock of the app that is stored with the model; None without one. Raises: OSError."""
    file = directory / stored_models.APP
    try:
        return locks.of_bundle(file.read_bytes()) if file.is_file() else None
    except app_errors.AppError:
        return None


def project(directory: pathlib.Path) -> dict[str, Any]:
    """Return the pyproject.toml of the app that is stored with the model; empty without one.

    Raises: OSError.
    """
    content = app_files(directory).get("pyproject.toml", b"")
    try:
        return tomllib.loads(content.decode("utf-8-sig", "replace"))
    except tomllib.TOMLDecodeError:
        return {}


def app_files(directory: pathlib.Path) -> dict[str, bytes]:
    """Return the files of the app that is stored with the model; empty without one. Raises: OSError."""
    file = directory / stored_models.APP
    try:
        return bundle.read(file.read_bytes()) if file.is_file() else {}
    except app_errors.AppError:
        return {}


def _json(file: pathlib.Path) -> dict[str, Any]:
    try:
        document = json.loads(file.read_bytes())
    except (FileNotFoundError, ValueError):
        return {}
    return document if isinstance(document, dict) else {}
