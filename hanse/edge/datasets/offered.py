"""Finds and rewrites the dataset and the policy that `hanse datasets offer` has created."""

from __future__ import annotations

import dataclasses
from pathlib import Path

from federation.api import dataset, policy
from federation.api.text import yaml_text
from federation.system import strict_paths
from hanse.common.api_server import kube_api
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
    """Store an update. A standalone edge keeps the earlier file for its comments. Raises: Failed, OSError."""
    if offered.file is None:
        session.run(_replace_on_cluster, update)
        return
    machine_access.write_for_agent(offered.file.with_suffix(".previous"), offered.file.read_text("utf-8-sig"))
    machine_access.write_for_agent(offered.file, HEADER + yaml_text.dump(update.documents))


async def _replace_on_cluster(session: Session, update: updates.Update) -> None:
    """The policy is first, because the dataset's annotation marks the update as done.

    Each object is read again, because the agent has probably written its status while the owner was asked.
    """
    data, rules = update.documents
    for document in (rules, data):
        metadata = document["metadata"]
        stored = await session.api.get(document["kind"], metadata["name"], metadata["namespace"])
        stored["metadata"]["annotations"] = (stored["metadata"].get("annotations") or {}) | updates.strip(
            document
        )["metadata"].get("annotations", {})
        await session.api.replace(stored | {"spec": document["spec"]})
