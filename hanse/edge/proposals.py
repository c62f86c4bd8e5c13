"""Holds the data set and the rule that an owner is about to offer, and offers them on a cluster.

`hanse handout` writes them into a file. Its author is not the owner. So nothing in it may allow a training
without a question, concern another data set, or name a place of the edge.
"""

from __future__ import annotations

import asyncio
import dataclasses
import math
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from federation.api import dataset, globs, manifests, meta, policy, validation
from federation.kube import client
from hanse.edge import applying, edge_manifests, uploads
from hanse.session import kube_api
from hanse.session.errors import Refused
from hanse.session.session import Session


@dataclasses.dataclass(frozen=True)
class Proposal:
    """Holds what an owner is about to offer.

    data: the spec of the EdgeDataset, without name and volume. rule: that of the EdgePolicy.
    """

    name: str
    data: Mapping[str, Any]
    rule: Mapping[str, Any]

    @property
    def claim(self) -> str:
        """The claim in which a cluster keeps the files."""
        return f"{self.name}-data"

    @property
    def demands_masks(self) -> bool:
        return "secureAggregation" in self.rule.get("privacy", {})

    def extend(self, **fields: Mapping[str, Any]) -> Proposal:
        """Return it with further entries in these fields of the data set."""
        merged = {key: {**self.data.get(key, {}), **entries} for key, entries in fields.items() if entries}
        return dataclasses.replace(self, data={**self.data, **merged})

    def to_manifests(
        self, directory: Path | None = None, namespace: str = edge_manifests.NAMESPACE
    ) -> list[dict[str, Any]]:
        """Return the EdgeDataset and the EdgePolicy, or raise Refused. directory: None for the claim."""
        in_claim = {"persistentVolumeClaim": {"claimName": self.claim}}
        volume = {"hostPath": {"path": str(directory)}} if directory else in_claim
        specs = {
            "EdgeDataset": {"name": self.name, "volume": volume, **self.data},
            "EdgePolicy": {"rules": [dict(self.rule)]},
        }
        head, names = {"apiVersion": meta.API_VERSION}, {"name": self.name, "namespace": namespace}
        documents = [{**head, "kind": kind, "metadata": {**names}, "spec": specs[kind]} for kind in specs]
        for document in documents:
            validation.parse(document, "the options")
        return documents


def read(file: Path, name: str) -> Proposal:
    """Return a file's proposal, or raise Refused or ManifestError.

    It drops the metadata, because an annotation can be an approval.
    """
    match manifests.load_file(file):
        case [dataset.EdgeDataset(spec=data), policy.EdgePolicy(spec=policy.EdgePolicySpec(rules=[rule]))]:
            faults = {
                f"is about the data set {data.name}, not {name}": data.name != name,
                "concerns other data sets": rule.datasets != (name,),
                "does not wait for your approval": rule.approval is not policy.Approval.MANUAL,
                "decides about services": rule.serve is not None,
                "lets clients write to your edge": data.results is not None,
            }
        case _:
            faults = {"is no EdgeDataset with one rule": True}
    if fault := next((text for text, applies in faults.items() if applies), ""):
        raise Refused(f"{file} {fault}, so nothing was offered; check the name, or ask the file's author")
    fields = {key: value for key, value in data.manifest(defaults=False).items() if key != "volume"}
    return Proposal(name, fields, rule.manifest(defaults=False))


async def offer_on_cluster(session: Session, namespace: str, proposal: Proposal, directory: Path) -> None:
    """Copy the files into a claim, and apply the manifests. Raises: Refused, Failed, OSError."""
    api, name, documents = session.api, proposal.name, proposal.to_manifests(namespace=namespace)
    policies = (await api.list("EdgePolicy", namespace)).items
    for declared in (*(await api.list("EdgeDataset", namespace)).items, *policies):
        if name in (declared["metadata"]["name"], declared["spec"].get("name")):
            raise Refused(f"namespace {namespace} declares {name} already; edit or delete it with kubectl")
    note_automatic_rules(session, policies, name)
    for document in documents:  # before any file is copied
        await api.apply(document, dry_run=True, field_manager=applying.FIELD_MANAGER)
    await _create_claim(api, namespace, proposal, await asyncio.to_thread(uploads.measure_bytes, directory))
    await uploads.upload(session, namespace, directory, proposal.claim)
    for document in reversed(documents):  # the data never lack their rule
        await applying.apply(api, document)


async def _create_claim(api: client.Client, namespace: str, proposal: Proposal, data_bytes: int) -> None:
    """Only the claim of an interrupted offer is used again, because apps read all its files."""
    labels = {f"{meta.GROUP}/offered-as": proposal.name}
    existing = await kube_api.absent_is_none(api.get("PersistentVolumeClaim", proposal.claim, namespace))
    if existing is None:
        requests = {"storage": f"{math.floor(1.2 * data_bytes / 2**30) + 1}Gi"}
        spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": requests}}
        metadata = {"name": proposal.claim, "namespace": namespace, "labels": labels}
        claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec}
        await api.create(claim)
    elif not labels.items() <= (existing["metadata"].get("labels") or {}).items():
        raise Refused(
            f"claim {proposal.claim} exists, and apps would read all its files; to offer them, set "
            "spec.declare.examples in the file, and apply it with kubectl"
        )


def note_automatic_rules(session: Session, policies: Iterable[client.Object], name: str) -> None:
    """Name each rule that allows trainings on a data set without a question."""
    for item in policies:
        for rule in item["spec"].get("rules", ()):
            is_automatic = rule.get("effect") != "Deny" and rule.get("approval") != "Manual"
            if is_automatic and any(globs.matches(pattern, name) for pattern in rule.get("datasets", ["*"])):
                title = f"rule {rule['name']} of EdgePolicy {item['metadata']['name']}"
                session.note(f"{title} allows trainings on it without asking you")
