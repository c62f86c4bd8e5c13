"""Follows trainings, clusters and model services of a hub, with the permissions of the user's kubeconfig."""

from __future__ import annotations

import asyncio
import contextlib
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from coordinator.models.runs import Record
from coordinator.models.training_view import Training
from coordinator.operator.kube import round_history
from federation.kube import client, errors, object_watch, stores
from federation.models import stored_models
from hanse.common.api_server import kube_api
from hanse.common.display import log_lines
from hanse.common.session import suggestions
from hanse.common.session.errors import Error, explained
from hanse.common.session.session import Session
from hanse.hub import cluster_logs
from hanse.hub.storage import downloads
from hanse.ui import model_services, pod_metrics, round_table, source, trainings

RETRY_SECONDS: Final = 15.0
"""How long to wait before asking again for what was refused, or a hub that did not answer."""

HISTORY_SECONDS: Final = 0.5
"""The shortest time between two reads of a running training's history."""

AGGREGATOR: Final = "aggregator"
"""The only process whose log the hub has. An edge's log stays there."""

METRICS_SECONDS: Final = 5.0
"""How often the metrics of model services are read while a browser shows them."""

TRAINING, CLUSTER, SERVICE = "FederatedTraining", "EdgeCluster", "ModelService"
_NAMES: Final = {TRAINING: "trainings", CLUSTER: "list of clusters", SERVICE: "model services"}


class Hub:
    """One hub.

    session: a connected one. namespace: where to look if the user may not read all namespaces.
    """

    def __init__(self, session: Session, namespace: str) -> None:
        self._namespace = namespace
        self._session = session
        self._objects: dict[str, dict[str, client.Object]] = {kind: {} for kind in _NAMES}
        self._notes = dict.fromkeys(_NAMES, "")
        self._outage = ""
        self.changes = 0
        self._tables: dict[str, round_table.RoundTable] = {}
        self._histories: dict[str, round_history.Follower] = {}
        self._unread: set[str] = set()
        self._models: tempfile.TemporaryDirectory[str] | None = None
        self._fetching: dict[str, asyncio.Lock] = {}
        self._measured: dict[str, tuple[model_services.Measured | None, str]] = {}
        """By name: the metrics of a service's pods, or why they are not known."""
        self._services_requested = asyncio.Event()

    async def follow(self) -> None:
        try:
            async with asyncio.TaskGroup() as tasks:
                for kind in _NAMES:
                    tasks.create_task(self._follow(kind))
                tasks.create_task(self._measure())
                tasks.create_task(self._probe())
                tasks.create_task(self._read_histories())
        finally:
            if self._models is not None:
                self._models.cleanup()

    async def _follow(self, kind: str) -> None:
        """Keep all objects of a kind current. If all namespaces are refused, follow the user's own."""
        api, namespace = self._session.api, None
        cached: object_watch.Known = {}
        while True:
            try:
                changes = object_watch.follow(api, kind, namespace, cached=cached)
                async with contextlib.aclosing(changes):
                    async for change in changes:
                        if change.type == object_watch.LISTED:
                            self._note(kind, "" if namespace is None else _only(kind, namespace))
                        else:
                            self._apply(kind, change)
            except errors.Forbidden as error:
                if kind != CLUSTER and namespace is None and error.status == 403:
                    namespace = self._namespace
                    continue
                self._objects[kind] = {}
                self._note(kind, _refused(kind, namespace) if error.status == 403 else str(error))
                namespace = None
            except errors.KubernetesError as error:
                self._note(kind, kube_api.sentence(error))
            await asyncio.sleep(RETRY_SECONDS)

    def _note(self, kind: str, sentence: str) -> None:
        self._notes[kind] = sentence
        self.changes += 1

    def _apply(self, kind: str, change: stores.Change) -> None:
        name = _name(change.object)
        self.changes += 1
        if change.type == "DELETED":
            self._objects[kind].pop(name, None)
        else:
            self._objects[kind][name] = change.object
            self._unread.add(_key(name))

    async def _probe(self) -> None:
        """Notice when the API server stops to answer. A watch only waits then."""
        while True:
            outage = ""
            try:
                await self._session.api.version()
            except errors.Unreachable as error:
                outage = f"{kube_api.sentence(error)}. This page shows what was known before."
            except errors.KubernetesError:
                pass  # it answers
            self.changes += outage != self._outage
            self._outage = outage
            await asyncio.sleep(RETRY_SECONDS)

    async def _read_histories(self) -> None:
        while True:
            for key in self._unread & self._tables.keys():
                self._unread.discard(key)
                await self._read_history(key)
            await asyncio.sleep(HISTORY_SECONDS)

    async def _read_history(self, key: str) -> None:
        training = self._objects[TRAINING].get(_named(key))
        if training is None:
            return
        metadata, table = training["metadata"], self._tables[key]
        history = self._histories.setdefault(
            metadata["uid"],
            round_history.Follower(self._session.api, metadata["namespace"], metadata["uid"]),
        )
        with contextlib.suppress(errors.KubernetesError):  # without it, the status has the last rounds
            for line in await history.read():
                table.take(line)
        table.take_metrics(Training(training).metric_entries)

    async def _measure(self) -> None:
        """Read the metrics of model services while a browser shows them."""
        while True:
            await self._services_requested.wait()
            self._services_requested.clear()
            services = dict(self._objects[SERVICE])
            measurements = await asyncio.gather(*map(self._metrics_of, services.values()))
            measured = dict(zip(services, measurements, strict=True))
            self.changes += measured != self._measured
            self._measured = measured
            await asyncio.sleep(METRICS_SECONDS)

    async def _metrics_of(self, service: client.Object) -> tuple[model_services.Measured | None, str]:
        try:
            return await pod_metrics.read(self._session.api, service), ""
        except pod_metrics.Unreadable as error:
            return None, str(error)

    def services(self) -> source.Services:
        """Return all model services that the user may read."""
        self._services_requested.set()
        rows = [
            model_services.described(resource, *self._measured.get(name, (None, "")))
            for name, resource in sorted(self._objects[SERVICE].items())
        ]
        note = " ".join(part for part in (self._notes[SERVICE], self._outage) if part)
        return source.Services(tuple(rows), note)

    def all_trainings(self) -> Sequence[trainings.Entry]:
        """Return all trainings that the user may read."""
        return [self._described(name, resource) for name, resource in sorted(self._objects[TRAINING].items())]

    def training(self, key: str) -> trainings.Entry | None:
        resource = self._objects[TRAINING].get(_named(key)) if key.startswith(_key("")) else None
        return None if resource is None else self._described(_named(key), resource)

    def _described(self, name: str, resource: Mapping[str, Any]) -> trainings.Entry:
        return trainings.Entry(
            _key(name),
            Record(Training(resource)),
            version=str(resource["metadata"].get("resourceVersion")),
            model=Training(resource).model_uri or "",
            processes=(AGGREGATOR,),
        )

    def groups(self) -> Sequence[source.Group]:
        visible = [Training(resource) for _, resource in sorted(self._objects[TRAINING].items())]
        clusters = tuple(
            trainings.cluster(resource, visible) for _, resource in sorted(self._objects[CLUSTER].items())
        )
        note = " ".join(part for part in (self._notes[CLUSTER], self._outage) if part)
        return [source.Group(f"hub {self._session.context or self._session.api.http.server}", clusters, note)]

    def note(self) -> str:
        return " ".join(part for part in (self._notes[TRAINING], self._outage) if part)

    async def table(self, key: str) -> round_table.RoundTable:
        if key not in self._tables:
            self._tables[key] = round_table.RoundTable()
            await self._read_history(key)
        return self._tables[key]

    async def log(self, key: str, process: str, lines: int) -> list[str]:
        """Return the last lines of a training's aggregator."""
        if process != AGGREGATOR:
            raise source.Unavailable("the log of an edge stays there; its owner reads it with `kubectl logs`")
        collected: list[str] = []
        with _unavailable_after_errors():
            await cluster_logs.read(
                self._session,
                _named(key),
                tail=lines,
                follow=False,
                on_line=lambda _, line: collected.append(line),
                process=AGGREGATOR,
            )
        return [part for line in collected[-lines:] for part in log_lines.readable(line).splitlines()]

    async def file(self, key: str, name: str) -> Path:
        """Return a file of the model. It is fetched once, and removed when the page ends."""
        training = Training(self._objects[TRAINING].get(_named(key), {}))
        model = training.model
        if not model:
            raise source.Unavailable(f"{_named(key)} has no model yet")
        if self._models is None:
            self._models = tempfile.TemporaryDirectory(prefix="hanse-ui-")
        place = Path(self._models.name, model.sha256)
        async with self._fetching.setdefault(model.sha256, asyncio.Lock()):
            if not (place / name).is_file():
                with _unavailable_after_errors():
                    await downloads.fetch(self._session, training, place, kube_api.HUB_NAMESPACE)
        return place / name

    async def results(self, key: str) -> Path:
        return (await self.file(key, stored_models.CARD)).parent

    async def annotate(self, key: str, fields: Mapping[str, Any]) -> None:
        raise source.Unavailable(
            "the web UI changes nothing on a hub; use `kubectl label` or `kubectl annotate`"
        )


@contextlib.contextmanager
def _unavailable_after_errors() -> Iterator[None]:
    try:
        with explained("the hub"):
            yield
    except Error as error:
        raise source.Unavailable(suggestions.sentence(str(error))) from error


def _name(resource: Mapping[str, Any]) -> str:
    metadata = resource["metadata"]
    return "/".join(part for part in (metadata.get("namespace"), metadata["name"]) if part)


def _key(name: str) -> str:
    return f"hub:{name}"


def _named(key: str) -> str:
    return key.removeprefix("hub:")


def _only(kind: str, namespace: str) -> str:
    return f"You may read the {_NAMES[kind]} of namespace {namespace} only, so others are not shown."


def _refused(kind: str, namespace: str | None) -> str:
    subject = _NAMES[kind] if namespace is None else f"{_NAMES[kind]} in namespace {namespace}"
    return f"You may not read the hub's {subject}; the hub's administrator can grant it."
