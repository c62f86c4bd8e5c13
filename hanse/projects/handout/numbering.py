"""Decides whether real edges get partition-id and num-partitions, and warns of an app that ignores rows.

Edges get these keys only if the app needs them, because many apps take them as a sign to load public data.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from pathlib import Path

from federation.apps import config
from hanse.apps.checks import partition_keys, script_checks
from hanse.simulation.local import scenario, unused_data


@dataclasses.dataclass(frozen=True)
class Numbering:
    unneeded_keys: frozenset[str]
    notes: tuple[str, ...]


def choose(plan: scenario.Scenario, app: Path, files: Mapping[str, bytes]) -> Numbering:
    """Return the keys that the owners' files omit."""
    findings, notes = partition_keys.find(files), []
    # A key that may be absent can be what selects public data instead of the owner's.
    needed = findings.named.keys() - findings.optional.keys()
    if scripts := config.load(app).scripts:
        needed.update(name for command in scripts.clients for name in command.placeholders)
        if script_checks.tells_edges_apart(app):
            needed.add(scenario.PARTITION_ID)
    if warning := unused_data.report(plan)["warning"]:
        notes.append(f"in the simulation: {warning}")
    if dropped := sorted(findings.named.keys() - needed):
        notes.append(
            f"the owners' files lack {' and '.join(dropped)}, as {findings.optional[dropped[0]]} allows"
        )
    if findings.partitioners and not findings.switches:
        notes.append(
            f"{findings.partitioners[0]} still has a partitioner; with N partitions, an edge would train on "
            "1/N of its owner's rows, so remove it"
        )
    return Numbering(frozenset(partition_keys.KEYS) - needed, tuple(notes))
