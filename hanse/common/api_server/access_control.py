"""Detects an API server that allows everything to everyone, as a default MicroK8s does."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from federation.kube import errors

if TYPE_CHECKING:
    from federation.kube import client

FAULT = (
    "this cluster does not enforce RBAC, so every user and service account may do everything, teams are "
    "not separated, and Hanse's admission policies admit everyone"
)
NEXT_STEP = (
    "on MicroK8s, run `microk8s enable rbac`; elsewhere, start the API server with "
    "--authorization-mode=Node,RBAC"
)


async def is_off(api: client.Client) -> bool:
    """Return whether a user without any role may delete nodes. Raises: KubernetesError."""
    try:
        return await api.may("delete", "Node", user="hanse:nobody")
    except errors.Forbidden:  # only an authorizer refuses the question
        return False


async def warn_if_off(api: client.Client, note: Callable[[str], None]) -> None:
    if await is_off(api):
        note(f"warning: {FAULT}. To fix this {NEXT_STEP}")
