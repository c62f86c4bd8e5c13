"""Gives the hub and its teams the login for a registry. A pod can use only a Secret of its own namespace."""

from __future__ import annotations

import base64
import dataclasses
import json
from collections.abc import Iterable

from federation.kube import client, errors, stores
from federation.runtime import pods
from hanse.common.session.session import Session

DEFAULT_NAME = "registry"
COPY_LABEL = "hanse.dev/pull-secret"
"""Marks a copy. Hanse replaces no other Secret of a team."""


@dataclasses.dataclass(frozen=True)
class Login:
    user: str
    password: str = dataclasses.field(repr=False)


def secret_of(login: Login, registry: str, name: str, namespace: str) -> client.Object:
    """Return what `kubectl create secret docker-registry` would create. registry: HOST/PATH."""
    joined = base64.b64encode(f"{login.user}:{login.password}".encode()).decode()
    entry = {"username": login.user, "password": login.password, "auth": joined}
    content = json.dumps({"auths": {registry.partition("/")[0]: entry}}).encode()
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": name, "namespace": namespace},
        "type": "kubernetes.io/dockerconfigjson",
        "data": pods.secret_data({".dockerconfigjson": content}),
    }


async def copy_to_team(session: Session, names: Iterable[str], hub_namespace: str, team: str) -> None:
    """Copy the hub's pull Secrets, and say so. A Secret that the team has itself stays."""
    for name in names:
        try:
            original = await stores.find(session.api, "Secret", name, hub_namespace)
            existing = await stores.find(session.api, "Secret", name, team)
            if existing is not None and COPY_LABEL not in (existing["metadata"].get("labels") or {}):
                continue
            if original is None:
                session.note(f"pods of {team} need the Secret {name} for the registry; create it there")
            elif existing is None or existing.get("data") != original.get("data"):
                metadata = {"name": name, "namespace": team, "labels": {COPY_LABEL: "copy"}}
                content = {key: original[key] for key in ("apiVersion", "kind", "type", "data")}
                await session.api.apply({**content, "metadata": metadata})
                session.note(f"{team} has a copy of the registry's Secret {name}, which its members can read")
        except errors.Forbidden:
            session.note(f"you may not copy the registry's Secret {name} to {team}; have it created there")
