"""Offers a directory of this machine as a data set, with a rule that asks the owner about each training."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from edge_agent.agent import owner_files
from edge_agent.agent.datasets import offers
from edge_agent.agent.machine import data_checks
from federation.api import dataset, errors, globs, manifests, meta, policy, validation, yaml_text
from hanse.edge import column_advice, machine_access, machines
from hanse.session.errors import Refused
from hanse.session.session import Session

_HEADER = "# Written by `hanse datasets offer`. The agent follows your changes at once.\n"


@dataclasses.dataclass(frozen=True)
class Offered:
    file: Path
    directory: Path
    node_config: Mapping[str, Any]
    advice: column_advice.Advice


def offer(
    session: Session,
    name: str,
    directory: Path,
    *,
    node_config: Mapping[str, Any],
    examples: int | None,
    columns: Mapping[str, Any] | None = None,
) -> Offered:
    """Write the manifests of a data set and its policy. Raises: Refused, OSError."""
    machine = machines.find(session)
    if machine is None:
        raise Refused(
            "this machine is no edge; run `hanse join --machine` first. On a cluster, declare an EdgeDataset"
        )
    if not meta.is_dns_label(name):
        raise Refused(f"{name[:80]!r} is no name of a data set; want 1 to 63 of a-z, 0-9 and -")
    directory, at = directory.resolve(), machine.at
    if not directory.is_dir():
        problem = "is a file; put it into a directory of its own" if directory.exists() else "does not exist"
        raise Refused(f"{directory} {problem}")
    if fault := data_checks.of_place(directory, at) or data_checks.of_files(directory, **machine.as_agent()):
        raise Refused(fault)
    node_config = node_config or _node_config(directory)
    documents = _manifests(name, directory, node_config, examples)
    documents[0]["spec"] |= {"columns": dict(columns)} if columns else {}
    try:
        for document in documents:
            validation.parse(document, "the options")
    except errors.ManifestError as error:
        raise Refused(str(error)) from error
    file = at.resources / f"{name}.yaml"
    declared = machine_access.OnMachine(session, machine).resources()
    names = {item.name for item in declared if not isinstance(item, manifests.ConfigMap)}
    names |= {item.spec.name for item in declared if isinstance(item, dataset.EdgeDataset)}
    if file.exists() or name in names:
        raise Refused(
            f"{at.resources} declares {name} already; edit or remove it there, or choose another name"
        )
    if fault := data_checks.of_neighbours(
        offers.Offer(name, directory=directory), owner_files.resources_of(declared).offers
    ):
        raise Refused(f"data set {name}: {fault}")
    if any((at.resources / listing).exists() for listing in manifests.KUSTOMIZATION_NAMES):
        raise Refused(
            f"{at.resources} has a kustomization, which would not list the new file; add it yourself"
        )
    for item in declared:
        for rule in item.spec.rules if isinstance(item, policy.EdgePolicy) else ():
            is_automatic = rule.effect is policy.Effect.ALLOW and rule.approval is not policy.Approval.MANUAL
            if is_automatic and (
                rule.datasets is None or any(globs.matches(one, name) for one in rule.datasets)
            ):
                session.note(
                    f"rule {rule.name} of EdgePolicy {item.name} allows trainings on it without asking you"
                )
    machine_access.write_for_agent(file, _HEADER + yaml_text.dump(documents))
    advice = column_advice.examine(directory, node_config, dataset.Columns.model_validate(columns or {}))
    return Offered(file, directory, node_config, advice)


def _node_config(directory: Path) -> dict[str, Any]:
    """Hanse's examples and templates read the key `data`: the only file, or else the directory."""
    entries = [path for path in directory.iterdir() if not path.name.startswith(".")]
    if not entries:
        raise Refused(f"{directory} is empty; put the data there first")
    is_one_file = len(entries) == 1 and entries[0].is_file()
    return {
        "data": f"{dataset.MOUNT_PATH_TEXT}/{entries[0].name}" if is_one_file else dataset.MOUNT_PATH_TEXT
    }


def _manifests(
    name: str, directory: Path, node_config: Mapping[str, Any], examples: int | None
) -> list[dict[str, Any]]:
    data = {"name": name, "volume": {"hostPath": {"path": str(directory)}}, "nodeConfig": dict(node_config)}
    declared = {} if examples is None else {"declare": {"examples": examples}}
    rule = {"name": "ask-me", "effect": "Allow", "datasets": [name], "approval": "Manual"}
    return [
        {"apiVersion": meta.API_VERSION, "kind": kind, "metadata": {"name": name}, "spec": spec}
        for kind, spec in (("EdgeDataset", data | declared), ("EdgePolicy", {"rules": [rule]}))
    ]
