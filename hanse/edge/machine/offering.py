"""Offers a directory of this machine as a dataset, with a rule that asks the owner about each training."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from edge_agent.agent.datasets import offers
from edge_agent.agent.machine import data_checks
from edge_agent.agent.owner import owner_files
from federation.api import dataset, manifests, policy
from federation.api.text import yaml_text
from federation.system import strict_paths
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.edge import machine_access, machines
from hanse.edge.datasets import offered, proposals


def offer(session: Session, machine: machines.Machine, proposal: proposals.Proposal, directory: Path) -> Path:
    """Write the manifests of a dataset and its policy, and return their file. Raises: Refused, OSError."""
    name, at = proposal.name, machine.at
    if fault := data_checks.of_place(directory, at) or data_checks.of_files(directory, **machine.as_agent()):
        raise Refused(fault)
    documents = proposal.to_manifests(directory)
    file = at.resources / f"{name}.yaml"
    declared = machine_access.OnMachine(session, machine).resources()
    names = {item.name for item in declared if not isinstance(item, manifests.ConfigMap)}
    names |= {item.spec.name for item in declared if isinstance(item, dataset.EdgeDataset)}
    if strict_paths.exists(file) or name in names:
        raise Refused(
            f"{at.resources} declares {name} already; edit or remove it there, or choose another name"
        )
    if fault := data_checks.of_neighbours(
        offers.Offer(name, directory=directory), owner_files.resources_of(declared).offers
    ):
        raise Refused(f"dataset {name}: {fault}")
    if any((at.resources / listing).exists() for listing in manifests.KUSTOMIZATION_NAMES):
        raise Refused(
            f"{at.resources} has a kustomization, which would not list the new file; add it yourself"
        )
    policies = [item.manifest() for item in declared if isinstance(item, policy.EdgePolicy)]
    proposals.note_automatic_rules(session, policies, name)
    machine_access.write_for_agent(file, offered.HEADER + yaml_text.dump(documents))
    return file


def propose(name: str, directory: Path, node_config: Mapping[str, Any]) -> proposals.Proposal:
    """Return a dataset with a rule that only asks, or raise Refused.

    Hanse's examples and templates read the key `data`: the only file, or else the directory. The default
    is left out if the owner names a path, because templates read all paths of a node config.
    """
    entries = [path for path in directory.iterdir() if not path.name.startswith(".")]
    if not (entries or node_config):
        raise Refused(f"{directory} is empty; put the data there first")
    is_one_file = len(entries) == 1 and entries[0].is_file()
    data = f"{dataset.MOUNT_PATH_TEXT}/{entries[0].name}" if is_one_file else dataset.MOUNT_PATH_TEXT
    names_a_path = any(
        dataset.MOUNT_PATH_TEXT in text or text.startswith("/") for text in map(str, node_config.values())
    )
    default = {} if names_a_path else {"data": data}
    rule = {"name": "ask-me", "effect": "Allow", "datasets": [name], "approval": "Manual"}
    return proposals.Proposal(name, {"nodeConfig": {**default, **node_config}}, rule)
