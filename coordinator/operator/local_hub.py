"""The hub on local processes: resources in memory, aggregators as processes, files in one directory.

`hanse simulate` starts it.
"""

from __future__ import annotations

import dataclasses
import json
import pathlib
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from typing import Any

from coordinator.operator import ca_rotator, config, server
from coordinator.operator.aggregators import process_launcher
from coordinator.operator.enrollment import authority, ca_rotation, ca_secrets, token_secrets, tokens
from coordinator.operator.kube import memory
from coordinator.operator.storage import app_store, cluster_objects, round_histories
from federation.api import cluster, manifests, meta, training
from federation.kube import stores
from federation.runtime import interface as runtimes
from federation.runtime import processes

_ROTATED_CA = "ca.json"
"""The data of the CA's Secret, once a rotation has changed them. The first CA is in the directory `ca`."""


def coordinator(
    settings: config.CoordinatorConfig,
    *,
    publish: Callable[[Mapping[str, Any]], None] | None = None,
    runtime: runtimes.Runtime | None = None,
) -> server.Coordinator:
    """Return a hub on local processes, with the parts of `gather`. It opens no port yet."""
    parts = gather(settings, publish=publish, runtime=runtime)
    return server.Coordinator(settings, parts=parts, publish=publish)


def gather(
    settings: config.CoordinatorConfig,
    *,
    publish: Callable[[Mapping[str, Any]], None] | None = None,
    runtime: runtimes.Runtime | None = None,
) -> server.Parts:
    """Return the parts of a hub on local processes.

    Args:
        settings: the coordinator's configuration.
        publish: called with every change of a resource, Event and log line of a training.
        runtime: starts aggregators; None for local processes.

    Raises: federation.api.errors.ManifestError, AuthorityUnusable, OSError.
    """
    state = settings.state_directory.absolute()
    processes.make_private_directory(state)

    resources = [entry for path in settings.resources for entry in _read(path)]
    if settings.resumed_uid and resources:
        resources[0]["metadata"]["uid"] = settings.resumed_uid
    resources += map(_build_accepted_cluster, settings.accepted_clusters)
    token_uses = TokenUses(state)
    secrets = [token_uses.secret_of(token.record()) for token in settings.join_tokens]
    ca_secret = _ca_secret(settings, state)

    def on_change(change: stores.Change) -> None:
        kind = change.object["kind"]
        if stores.key_of(change.object) == stores.key_of(ca_secret):
            processes.write_private_file(state / _ROTATED_CA, json.dumps(change.object["data"]).encode())
        elif kind == "Secret" and not settings.is_simulated:
            token_uses.save(change)
        elif publish is not None and kind in (*_HUB_KINDS, "Event"):
            publish({"type": "EVENT" if kind == "Event" else change.type, "object": change.object})

    return server.Parts(
        keyring=ca_secrets.read(ca_secret["data"], settings.trust_domain).keyring,
        store=memory.MemoryStore([*resources, *secrets, ca_secret], on_change=on_change),
        runtime=runtime or processes.Processes(state / "logs", log_file=settings.aggregator_log),
        apps=app_store.Apps(app_store.BundleDirectory(state / "bundles")),
        new_launcher=process_launcher.Launcher,
        histories=round_histories.Files(
            lambda place: settings.rounds_file or state / "rounds" / f"{place.uid}.jsonl"
        ),
    )


def _build_accepted_cluster(name: str) -> stores.Object:
    spec = cluster.EdgeClusterSpec(acceptance=cluster.Acceptance.ACCEPTED)
    return cluster.EdgeCluster(metadata=meta.ObjectMeta(name=name), spec=spec).manifest()


def _ca_secret(settings: config.CoordinatorConfig, state: pathlib.Path) -> stores.Object:
    empty = cluster_objects.manifest(ca_rotator.secret_key(settings))
    if (state / _ROTATED_CA).exists():
        return empty | {"data": json.loads((state / _ROTATED_CA).read_bytes())}
    first = authority.load_or_create(state / "ca", settings.trust_domain, datetime.now(UTC))
    return ca_secrets.written(empty, ca_rotation.Keyring(first), keeps_copy=False)


class TokenUses:
    """A file for each used join token, so that a restart does not make it valid again.

    Which tokens have a certificate is kept only in memory, like the EdgeClusters. After a restart the hub
    would otherwise treat earlier clusters as removed when they join again.
    """

    def __init__(self, state_directory: pathlib.Path) -> None:
        self._directory = state_directory / "used-tokens"
        processes.make_private_directory(self._directory)
        combined = state_directory / "used-tokens.json"  # earlier versions wrote all uses into it
        self._uses: dict[str, dict[str, str]] = json.loads(combined.read_bytes()) if combined.exists() else {}
        self._uses |= {
            file.stem: json.loads(file.read_bytes()) for file in self._directory.glob("[!.]*.json")
        }

    def secret_of(self, record: tokens.TokenRecord) -> stores.Object:
        if use := self._uses.get(record.token_id):
            record = dataclasses.replace(
                record,
                used_by=use["cluster"],
                used_at=datetime.fromisoformat(use["at"]),
                used_key_sha256=use.get("key_sha256", ""),  # earlier versions did not write it
            )
        return token_secrets.secret_of(record, namespace="")

    def save(self, change: stores.Change) -> None:
        """Write the use in a token's Secret. Raises: OSError."""
        record = token_secrets.record_of(change.object)
        use = {}
        if record.used_at is not None:
            use = {
                "cluster": record.used_by,
                "key_sha256": record.used_key_sha256,
                "at": record.used_at.isoformat(),
            }
        if use != self._uses.get(record.token_id, {}):
            processes.write_private_file(
                self._directory / f"{record.token_id}.json", json.dumps(use).encode()
            )
            self._uses[record.token_id] = use


def _read(path: pathlib.Path) -> list[dict[str, Any]]:
    """Return the hub's resources. The path of an app becomes absolute. Raises: ManifestError."""
    contents = manifests.read_directory(path) if path.is_dir() else manifests.read_file(path)
    resources = []
    for loaded in contents:
        if not isinstance(loaded.resource, meta.Resource) or loaded.resource.kind not in _HUB_KINDS:
            continue
        manifest = loaded.resource.manifest()
        manifest["metadata"].pop("uid", None)
        if isinstance(loaded.resource, training.FederatedTraining):
            source = manifest["spec"]["app"]["source"]
            if "path" in source:
                source["path"] = str((loaded.file.parent / source["path"]).resolve())
        resources.append(manifest)
    return resources


_HUB_KINDS = frozenset({"FederatedTraining", "EdgeCluster"})
