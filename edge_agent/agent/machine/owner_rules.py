"""Reads a machine's datasets and policies: the owner's manifests, and the decisions of the owner's commands.

The commands never rewrite a manifest. So its comments stay, and a tool that deploys it removes no approval.
"""

from __future__ import annotations

import dataclasses
import hashlib
import json
import pathlib
import re
from collections.abc import Iterable
from typing import Any

import pydantic

from edge_agent.agent.machine import data_checks, machine_paths
from edge_agent.agent.owner import owner_files
from federation.api import dataset, errors, manifests, meta, policy
from federation.api.schemas import validation
from federation.system import strict_paths
from federation.telemetry import logs

_log = logs.get_logger(__name__)

Resource = meta.Resource | manifests.ConfigMap

_COMMENT = re.compile(rb"#.*")
_BLANKS = b" \t\r\n\0-.\xef\xbb\xbf"
"""With the markers of YAML's documents, a byte order mark, and the zeros that a power failure leaves."""


class Decisions(pydantic.BaseModel, extra="forbid"):
    """Holds what the owner's commands have decided.

    annotations: approvals and rejections, by policy. An empty text hides an annotation of the manifest.
    policies: those that stop a training or halt the edge, by name.
    reloads: the latest reload, by the name of an EdgeDataset.
    """

    annotations: dict[str, dict[str, str]] = {}
    policies: dict[str, dict[str, Any]] = {}
    reloads: dict[str, str] = {}


class Unusable(Exception):
    """The text names the file and its fault."""


def decisions(at: machine_paths.MachinePaths) -> Decisions:
    """Read the owner's decisions; none if the file is missing. Raises: Unusable."""
    try:
        return Decisions.model_validate_json(at.decisions.read_bytes())
    except FileNotFoundError:
        return Decisions()
    except OSError as error:
        raise Unusable(f"{at.decisions} cannot be read: {error.strerror}") from error
    except ValueError as error:
        raise Unusable(
            f"{at.decisions} is damaged; restore it, or remove it with all approvals and stops"
        ) from error


def load(at: machine_paths.MachinePaths) -> list[Resource]:
    """Return what is in force. Raises: Unusable."""
    decided = decisions(at)
    try:
        if emptied := _empty_manifests(at.resources):  # it may have had a release
            raise Unusable(
                f"{emptied[0]} has no object, as after a save on a full disk; restore or remove it"
            )
        loaded = manifests.read_directory(at.resources) if manifests.manifest_files(at.resources) else []
        stops = [validation.parse(stop, str(at.decisions)) for stop in decided.policies.values()]
    except errors.ManifestError as error:
        raise Unusable(f"in {at.resources}: {error}") from error
    except OSError as error:
        raise Unusable(f"{at.resources} cannot be read: {error.strerror}") from error
    if unlisted := manifests.about_unlisted(at.resources, loaded):  # it may deny something
        raise Unusable(unlisted[0])
    resources = [*(entry.resource for entry in loaded), *stops]
    names = [f"EdgePolicy {item.name}" for item in resources if isinstance(item, policy.EdgePolicy)]
    names += [f"dataset {item.spec.name}" for item in resources if isinstance(item, dataset.EdgeDataset)]
    if twin := next((name for name in names if names.count(name) > 1), None):  # one may lack a protection
        raise Unusable(f"in {at.resources}: {twin} is declared twice; remove or rename one")
    _check_known_members(at, resources)
    return [_annotated(resource, decided) for resource in resources]


def _list_incomplete_rules(resources: Iterable[Resource]) -> dict[str, str]:
    """Return the title of each rule that omits knownMembers, by a digest of the rule."""
    titles = {}
    for resource in resources:
        for rule in resource.spec.rules if isinstance(resource, policy.EdgePolicy) else ():
            if rule.omits_known_members:
                content = json.dumps([resource.name, rule.manifest(defaults=False)], sort_keys=True)
                digest = hashlib.sha256(content.encode()).hexdigest()
                titles[digest] = f'rule "{rule.name}" of EdgePolicy {resource.name}'
    return titles


def _check_known_members(at: machine_paths.MachinePaths, resources: Iterable[Resource]) -> None:
    """Refuse a new or edited rule without knownMembers, as an API server does. Raises: Unusable."""
    if not (incomplete := _list_incomplete_rules(resources)):
        return
    try:
        stored_digests = at.stored_rules.read_text("ascii", errors="replace").split()
    except FileNotFoundError:  # this edge has never run 0.13.0, so no rule is exempt
        stored_digests = []
    except OSError as error:
        raise Unusable(f"{at.stored_rules} cannot be read: {error.strerror}") from error
    for digest, title in incomplete.items():
        if digest not in stored_digests:
            raise Unusable(
                f"in {at.resources}: {title}: privacy.secureAggregation.knownMembers "
                f"{policy.MISSING_KNOWN_MEMBERS}"
            )


def _empty_manifests(directory: pathlib.Path) -> list[pathlib.Path]:
    """Return those with nothing but comments. Only a kustomization can list the files of subdirectories."""
    is_kustomized = any(strict_paths.exists(directory / name) for name in manifests.KUSTOMIZATION_NAMES)
    return sorted(
        file
        for file in directory.glob("**/*" if is_kustomized else "*")
        if (file.name.endswith(manifests.EXTENSIONS) or file.name in manifests.KUSTOMIZATION_NAMES)
        and strict_paths.is_file(file)
        and file.stat().st_size <= manifests.MAXIMUM_FILE_BYTES
        and not _COMMENT.sub(b"", file.read_bytes()).strip(_BLANKS)
    )


def _annotated(resource: Resource, decided: Decisions) -> Resource:
    if isinstance(resource, policy.EdgePolicy) and resource.name in decided.annotations:
        added = decided.annotations[resource.name]
    elif isinstance(resource, dataset.EdgeDataset) and resource.name in decided.reloads:
        # An owner who later changes the annotation in the manifest causes a reload, too.
        added = {dataset.RELOAD_ANNOTATION: dataset.read_reload(resource) + decided.reloads[resource.name]}
    else:
        return resource
    merged = {**resource.metadata.annotations, **added}
    annotations = {key: text for key, text in merged.items() if text}
    return resource.model_copy(
        update={"metadata": resource.metadata.model_copy(update={"annotations": annotations})}
    )


class Rules(owner_files.Directory):
    """What the agent decides by. While a file is unusable, no client runs, and `problem` says why."""

    def __init__(self, at: machine_paths.MachinePaths) -> None:
        super().__init__(at.resources)
        self.problem = ""
        self._at = at

    def _current_signature(self) -> owner_files.Signature:
        return owner_files.signature_of([self._at.decisions, self._path, *self._path.rglob("*")])

    def _load(self, signature: owner_files.Signature) -> None:
        try:
            loaded = owner_files.resources_of(load(self._at))
            self._resources = dataclasses.replace(loaded, offers=data_checks.without_exposing(loaded.offers))
            self.problem = ""
        except Unusable as error:
            self.problem = str(error)
            _log.error("manifests not usable, no client runs", error=self.problem)
            # The hub still sees the offers, so that trainings wait and their clients' state stays.
            why = "the edge's manifests have a fault; its owner finds it with `hanse doctor`"
            waiting = (
                dataclasses.replace(offer, unavailable=why, pending=True) for offer in self._resources.offers
            )
            self._resources = dataclasses.replace(self._resources, offers=tuple(waiting))
