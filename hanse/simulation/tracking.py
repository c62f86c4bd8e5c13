"""Logs simulations in a tracker, while they run or afterwards."""

from __future__ import annotations

import asyncio
import contextlib
import json
import re
import shlex
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from coordinator.tracker import export, mlflow_requests, run_files, wandb_export, worker
from federation.api.training import TRACKER_PATTERN
from hanse.apps.packages import cache
from hanse.common.session import suggestions
from hanse.common.session.errors import Failed, Refused
from hanse.common.session.session import Session
from hanse.results import earlier_runs, live_status, records
from hanse.results.outcomes import REPORT_FILE
from hanse.simulation import tracker_process
from hanse.simulation.local import scenario

FILE = "tracking.json"
"""The file in a run's results with the tracker's address."""

INTERVAL_SECONDS = 2.0

SHARE_OF_TIME = 0.1
"""While a simulation runs, logging takes at most this share of the time."""


def check(url: str, option: str) -> None:
    """Raise Refused if this cannot be the address of a server."""
    if "@" in url:
        raise Refused(
            f"{option}: put no password into the URL; set {mlflow_requests.USERNAME} and "
            f"{mlflow_requests.PASSWORD} instead"
        )
    if url.startswith(wandb_export.SCHEME):
        try:
            wandb_export.target(url)
        except wandb_export.ExportFailed as error:
            raise Refused(f"{option} {url}: {error}") from error
    elif not re.match(TRACKER_PATTERN, url):
        raise Refused(f"{option} {url}: want a URL such as http://127.0.0.1:5000")


async def follow(results: Path, url: str, plan: scenario.Scenario) -> None:
    """Log a running simulation until this is cancelled. Failures are ignored, because `finish` follows."""
    if url.startswith(wandb_export.SCHEME):  # its package would block the event loop
        return
    configuration = scenario.configuration(plan)
    with contextlib.suppress(OSError), tracker_process.borrow() as tracker:
        is_first = True
        while True:
            began = time.monotonic()
            pause = INTERVAL_SECONDS
            if live_status.read_training(results).started_at:
                with contextlib.suppress(Failed, OSError):
                    await tracker.export(_build_request(results, url, configuration))
                if not is_first:  # the first export also waits for MLflow to be imported
                    pause = max(pause, (time.monotonic() - began) / SHARE_OF_TIME)
                is_first = False
            await asyncio.sleep(pause)


def finish(session: Session, results: Path, url: str, *, more_follow: bool = False) -> dict[str, str]:
    """Send the tracker what it does not have yet of a finished simulation.

    Args:
        more_follow: Whether to keep the process that logs, because another run is logged if this one is.

    Returns:
        The `url` of the run in the tracker, which is empty if the export has failed, and a `message` that
        says what is missing there, which is empty if nothing is.
    """
    target = []
    try:
        (results / FILE).write_text(json.dumps({"url": url}) + "\n", encoding="utf-8")  # for `hanse track`
    except OSError:  # a run that is read-only can be logged, too
        target = ["--to", shlex.quote(url)]
    configuration = earlier_runs.read_report(results).configuration
    logged = None
    try:
        if url.startswith(wandb_export.SCHEME):
            logged = wandb_export.send(url, records.read(results), results, configuration)
        else:
            logged = session.complete(_export(results, url, configuration))
    except asyncio.CancelledError:
        raise KeyboardInterrupt from None
    except (Failed, wandb_export.ExportFailed, OSError) as error:
        again = suggestions.command("track", shlex.quote(earlier_runs.shown(results)), *target)
        return {"url": "", "message": f"{str(error).rstrip('.')}. To log the run later: {again}"}
    finally:
        if logged is None or not more_follow:
            tracker_process.close_idle()
    return {"url": logged.url, "message": logged.note}


def sentence(result: dict[str, str]) -> str:
    """Return the line for a result of `finish`, below the summary of a run."""
    return f"{'tracked':<13}{text(result)}" if result["url"] else f"not tracked: {result['message']}"


def text(result: dict[str, str]) -> str:
    return f"{result['url']} ({result['message']})" if result["message"] else result["url"]


async def _export(results: Path, url: str, configuration: Mapping[str, Any]) -> export.Logged:
    """Run one export. Raises: Failed, OSError."""
    with tracker_process.borrow() as tracker:
        return await tracker.export(_build_request(results, url, configuration))


def _build_request(results: Path, url: str, configuration: Mapping[str, Any]) -> worker.Request:
    record = records.read(results)
    mlflow = record.training.spec.tracking.mlflow
    experiment, registered_model = (mlflow.experiment, mlflow.registered_model) if mlflow else (None, None)
    target = export.Target.of(record.training.full_name, experiment, registered_model)
    return worker.Request(
        url=url,
        target=target,
        training=dict(record.training.resource),
        notes=record.notes,
        directory=results.absolute(),
        configuration=dict(configuration),
        blobs=cache.root() / "blobs",
    )


def log(session: Session, run: Path, to: str = "") -> dict[str, str]:
    """Log a finished run in the tracker `to`, or else in its previous one. Raises: Refused, Failed."""
    url = to or earlier_runs.read_json(run / FILE).get("url", "")
    if not url:
        raise Refused(f"{run}: this run was not tracked; pass the MLflow server with --to URL")
    check(url, "--to")
    if not _is_usable(run):
        raise Refused(
            f"{run}: there is no usable {live_status.FILE} or {REPORT_FILE}; pass the results of a simulation"
        )
    result = finish(session, run, url)
    if not result["url"]:
        raise Failed(result["message"])
    return result


def _is_usable(results: Path) -> bool:
    try:
        record = records.read(results)
        run_files.started_at(record), run_files.ended_at(record)  # they raise for damaged times
        return bool(record.training.uid and record.training.name)
    except earlier_runs.MALFORMED:
        return False
