"""Replaces the keys of a running gate, for `hanse gate replace-keys` outside the cluster.

    python -m edge_agent.gate.key_replacement CONFIG [audit] [masks]

It prints one JSON object: the new public keys, or under `refused` why it has not replaced them all. Gate and
agent use the new keys from their next signature on.
"""

from __future__ import annotations

import json
import pathlib
import sys
from collections.abc import Collection

from edge_agent.audit import writer
from edge_agent.gate import config as configs
from edge_agent.gate import gate_key, routes
from federation.api import sentences
from federation.audit import events


def replace(config: configs.GateConfig, purposes: Collection[str]) -> dict[str, str]:
    """Replace the keys for these purposes, unless a training uses them.

    Raises: OSError, writer.AuditError.
    """
    in_use = sorted(
        f"{route.namespace}/{route.training}"
        for route in routes.RouteDirectory(config.routes_directory).read().values()
        if route.masks or route.attestation
    )
    if "masks" in purposes and in_use:
        return {
            "refused": f"these trainings know the gate by its key: {sentences.listed(in_use)}. Wait until "
            "they end or deny them in your policy, or replace only the audit log's key with --only audit"
        }
    log, replaced = writer.AuditLog(config.state_directory, config.cluster), {}
    if "audit" in purposes:
        replaced["publicKey"] = log.replace_key()
    if "masks" in purposes:
        message = "the owner has replaced the gate's key for secure aggregation and attestation"
        replaced["gateKey"] = gate_key.replace(
            config.state_directory,
            lambda new: log.append(
                events.Event(events.Kind.KEY_REPLACED, message=message, details={"gate_key": new})
            ),
        )
    return replaced


if __name__ == "__main__":
    try:
        settings = configs.GateConfig.model_validate_json(pathlib.Path(sys.argv[1]).read_bytes())
        answer = replace(settings, sys.argv[2:])
    except (OSError, writer.AuditError) as error:
        answer = {"refused": str(error)}
    json.dump(answer, sys.stdout)
