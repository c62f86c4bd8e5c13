"""Finds and rewrites the dataset and the policy that `hanse datasets offer` has created."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from federation.api import dataset, policy
from federation.api.text import yaml_text
from federation.system import strict_paths
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.edge import machine_access, machines
from hanse.edge.datasets import updates

HEADER = "# Written by `hanse datasets offer`. The agent applies your changes immediately.\n"

_KINDS = (dataset.EdgeDataset.INFO.kind, policy.EdgePolicy.INFO.kind)


@dataclasses.dataclass(frozen=True)
class Offered:
    """documents: the EdgeDataset and the EdgePolicy. file: has both, on a standalone edge."""

    documents: tuple[updates.Object, updates.Object]
    file: Path | None = None

    @property
    def is_managed(self) -> bool:
        return any(map(updates.is_managed, self.documents))


def find(session: Session, machine: machines.Machine | None, namespace: str, name: str) -> Offered | None:
    """Return None unless both objects exist under this name. Raises: Refused, ManifestError, OSError."""
    if machine is None:
        return session.run(_find_on_cluster, namespace, name)
    file = machine.at.resources / f"{name}.yaml"
    if not strict_paths.exists(file):
        return None
    machine_access.OnMachine(session, machine).resources()  # it refuses invalid manifests
    documents = [dict(document) for document in yaml_text.documents(file.read_text("utf-8-sig"), str(file))]
    if [(document["kind"], document["metadata"]["name"]) for document in documents] != [
        (kind, name) for kind in _KINDS
    ]:
        return None
    return Offered((documents[0], documents[1]), file)


async def _find_on_cluster(session: Session, namespace: str, name: str) -> Offered | None:
    data, rules = [await kube_api.absent_is_none(session.api.get(kind, name, namespace)) for kind in _KINDS]
    return Offered((data, rules)) if data and rules else None


def replace(session: Session, offered: Offered, update: updates.Update) -> None:
    """Store an update, unless the objects have been edited since `find`. Raises: Refused, Failed, OSError.

    A standalone edge keeps the earlier file for its comments.
    """
    if offered.file is None:
        session.run(_replace_on_cluster, offered, update)
        return
    text = offered.file.read_text("utf-8-sig")
    _check_unedited(offered, list(yaml_text.documents(text, str(offered.file))))
    machine_access.write_for_agent(offered.file.with_suffix(".previous"), text)
    machine_access.write_for_agent(offered.file, HEADER + yaml_text.dump(update.documents))


async def _replace_on_cluster(session: Session, offered: Offered, update: updates.Update) -> None:
    """The policy is first, because the dataset's annotation marks the update as done.

    The objects are read again, because the agent has probably written their status while the owner was asked.
    """
    metadata = offered.documents[0]["metadata"]
    stored = [await session.api.get(kind, metadata["name"], metadata["namespace"]) for kind in _KINDS]
    _check_unedited(offered, stored)
    for current, document in reversed(list(zip(stored, update.documents, strict=True))):
        record = updates.strip(document)["metadata"].get("annotations", {})
        current["metadata"]["annotations"] = (current["metadata"].get("annotations") or {}) | record
        await session.api.replace(current | {"spec": document["spec"]})


def _check_unedited(offered: Offered, documents: Sequence[Mapping[str, Any]]) -> None:
    if [document.get("spec") for document in documents] != [found["spec"] for found in offered.documents]:
        raise Refused(
            "nothing was changed, because the dataset or its policy has been edited meanwhile; repeat the "
            "command"
        )
