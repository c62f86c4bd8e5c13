"""Tells the owner of an edge without Kubernetes what waits, what runs, and what is left of budgets.

On a cluster, `owner_watch` writes this into statuses, and `owner_apps` keeps the apps in ConfigMaps.
"""

from __future__ import annotations

import asyncio
import pathlib
from collections.abc import Awaitable, Callable, Sequence
from typing import Any

import pydantic

from edge_agent.agent.clients import app_downloads
from edge_agent.agent.owner import owner_files, owner_usage, owner_webhook
from federation.api.dataset import EdgeDatasetStatus
from federation.system import durable, tasks
from federation.telemetry import logs

_log = logs.get_logger(__name__)

RETRY_SECONDS = 10.0


class Report(pydantic.BaseModel, frozen=True):
    """The content of the file. policies, datasets: as an API server would return them, with statuses."""

    resource_directory: pathlib.Path
    apps_directory: pathlib.Path
    audit_directory: pathlib.Path
    policies: tuple[dict[str, Any], ...] = ()
    datasets: tuple[dict[str, Any], ...] = ()


def app_file(directory: pathlib.Path, digest: str) -> pathlib.Path:
    return directory / f"{digest.removeprefix('sha256:')}.fab"


class Writer:
    """Replaces the report after each change, and stores the apps that wait."""

    def __init__(self, file: pathlib.Path, places: Report) -> None:
        self.facts = owner_webhook.Facts({}, (), {})
        """What the last report says, for the owner's webhook."""
        self._file = file
        self._places = places
        self._written: object = None
        self._waiting: tuple[str, ...] = ()
        self._changed = asyncio.Event()

    async def write(self, declared: owner_files.Resources, usage: owner_usage.Usage) -> None:
        if (declared, usage) == self._written:
            return
        self._written = declared, usage
        self.facts = owner_webhook.Facts(usage.waiting, declared.datasets, usage.budgets)
        policies = []
        for policy in declared.policies:
            requests = [request.manifest() for request in usage.waiting.get(policy.name, ())]
            of_policy = {"requests": requests}
            if allowances := usage.allowances.get(policy.name):
                of_policy["allowances"] = [allowance.manifest() for allowance in allowances]
            policies.append(policy.manifest() | {"status": of_policy})
        datasets = []
        for dataset in declared.datasets:
            status = usage.add_to(EdgeDatasetStatus(), dataset).manifest()
            status["trainings"] = usage.trainings.get(dataset.spec.name, [])
            spec = dataset.spec.manifest()
            public_fields = {name: spec[name] for name in ("name", "declare", "privacy") if name in spec}
            datasets.append({"metadata": {"name": dataset.name}, "spec": public_fields, "status": status})
        report = self._places.model_copy(update={"policies": tuple(policies), "datasets": tuple(datasets)})
        try:
            await asyncio.to_thread(_store, self._file, report.model_dump_json().encode(), disposable=True)
        except OSError as error:
            _log.warning("report for the owner not written", path=str(self._file), error=str(error))

    def want(self, waiting: Sequence[str], approved: Sequence[str]) -> None:
        """As `ReviewedApps.want`. No app is removed, so the approved ones are still there."""
        if tuple(waiting) != self._waiting:
            self._waiting = tuple(waiting)
            self._changed.set()

    async def run(self, download: Callable[[str], Awaitable[bytes]]) -> None:
        """Store the apps that wait, until cancelled."""
        while await self._changed.wait():
            self._changed.clear()
            try:
                for digest in self._waiting:
                    path = app_file(self._places.apps_directory, digest)
                    if not await asyncio.to_thread(app_downloads.has_digest, path, digest):
                        await asyncio.to_thread(_store, path, await download(digest))
            except (app_downloads.BundleNotFetched, OSError) as error:
                _log.warning("apps not stored for review", error=str(error))
                await tasks.at_most(RETRY_SECONDS, self._changed.wait())
                self._changed.set()


def _store(path: pathlib.Path, content: bytes, *, disposable: bool = False) -> None:
    path.parent.mkdir(mode=0o700, exist_ok=True)
    durable.replace(path, content, mode=0o600, disposable=disposable)
