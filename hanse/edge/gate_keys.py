"""Replaces the keys of an edge's gate. They are made in its container, and never leave it."""

from __future__ import annotations

import enum
import json
from collections.abc import Collection

from federation.kube import client, containers, errors
from hanse.edge import join_progress
from hanse.session.errors import Refused
from hanse.session.session import Session

_CONFIGURATION = "/var/lib/hanse-gate/config.json"


class Purpose(enum.StrEnum):
    AUDIT = "audit"
    MASKS = "masks"


async def replace(session: Session, namespace: str, purposes: Collection[Purpose]) -> dict[str, str]:
    """Return the new keys: `publicKey` (PEM) of the audit log, and the fingerprint `gateKey`.

    Raises: Refused.
    """
    pods = (await session.api.list("Pod", namespace, labels=join_progress.AGENT_PODS)).items
    pod = next((pod["metadata"]["name"] for pod in pods if _runs_gate(pod)), None)
    if pod is None:
        raise Refused(f"no gate runs in namespace {namespace}; see `hanse doctor --cluster`")
    command = ("python3", "-m", "edge_agent.gate.key_replacement", _CONFIGURATION, *map(str, purposes))
    output = containers.output_of(session.api, namespace, pod, command, container="gate")
    try:
        answer: dict[str, str] = json.loads(b"".join([block async for block in output]))
    except errors.CommandFailed as error:
        if "No module named" not in str(error):
            raise
        raise Refused(
            "this gate's release cannot replace its keys; run `hanse join --apply` first"
        ) from error
    if "refused" in answer:
        raise Refused(answer["refused"])
    return answer


def _runs_gate(pod: client.Object) -> bool:
    return "deletionTimestamp" not in pod["metadata"] and any(
        container["name"] == "gate" and "running" in container["state"]
        for container in pod["status"].get("containerStatuses") or ()
    )
