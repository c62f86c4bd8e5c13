"""An invitation to join a hub."""

from __future__ import annotations

from typing import Any

from hanse.installation import edge_manifests

TOKEN = "hanse_abcdefgh." + "x" * 43
CA_HASH = "sha256:" + "a1" * 32


def invitation(hub: str = "hub.example.org:443", **changes: Any) -> edge_manifests.Invitation:
    fields = {"hub": hub, "token": TOKEN, "ca_hash": CA_HASH, "cluster": "zurich"}
    return edge_manifests.Invitation(**{**fields, **changes})
