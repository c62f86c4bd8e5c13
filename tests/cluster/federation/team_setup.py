"""Creates a team's namespace and permissions on the lab's hub."""

from __future__ import annotations

from pathlib import Path

import yaml

from tests.cluster.federation.trainings import HUB, Clusters, Manifest, hanse


def core(kind: str, name: str, namespace: str, **fields: object) -> Manifest:
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "namespace": namespace}, **fields}


def set_up_team(clusters: Clusters, team: str, directory: Path) -> Path:
    """Return the kubeconfig of the team's only member."""
    admin = clusters.lab.kubeconfig(HUB)
    clusters.apply(HUB, core("ServiceAccount", team, "default"))
    hanse("teams", "create", team, "--user", f"system:serviceaccount:default:{team}", kubeconfig=admin)
    config = yaml.safe_load(admin.read_text())
    config["users"][0]["user"] = {
        "token": clusters.kubectl(HUB, "create", "token", team, "-n", "default").strip()
    }
    (directory / team).write_text(yaml.safe_dump(config))
    return directory / team
