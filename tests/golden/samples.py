"""Lists the stored formats, and unpacks their samples."""

from __future__ import annotations

import json
import tarfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, NamedTuple

DIRECTORY = Path(__file__).with_name("releases")
SUFFIX = ".tar.xz"

STEPS = {"north": 1, "south": 3}
"""What each edge of `tiny` adds to the weights for each call that it has counted."""
WEIGHTS = {1: 2.0, 2: 6.0, 3: 12.0}
"""The value of both weights after each round: the mean step is 2, so round N adds 2 N."""
LOSSES = {number: 1 / (2 * weight) for number, weight in WEIGHTS.items()}


class Evidence(NamedTuple):
    """A sample, the end of a file's path in it, and a text in that file which shows the format."""

    sample: str
    file: str
    text: str = ""


FORMATS: Mapping[str, Evidence] = {
    "journal 1": Evidence("0.1.0-first-journal-1", "journal.sqlite-wal", "format1"),
    "journal 2": Evidence("0.1.0-first-journal-2", "journal.sqlite-wal", "format2"),
    "journal 3": Evidence("0.1.0-first-journal-3", "journal.sqlite-wal", "format3"),
    "client state": Evidence("0.1.0-first-journal-1", "kept/state-4"),
    "card.json": Evidence("0.1.0-first-run", "card.json"),
    "Secrets": Evidence("0.1.0-first-secrets", "objects.json", '"kind": "Secret"'),
    "ConfigMaps": Evidence("0.1.0-first-secrets", "objects.json", '"kind": "ConfigMap"'),
    "resources of v1alpha1": Evidence("0.1.0-first-objects", "objects.jsonl", '"kind": "FederatedTraining"'),
    "rounds.jsonl": Evidence("0.1.0-run", "run/rounds.jsonl"),
    "ModelService": Evidence("0.1.0-objects", "objects.jsonl", '"kind": "ModelService"'),
    "audit log": Evidence("0.2.0-run", "audit/000000000001.jsonl"),
    "the gate's state": Evidence("0.2.0-interrupted", "stream.json"),
    "budgets": Evidence("0.2.0-private", "privacy/budgets.json", "charges"),
    "checkpoints": Evidence("0.2.0-interrupted", "checkpoint.json"),
    "notes": Evidence("0.2.0-private", "notes.json"),
    "exports": Evidence("0.2.0-export", "hub.hanse"),
    "signatures": Evidence("0.2.0-signed", ".json", "dsseEnvelope"),
    "locks": Evidence("0.3.0-packages", "pylock.toml"),
    "package stores": Evidence("0.3.0-packages", "curves/__init__.py"),
    "approvals": Evidence("0.3.0-objects", "objects.jsonl", "hanse.dev/approvals"),
    "CA rotation": Evidence("0.3.0-objects", "objects.jsonl", "next.key"),
    "a standalone edge's settings": Evidence("0.4.0-machine", "config.json", "owner_directory"),
    "a standalone edge's state": Evidence("0.4.0-machine", "identity/enrollment.json"),
    "a study's files": Evidence("0.4.0-study", "coefficients.csv"),
    "handouts": Evidence("0.5.0-handout", "north.yaml"),
    "script state": Evidence("0.5.0-script", "kept/state-3"),
    # The archive is a program. What outlasts it is the edge that its release has joined.
    "the site archive's edge": Evidence("0.5.0-machine", "config.json", "owner_directory"),
    "records of ended trainings": Evidence("0.6.0-objects", "objects.jsonl", "hanse-finished-"),
    "pod defaults": Evidence("0.6.0-pod-defaults", "objects.json", "hanse-pod-defaults"),
    "pretrained results": Evidence("0.6.0-pretrained", "adapter_model.safetensors"),
    "failed journals": Evidence("0.7.0-failed", "journal.sqlite", "NotFinite"),
    "approval counts": Evidence("0.7.0-approval-counts", "0123456789abcdef"),
    "install options": Evidence("0.7.0-install", "objects.json", "hub.example"),
    "journal 4": Evidence("0.8.0-journal-4", "journal.sqlite", "format4"),
    "ranks' state": Evidence("0.8.0-ranks", "kept/state-2"),
    "partition recipes": Evidence("0.8.0-recipe", "hanse-partition.toml"),
    "journal 5": Evidence("0.9.0-journal-5", "journal.sqlite", "format5"),
    "clock readings": Evidence("0.9.0-clock", "journal.sqlite", "reading-time@"),
    "version records": Evidence("0.9.0-objects", "objects.jsonl", "version.json"),
    "accepted records": Evidence("0.10.0-objects", "objects.jsonl", "hanse-accepted-"),
    "privacy in audit logs": Evidence("0.10.0-private", "audit/000000000001.jsonl", "noise_share"),
    "Flower locks": Evidence("0.10.0-flower-lock", "pylock.toml", "flwr"),
    "recorded seeds": Evidence("0.10.0-seed", "journal.sqlite", "reading-seed:"),
    "spares": Evidence("0.11.0-spare", "journal.sqlite", "spare-1"),
    "ballots": Evidence("0.11.0-objects", "objects.jsonl", "ballot.json"),
    "bandwidth limits": Evidence("0.11.0-owner", "objects.json", "hanse-bandwidth"),
    "folders": Evidence("0.11.0-owner", "objects.json", "persistentVolumeClaimFolder"),
    "copies of scripts' files": Evidence("0.12.0-script-files", "kept/script-files"),
    "personal state": Evidence("0.12.0-personal", "personal-state/north.safetensors"),
    "the reason AgentTooOld": Evidence("0.12.0-objects", "objects.jsonl", "AgentTooOld"),
    "the reason GateMissing": Evidence("0.12.0-objects", "objects.jsonl", "GateMissing"),
    "kept approvals": Evidence("0.13.0-kept-approval", "kept-approval.json", "cardiology"),
    "audit archives": Evidence("0.13.0-audit-archive", "archive/head.json"),
}
"""Each stored format, with its sample from the release that introduced it."""


def list_names(subject: str = "*") -> list[str]:
    names = sorted(path.name.removesuffix(SUFFIX) for path in DIRECTORY.glob(f"*-{subject}{SUFFIX}"))
    assert names, subject
    return names


def unpack(name: str, directory: Path) -> Path:
    """Write a sample into a new directory below this one, and return that."""
    with tarfile.open(DIRECTORY / f"{name}{SUFFIX}") as archive:
        archive.extraction_filter = lambda member, _: member
        archive.extractall(directory / name)
    return directory / name


def read_files(name: str, ending: str) -> Iterator[bytes]:
    """Yield the content of each file of a sample whose path has this ending."""
    with tarfile.open(DIRECTORY / f"{name}{SUFFIX}") as archive:
        for member in archive:
            if member.name.endswith(ending) and (file := archive.extractfile(member)):
                yield file.read()


def read_json(name: str, ending: str = "objects.json") -> Any:
    (content,) = read_files(name, ending)
    return json.loads(content)


def list_losses(stored: Any, read: Any, path: str = "") -> list[str]:
    """Return the paths of the stored JSON values that are missing or different in what was read."""
    if isinstance(stored, dict) and isinstance(read, dict):
        pairs = [(key, value, read.get(key)) for key, value in stored.items()]
    elif isinstance(stored, list) and isinstance(read, list) and len(stored) == len(read):
        pairs = [(index, value, read[index]) for index, value in enumerate(stored)]
    else:
        return [] if stored == read else [f"{path}: {stored!r} became {read!r}"]
    return [loss for key, value, other in pairs for loss in list_losses(value, other, f"{path}.{key}")]
