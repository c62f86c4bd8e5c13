"""Reads a training's manifest, and packs its app and its data for a hub."""

from __future__ import annotations

import contextlib
import dataclasses
import functools
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from coordinator.models.training_view import KIND
from federation.api import manifests as api_manifests
from federation.api import meta
from federation.api.owner_rules import app_packages
from federation.api.training import FederatedTraining
from federation.apps import bundle, lock_summary
from federation.apps import lock as locks
from federation.kube import client
from hanse.apps import on_clusters, overrides, server_data
from hanse.apps.checks import bare_apps, host_conflicts, readiness, stray_files
from hanse.apps.packages import locking, needs, stock_images
from hanse.apps.signatures import signature_files
from hanse.common.session.errors import Error, Refused
from hanse.common.session.session import Session


@dataclasses.dataclass(frozen=True)
class Candidate:
    """A training that is about to be applied. app: its directory, if the manifest names one."""

    spec: Mapping[str, Any]
    app: Path | None = None
    lock: locks.Lock | None = None
    is_signed: bool = False

    @property
    def image(self) -> str:
        """The clients' image; empty for each edge's own."""
        return str((self.spec.get("client") or {}).get("image") or "")

    @functools.cached_property
    def packages(self) -> app_packages.Summary | None:
        return lock_summary.summarize(self.lock)


@dataclasses.dataclass
class Submission:
    """What `hanse apply` sends. objects: incomplete if there are problems. candidates: by NAMESPACE/NAME."""

    objects: list[client.Object] = dataclasses.field(default_factory=list)
    candidates: dict[str, Candidate] = dataclasses.field(default_factory=dict)
    problems: list[str] = dataclasses.field(default_factory=list)


def for_cluster(
    session: Session,
    resource: dict[str, Any],
    directory: Path,
    signature_paths: Sequence[Path] = (),
) -> list[dict[str, Any]]:
    """Return the objects for a cluster. For a training with a local path, this includes its packed app.

    signature_paths: a training gets these signatures, and those in its app's directory.

    Raises: Error, OSError.
    """
    if resource["kind"] != "FederatedTraining":
        return [resource]
    if path := resource["spec"]["app"]["source"].get("path"):
        place, is_pinned = readiness.place_of(resource["spec"]), _is_pinned(resource, signature_paths)
        locking.ensure(session, directory / path, place, is_pinned=is_pinned)
    return _with_app(session, server_data.packed(resource, directory), directory, signature_paths)


def _is_pinned(resource: Mapping[str, Any], signature_paths: Sequence[Path]) -> bool:
    return bool(resource["spec"]["app"].get("digest") or signature_paths)


def _with_app(
    session: Session, objects: list[dict[str, Any]], directory: Path, signature_paths: Sequence[Path]
) -> list[dict[str, Any]]:
    """Pack and sign the app of the last object, which is a training. Raises: Error, OSError."""
    if path := objects[-1]["spec"]["app"]["source"].get("path"):
        packed = pack(session, directory / path)
        objects[-1:] = on_clusters.training(objects[-1], packed, locks.of_bundle(packed.data))
        signature_paths = [*signature_files.of_app(directory / path), *signature_paths]
    spec = objects[-1]["spec"]
    for note in signature_files.attach(spec, signature_paths, spec["app"].get("digest", "")):
        session.note(note)
    return objects


def lock_for_any_training(session: Session, directory: Path) -> None:
    """Lock an app whose training is unknown, if none of Hanse's images has its packages. Raises: Error."""
    locking.ensure(session, directory, needs.TargetEnvironment.of_images(*stock_images.PARTS))


def pack(session: Session, directory: Path) -> bundle.Bundle:
    """Pack an app that is about to leave this machine. Raises: Error, OSError."""
    packed = bundle.pack(directory)
    stray_files.check(directory, packed)
    if note := bundle.about_left_out(packed):
        session.note(note)
    for warning in host_conflicts.describe_hidden_modules(directory):
        session.note(warning)
    return packed


def submission_of(
    session: Session,
    place: Path,
    settings: Sequence[str],
    namespace: str,
    signatures: Sequence[Path],
    name: str = "",
) -> Submission:
    """Check and pack a manifest, and collect the problems of all its trainings. Raises: ManifestError.

    name: replaces that of its only training.
    """
    submission = Submission()
    for resource in read_manifest(place, settings):
        document = resource.manifest(defaults=False)
        if namespace:
            document["metadata"]["namespace"] = namespace
        if document["kind"] == KIND:
            document["metadata"]["name"] = name or document["metadata"]["name"]
            _add_training(session, submission, document, _file(place).parent, signatures)
        else:
            submission.objects.append(document)
    return submission


def _add_training(
    session: Session,
    submission: Submission,
    resource: dict[str, Any],
    directory: Path,
    signatures: Sequence[Path],
) -> None:
    spec, metadata, problems = resource["spec"], resource["metadata"], list[str]()
    app = directory / path if (path := spec["app"]["source"].get("path")) else None
    objects, lock, is_signed = [resource], None, bool(signatures or spec.get("signatures"))

    @contextlib.contextmanager
    def collecting() -> Iterator[None]:
        try:
            yield
        except Error as error:
            problems.extend(error.problems if isinstance(error, readiness.NotReady) else [str(error)])

    with collecting():
        objects = server_data.packed(resource, directory)
    if app is not None:
        with collecting():
            readiness.check(session, app, spec, is_pinned=_is_pinned(resource, signatures))
        with contextlib.suppress(Error, OSError):  # the check has reported it
            lock, is_signed = locks.of_directory(app), is_signed or bool(signature_files.of_app(app))
    if not problems:
        with collecting():
            submission.objects += _with_app(session, objects, directory, signatures)
    name = f"{metadata.get('namespace') or 'default'}/{metadata['name']}"
    submission.candidates[name] = Candidate(spec, app, lock, is_signed)
    submission.problems += problems


def training_names(objects: Sequence[client.Object]) -> list[str]:
    """Return NAMESPACE/NAME of each training."""
    trainings = [manifest["metadata"] for manifest in objects if manifest["kind"] == KIND]
    return [f"{metadata['namespace']}/{metadata['name']}" for metadata in trainings]


def read_manifest(place: Path, settings: Sequence[str]) -> list[meta.Resource | api_manifests.ConfigMap]:
    """Return the resources of a manifest that has a training, changed by `--set`. Raises: ManifestError."""
    bare_apps.refuse(place)
    resources = api_manifests.load_file(_file(place))
    if not any(isinstance(resource, FederatedTraining) for resource in resources):
        raise Refused(f"{_file(place)}: there is no {KIND} in it")
    return [
        overrides.apply(resource, settings) if isinstance(resource, FederatedTraining) else resource
        for resource in resources
    ]


def _file(place: Path) -> Path:
    if place.is_dir():
        return api_manifests.training_file(place) or place / api_manifests.TRAINING_FILE
    return Path("/dev/stdin") if str(place) == "-" else place
