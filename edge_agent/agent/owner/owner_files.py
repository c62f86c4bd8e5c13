"""Reads the owner's datasets and policies from a directory of manifests, for an edge without Kubernetes.

`owner_watch` does the same in a cluster.
"""

from __future__ import annotations

import contextlib
import dataclasses
import datetime as dt
import functools
import pathlib
import threading
from collections.abc import Iterable, Mapping, Sequence

from edge_agent.agent.datasets import offers
from edge_agent.policy import combining, decision, rules
from federation.api import dataset, errors, manifests, policy
from federation.telemetry import logs

_log = logs.get_logger(__name__)

Signature = tuple[tuple[str, int, int], ...]
"""Each file's path, the time of its last change (also of its mode), and its size."""


@dataclasses.dataclass(frozen=True)
class Resources:
    """The owner's datasets and policies at one moment.

    config_maps: the data of those that policies refer to, by name.
    datasets: the manifests behind the offers, if they are files.
    """

    offers: tuple[offers.Offer, ...] = ()
    policies: tuple[policy.EdgePolicy, ...] = ()
    config_maps: Mapping[str, Mapping[str, str]] = dataclasses.field(default_factory=dict)
    datasets: tuple[dataset.EdgeDataset, ...] = ()

    def decide(self, request: decision.Request, now: dt.datetime) -> decision.Decision:
        """Like `combining.decide`, but the rules are read only once."""
        return combining.decide_by_rules(request, self._rules, now, len(self.policies))

    @functools.cached_property
    def _rules(self) -> tuple[rules.Rule, ...]:
        return tuple(rule for declared in self.policies for rule in rules.read(declared))


class Directory:
    """A directory of EdgeDataset, EdgePolicy and ConfigMap manifests. Other kinds are ignored.

    If manifests become invalid, the last valid ones stay in force, as with an API server that rejects them. A
    directory without manifests declares nothing and therefore allows nothing.
    """

    def __init__(self, path: pathlib.Path) -> None:
        self._path = path
        self._signature: Signature | None = None
        self._resources = Resources()
        self._lock = threading.Lock()

    def read(self) -> Resources:
        """Return the current datasets and policies. Files are read only if one has changed. Blocks while
        reading.

        Thread-safe: a second caller waits and gets the same result.
        """
        with self._lock:
            signature = self._current_signature()
            if signature != self._signature:
                self._signature = signature
                self._load(signature)
            return self._resources

    def _current_signature(self) -> Signature:
        return signature_of(self._path.rglob("*"))

    def _load(self, signature: Signature) -> None:
        if not any(name.endswith(manifests.EXTENSIONS) for name, _, _ in signature):
            self._resources = Resources()
            _log.warning("no manifests, nothing is offered or allowed", path=str(self._path))
            return
        try:
            objects = manifests.load_directory(self._path)
        except errors.ManifestError as error:
            _log.warning(
                "manifests not usable, the last ones stay in force", path=str(self._path), error=str(error)
            )
            return
        self._resources = resources_of(objects)
        _log.info("manifests read", path=str(self._path), count=len(objects))


def signature_of(paths: Iterable[pathlib.Path]) -> Signature:
    file_versions = []
    for path in sorted(paths):
        with contextlib.suppress(OSError):  # it was removed, or reading it gives the sentence
            status = path.stat()
            file_versions.append((str(path), status.st_ctime_ns, status.st_size))
    return tuple(file_versions)


def resources_of(objects: Sequence[object]) -> Resources:
    config_maps = [resource for resource in objects if isinstance(resource, manifests.ConfigMap)]
    datasets = [resource for resource in objects if isinstance(resource, dataset.EdgeDataset)]
    for resource in datasets:
        for sentence in offers.list_ignored(resource.spec):
            _log.warning("part of a dataset ignored", dataset=resource.spec.name, error=sentence)
    return Resources(
        offers.read(datasets, config_maps),
        tuple(resource for resource in objects if isinstance(resource, policy.EdgePolicy)),
        {
            config_map.name: config_map.data
            for config_map in config_maps
            if config_map.name in policy.CONFIG_MAPS
        },
        tuple(datasets),
    )
